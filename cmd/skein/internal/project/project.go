// Package project is the command skein init. It writes a Compose project that needs no checkout of Skein, creates
// its secrets, and updates it for a new release. The files come from package deploy.
//
// It also converts an old folder, which is the Compose setup that release 0.15.0 created; see [conversion]. In that
// code, "supplied" means defined by Skein's Compose files, and "own" means added by the user.
package project

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/skein-mesh/skein/deploy"
	"github.com/skein-mesh/skein/pkg/version"
)

// Files of a project.
const (
	composeFile   = "compose.yaml"
	configFolder  = "config" // the edges mount it, so it must have no files of the application
	optionsFile   = "config/skein.yaml"
	variablesFile = "config/fleet.env"
	fleetFile     = "skein/fleet.yaml"
)

// Containers run as other users, so they need these modes whatever the umask is. The folder secrets alone
// keeps the users of the machine out.
const (
	readable      fs.FileMode = 0o644
	executable    fs.FileMode = 0o755
	private       fs.FileMode = 0o600
	privateFolder fs.FileMode = 0o700
)

// project is a folder that the command works on.
type project struct {
	dir   string
	notes []string // for the user
}

// initialize creates a project, or the missing secrets of an existing one.
func (p *project) initialize() error {
	switch {
	case p.isOldFolder():
		return fmt.Errorf("%s is a folder of release 0.15.0; convert it with: skein init --update", p.dir)
	case p.has(fleetFile):
		return errors.Join(p.restoreScriptModes(), p.completeSecrets())
	case p.mentions(composeFile, fleetFile):
		return fmt.Errorf("%s is missing; restore it with: skein init --update", p.path(fleetFile))
	}
	return p.create()
}

// restoreScriptModes repairs a clone of a repository that has lost the executable bits, as one from Windows can.
func (p *project) restoreScriptModes() (err error) {
	for _, script := range find(p.dir, "skein/replace", "skein/scale", "skein/deploy") {
		err = errors.Join(err, os.Chmod(script, executable)) //nolint:gosec // a script
	}
	return err
}

func (p *project) completeSecrets() error {
	created, err := p.createSecrets()
	if len(created) == 0 {
		p.note("No secret was missing.")
	} else {
		p.note("Created these secrets: %s.", strings.Join(created, ", "))
	}
	return err
}

func (p *project) create() error {
	err := p.refuseExisting(composeFile, configFolder, "skein", "secrets")
	if err != nil {
		return fmt.Errorf("%w; name a new subfolder, as in: skein init %s", err, p.path("fleet"))
	}
	if err := os.MkdirAll(p.dir, executable); err != nil { //nolint:gosec // secrets have their own folder
		return err
	}
	name, err := p.newName()
	if err != nil {
		return err
	}

	// No key may exist before it is ignored.
	if err := p.ignoreSecrets(); err != nil {
		return err
	}
	if err := p.writeSkeinFolder(); err != nil {
		return err
	}

	for _, file := range []string{composeFile, optionsFile, variablesFile} {
		text, err := template(file)
		if err != nil {
			return err
		}
		text = bytes.Replace(text, []byte("\nname: my-fleet\n"), []byte("\nname: "+name+"\n"), 1)
		if err := p.write(file, text, readable); err != nil {
			return err
		}
	}

	_, err = p.createSecrets()
	p.note("Created the Compose project %s in %s. Commit it, and keep a backup of its folder secrets.", name, p.dir)
	p.note("Put your image into %s, and your rules into %s. Then run there:", composeFile, optionsFile)
	p.note("  docker compose up --detach")
	return err
}

// update rewrites Skein's own files.
func (p *project) update(getenv func(string) string, readers Readers) error {
	switch {
	case p.isOldFolder():
		if err := p.convert(getenv, readers); err != nil {
			return err
		}
	case !p.has(fleetFile) && !p.mentions(composeFile, fleetFile):
		return fmt.Errorf("%s has no project to update; name its folder, or create one without --update", p.dir)
	}

	if err := p.writeSkeinFolder(); err != nil {
		return err
	}

	// The running fleet would not know the new secrets of a clone.
	var err error
	if p.has(secretVariablesFile) {
		err = p.completeSecrets()
	} else {
		p.note("%s is missing. If a fleet is running, copy its secrets. Otherwise run: skein init .", secretVariablesFile)
	}

	err = errors.Join(err, p.notePinnedTags(getenv))
	p.note("Build the images of %s, and apply them to the running fleet with:", version.Number())
	p.note("  skein/replace")
	return err
}

