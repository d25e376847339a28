package project

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// wildcard matches the characters that have a meaning in a pattern of Docker.
var wildcard = regexp.MustCompile(`[][*?!^\\]`)

// ignoreSecrets keeps the secrets out of Git and out of images. Docker does not read .gitignore, so "COPY . ." in
// any folder above the keys would put them into an image.
func (p *project) ignoreSecrets() error {
	if err := appendTo(p.path(".gitignore"), "/secrets/\n"); err != nil {
		return err
	}

	dir, err := filepath.Abs(p.dir)
	if err != nil {
		return err
	}
	dir, err = filepath.EvalSymlinks(dir)
	if err != nil {
		return err
	}

	for above := dir; above != filepath.Dir(above); above = filepath.Dir(above) {
		likelyContext := above == dir || above == filepath.Dir(dir) ||
			len(find(above, ".git", ".dockerignore", "*Dockerfile*", "*Containerfile*")) > 0
		if !likelyContext {
			continue
		}

		prefix := wildcard.ReplaceAllString(filepath.ToSlash(strings.TrimPrefix(dir, above)), "?")
		for _, file := range ignoreFiles(above) {
			err := appendTo(file, "# The secrets of a Skein fleet\n"+prefix+"/.env\n"+prefix+"/secrets\n")
			if err != nil {
				p.note("Warning: %v. Add the line %s/secrets to that file.", err, prefix)
			} else {
				p.note("Excluded the secrets from image builds in %s.", file)
			}
		}
	}
	return nil
}

// ignoreFiles returns the .dockerignore of a build context, and the files that take its place.
func ignoreFiles(dir string) []string {
	files := find(dir, ".containerignore", "?*.dockerignore")
	if len(find(dir, ".git")) > 0 { // a repository can keep its Dockerfiles in subfolders, and build from its root
		files = append(files, find(dir, "*/?*.dockerignore", "*/*/?*.dockerignore")...)
	}
	return append(files, filepath.Join(dir, ".dockerignore"))
}

func find(dir string, patterns ...string) (paths []string) {
	for _, pattern := range patterns {
		names, _ := fs.Glob(os.DirFS(dir), pattern) // the patterns are valid
		for _, name := range names {
			paths = append(paths, filepath.Join(dir, name))
		}
	}
	return paths
}

// appendTo begins with a line break, because the file's last line may lack one.
func appendTo(path, text string) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, readable) //nolint:gosec // the user's own
	if err != nil {
		return err
	}
	_, err = file.WriteString("\n" + text)
	return errors.Join(err, file.Close())
}
