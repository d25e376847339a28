package project

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// The checks of this file reject each setup whose behaviour a conversion would silently change. The remedies in their
// errors also work with 0.15.0, so the backup of the corrected folder remains good for a rollback.

// checkSources rejects keys and settings that somebody may maintain elsewhere, because a project reads only a copy.
func (c *conversion) checkSources() error {
	for _, name := range c.sources() {
		info, err := os.Lstat(c.located(name))
		isLink := err == nil && info.Mode()&os.ModeSymlink != 0
		if _, inside := c.inFolder(c.lookup(name).value); isLink || !inside {
			return fmt.Errorf("%s=%s is a link or not in this folder, so its later changes would have no effect; "+
				"copy it to %s/secrets, and write that path into .env",
				name, c.lookup(name).value, c.env.get("SKEIN_FOLDER").value)
		}
	}
	return nil
}

// sources returns the variables that name the files which a conversion copies.
func (c *conversion) sources() []string {
	if c.reload {
		return []string{"SKEIN_SETTINGS", "SKEIN_BACKEND_KEY", "SKEIN_TOKEN_KEY"}
	}
	return []string{"SKEIN_SECRET", "SKEIN_BACKEND_KEY", "SKEIN_TOKEN_KEY"}
}

// checkComposeFile rejects what app.yaml, or a further file in COMPOSE_FILE, cannot keep in a project.
func (c *conversion) checkComposeFile(file *yaml.Node) error {
	for key, secret := range entries(valueOf(file, "secrets")) {
		if err := c.checkSecret(key, secret); err != nil {
			return err
		}
	}

	for key, service := range entries(valueOf(file, "services")) {
		if line := lineOf(service, c.namesOldKeyFile); line != 0 {
			return fmt.Errorf("line %d: %s uses a key file that moves; give it the secret backend_key or token_key "+
				"instead, as in: secrets: [{source: backend_key, target: /your/path}]", line, key.Value)
		}
		if !slices.Contains(c.supplied("services"), key.Value) {
			continue
		}
		if err := checkSuppliedService(service); err != nil {
			return err
		}
	}
	return nil
}

// checkSecret checks one Compose secret. Each of the three secrets of 0.15.0 must take its file from its usual
// variable, and no other secret may name a key file that the conversion moves.
func (c *conversion) checkSecret(key, secret *yaml.Node) error {
	name := map[string]string{ //nolint:gosec // names of variables
		"fleet": "SKEIN_SECRET", "backend_key": "SKEIN_BACKEND_KEY", "token_key": "SKEIN_TOKEN_KEY",
	}[key.Value]
	usual := regexp.MustCompile(`^\$\{?` + name + `\b[^}]*\}?$`).MatchString(textOf(valueOf(secret, "file")))

	switch {
	case name != "" && !usual:
		return fmt.Errorf("line %d: the secret %s has a source of its own; name its file in %[3]s in .env, "+
			"and write here: file: ${%[3]s}", key.Line, key.Value, name)
	case name == "" && lineOf(secret, c.namesOldKeyFile) != 0:
		return fmt.Errorf("line %d: the secret %s names a key file that moves; give its services the secret "+
			"backend_key or token_key instead", key.Line, key.Value)
	}
	return nil
}

// namesOldKeyFile reports whether a value of a Compose file refers to one of the sources, or to their folder.
func (c *conversion) namesOldKeyFile(value string) bool {
	host, _, _ := strings.Cut(value, ":")
	path, _ := c.inFolder(host)

	for _, name := range c.sources() {
		source, _ := c.inFolder(c.lookup(name).value)
		isPath := strings.Contains(host, "/") && (path == source || path == "secrets")
		if isPath || regexp.MustCompile(`\$\{?`+name+`\b`).MatchString(value) {
			return true
		}
	}
	return false
}