// notePinnedTags names each variable that keeps a service on other images, such as the one that skein/deploy saves.
func (p *project) notePinnedTags(getenv func(string) string) error {
	tags := []string{"SKEIN_TAG", "SKEIN_ROUTER_TAG", "SKEIN_PRESENCE_TAG", "SKEIN_EDGE_TAG"}
	warn := func(name, tag, place string) {
		if tag != "" && tag != version.Number() {
			p.note("Warning: %s=%s in %s keeps the images of that tag. Remove it to upgrade them.", name, tag, place)
		}
	}

	for _, name := range tags {
		warn(name, getenv(name), "your shell")
	}
	for _, file := range []string{".env", variablesFile, secretVariablesFile} {
		text, err := os.ReadFile(p.path(file))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		for _, name := range tags {
			warn(name, parseDotenv(string(text)).get(name).value, file)
		}
	}
	return nil
}

// refuseExisting protects the user's files. It includes those that Compose would ignore beside compose.yaml.
func (p *project) refuseExisting(names ...string) error {
	for _, name := range append(names, "compose.yml", "docker-compose.yaml", "docker-compose.yml") {
		if p.has(name) {
			return fmt.Errorf("%s exists already", p.path(name))
		}
	}
	return nil
}

var notInName = regexp.MustCompile(`[^a-z0-9-]`)

// newName returns a name for Compose. Its random part separates the fleets of folders with the same name.
func (p *project) newName() (string, error) {
	dir, err := filepath.Abs(p.dir)
	name := notInName.ReplaceAllString(strings.ToLower(filepath.Base(dir)), "")
	name = cmp.Or(strings.TrimLeft(name, "-"), "skein")
	return fmt.Sprintf("%.24s-%.8s", name, strings.ToLower(rand.Text())), err
}

// writeSkeinFolder replaces the files in the folder skein, but keeps its folders, because containers mount them.
func (p *project) writeSkeinFolder() error {
	for from, to := range map[string]string{
		"project/skein": "skein", "compose": "skein", "haproxy": "skein/haproxy", "observability": "skein/observability",
	} {
		err := fs.WalkDir(deploy.Files, from, func(name string, entry fs.DirEntry, err error) error {
			if err != nil || entry.IsDir() {
				return err
			}
			text, err := deploy.Files.ReadFile(name)
			if err != nil {
				return err
			}

			mode := readable
			if bytes.HasPrefix(text, []byte("#!")) {
				mode = executable
			}
			return p.write(to+strings.TrimPrefix(name, from), text, mode)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func template(name string) ([]byte, error) { return deploy.Files.ReadFile("project/" + name) }

func (p *project) path(name string) string { return filepath.Join(p.dir, filepath.FromSlash(name)) }

func (p *project) has(name string) bool {
	_, err := os.Lstat(p.path(name))
	return err == nil
}

// mentions reports whether a file exists, and contains a text.
func (p *project) mentions(name, text string) bool {
	content, err := os.ReadFile(p.path(name))
	return err == nil && bytes.Contains(content, []byte(text))
}

func (p *project) note(format string, args ...any) {
	p.notes = append(p.notes, fmt.Sprintf(format, args...))
}

// write replaces a file in one step, so that neither a running script nor a container reads a part of it.
func (p *project) write(name string, text []byte, mode fs.FileMode) error {
	if err := p.makeFolder(path.Dir(name)); err != nil {
		return err
	}

	old, err := os.ReadFile(p.path(name))
	if err == nil && bytes.Equal(old, text) { // a new date would make skein/replace ask for a restart
		return os.Chmod(p.path(name), mode)
	}

	draft := p.path(name + ".new")
	err = errors.Join(os.WriteFile(draft, text, mode), os.Chmod(draft, mode))
	if err != nil {
		return err
	}
	return os.Rename(draft, p.path(name))
}

// makeFolder creates a folder of the project, and the missing ones above it.
func (p *project) makeFolder(name string) error {
	if name == "." || p.has(name) {
		return nil
	}
	if err := p.makeFolder(path.Dir(name)); err != nil {
		return err
	}

	mode := executable
	if name == "secrets" {
		mode = privateFolder
	}
	if err := os.Mkdir(p.path(name), mode); err != nil {
		return err
	}
	return os.Chmod(p.path(name), mode)
}
