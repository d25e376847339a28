// Command links corrects the Markdown pages in a partial copy of a folder of the repository. A link
// to a file that the copy lacks then leads to the repository at a commit. The command fails if the
// repository lacks the file too. Run it in the root of the repository:
//
//	go run ./.ci/links URL COMMIT FOLDER COPY
package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// link matches code, which stays as it is, or the beginning of a link or picture and its path.
var link = regexp.MustCompile("(?s)```.*?```|`[^`\n]*`|" + `(\]\(|\b(?:href|src|srcset)=")([^)"#\s]+)`)

// excerpt is the copy in dir of the folder origin.
type excerpt struct{ repository, commit, origin, dir string }

func main() {
	if len(os.Args) != 5 {
		fmt.Fprintln(os.Stderr, "usage: links URL COMMIT FOLDER COPY")
		os.Exit(2)
	}

	e := excerpt{os.Args[1], os.Args[2], os.Args[3], os.Args[4]}
	err := fs.WalkDir(os.DirFS(e.dir), ".", func(page string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(page) != ".md" {
			return err
		}
		return e.correct(page)
	})
	if err != nil {
		fmt.Fprintln(os.Stderr, "links:", err)
		os.Exit(1)
	}
}

func (e excerpt) correct(page string) error {
	file := filepath.Join(e.dir, page)
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}

	var dead error
	corrected := link.ReplaceAllStringFunc(string(text), func(match string) string {
		parts := link.FindStringSubmatch(match)
		opening, path := parts[1], parts[2]
		target := filepath.Join(filepath.Dir(page), path)
		staysValid := path == "" || strings.Contains(path, ":") || e.has(target)
		if staysValid {
			return match
		}

		url, err := e.url(filepath.Join(e.origin, target))
		dead = errors.Join(dead, err)
		return opening + url
	})

	if dead != nil {
		return fmt.Errorf("%s has a dead link: %w", filepath.Join(e.origin, page), dead)
	}
	return os.WriteFile(file, []byte(corrected), 0o600)
}

func (e excerpt) has(name string) bool {
	_, err := os.Stat(filepath.Join(e.dir, name))
	return err == nil && filepath.IsLocal(name)
}

// url returns the address at which GitHub shows a file or folder of the repository.
func (e excerpt) url(name string) (string, error) {
	info, err := os.Stat(name)
	if err != nil {
		return "", err
	}

	view := "blob"
	if info.IsDir() {
		view = "tree"
	}
	return e.repository + "/" + filepath.Join(view, e.commit, name), nil
}