var (
	// suppliedFolder matches a container's path in one of the folders that a project mounts as a whole.
	suppliedFolder = regexp.MustCompile(`(^|[: =])(/usr/local/etc/haproxy|/etc/(otelcol|jaeger|prometheus|` +
		`grafana/(provisioning/)?(dashboards|datasources)))(/[^:]*)?(:[\w,]+)?$`)
	keyFileEntry = regexp.MustCompile(`\bfile["']?\s*:\s*["']?([^\s"',}]+)`)
)

func checkSuppliedService(service *yaml.Node) error {
	if line := lineOf(service, suppliedFolder.MatchString); line != 0 {
		return fmt.Errorf("line %d: a project mounts other files in that folder; mount yours in another one, "+
			"and name only those in the command of the service", line)
	}

	environment := valueOf(service, "environment")
	if line := lineOf(environment, regexp.MustCompile(`^SKEIN_CONFIG(=|$)`).MatchString); line != 0 {
		return fmt.Errorf("line %d: SKEIN_CONFIG would hide %s; move the options of that file to the one "+
			"in SKEIN_SECRET, and remove the variable", line, optionsFile)
	}
	if line := lineOf(environment, hasOwnKeyFile); line != 0 {
		return fmt.Errorf("line %d: presence instances could not read the file of this API key; replace its file by "+
			"sha256, with the result of: tr -d '\\n' <FILE | sha256sum. Then remove its mount from the service", line)
	}
	return nil
}

// hasOwnKeyFile reports whether a list of API keys names another file than that of the backend.
func hasOwnKeyFile(value string) bool {
	isOwn := func(match []string) bool { return match[1] != "/run/secrets/backend_key" }
	files := keyFileEntry.FindAllStringSubmatch(value, -1)
	return strings.Contains(value, "scopes") && slices.ContainsFunc(files, isOwn)
}

// checkOwnFiles checks the user's further files in COMPOSE_FILE like app.yaml. The conversion does not edit them, so
// they must not use the secrets of 0.15.0 either.
func (c *conversion) checkOwnFiles() error {
	for _, name := range c.ownFiles {
		text, err := c.readOwnFile(name)
		if err != nil {
			return fmt.Errorf("COMPOSE_FILE: %w", err)
		}
		file, err := parse(folderReference.ReplaceAllLiteral(text, []byte(".")))
		if err == nil {
			err = c.checkComposeFile(file)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}

		oldSecret := regexp.MustCompile(`^fleet$|SKEIN_(SECRET|BACKEND_KEY|TOKEN_KEY)\b`)
		line := lineOf(valueOf(file, "secrets"), oldSecret.MatchString) // 0 for none, so max keeps any match
		for key, service := range entries(valueOf(file, "services")) {
			line = max(line, lineOf(valueOf(service, "secrets"), oldSecret.MatchString))
			if slices.Contains(c.supplied("services"), key.Value) {
				line = max(line, lineOf(service, mountedKey.MatchString))
			}
		}
		if line != 0 {
			return fmt.Errorf("%s: line %d: this secret changes; move that part to app.yaml", name, line)
		}
	}
	return nil
}

func (c *conversion) readOwnFile(name string) ([]byte, error) {
	if path, inside := c.inFolder(name); inside || !filepath.IsAbs(name) {
		name = c.path(path)
	}
	return os.ReadFile(name) //nolint:gosec // the user names it
}

// checkTargets allows only the files that an interrupted run of the same conversion has left. Any other content is
// the user's work, or a key that was rotated before a rollback.
func (c *conversion) checkTargets() error {
	for _, name := range slices.Sorted(maps.Keys(c.files)) {
		old, err := os.ReadFile(c.path(name))
		if os.IsNotExist(err) {
			continue
		}
		if err != nil {
			return err
		}

		isSource := name == ".env" && bytes.Equal(old, c.files[backupFolder+"/.env"])
		if !isSource && !bytes.Equal(old, c.files[name]) {
			return fmt.Errorf("%s has changed since an earlier conversion; to convert the folder again, "+
				"move %s away first", name, backupFolder)
		}
	}
	return nil
}
