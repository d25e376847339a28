package project

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// backupFolder keeps the files of 0.15.0 for a rollback. They have secrets, so Git must ignore it.
const backupFolder = "secrets/0.15.0"

// conversion turns a folder of 0.15.0 into a project. That folder has an app.yaml, and an .env which lists Compose
// files in Skein's checkout. A conversion reads everything before it writes, so an error leaves the folder as it was.
//
// An option moves to skein.yaml only if that cannot change its value or publish a secret. Every other one
// stays a variable, which the services get from overrides.yaml.
type conversion struct {
	*project

	getenv  func(string) string
	readers Readers
	env     dotenv

	valkey, reload bool     // COMPOSE_FILE lists Skein's valkey.yaml, or its reload.yaml
	ownFiles       []string // the user's further files in COMPOSE_FILE

	app       *yaml.Node // app.yaml, from which the parts that have moved are gone
	options   *yaml.Node // the new skein.yaml
	overrides *yaml.Node // the new overrides.yaml

	files map[string][]byte // to write, by name
	moved []string          // variables that .env no longer needs
}

// isOldFolder also reports true after an interrupted conversion, which removes app.yaml last.
func (p *project) isOldFolder() bool {
	text, _ := os.ReadFile(p.oldDotenv()) // a missing file has no variables
	return p.has("app.yaml") && parseDotenv(string(text)).get("SKEIN_FOLDER").value != ""
}

// refuseOldClone recognizes a clone of a folder of 0.15.0, in which Git has left out the name and the keys.
func (p *project) refuseOldClone() error {
	if p.has(fleetFile) || p.isOldFolder() || !p.mentions("app.yaml", "SKEIN_NAMESPACES") {
		return nil
	}
	return fmt.Errorf("%s has an app.yaml of release 0.15.0, but not its .env; copy .env and secrets from the folder "+
		"of the fleet, and run: skein init --update", p.dir)
}

func (p *project) oldDotenv() string {
	if p.has(backupFolder + "/.env") {
		return p.path(backupFolder + "/.env")
	}
	return p.path(".env")
}

func (p *project) convert(getenv func(string) string, readers Readers) error {
	if !p.has(backupFolder + "/.env") {
		err := p.refuseExisting(composeFile, overridesFile, configFolder, "skein", secretVariablesFile,
			apiFolder, "secrets/gossip", "secrets/handler", "secrets/tokens", "secrets/verify")
		if err != nil {
			return fmt.Errorf("%w; move it away", err)
		}
	}

	c := &conversion{
		project: p, getenv: getenv, readers: readers, files: map[string][]byte{},
		overrides: &yaml.Node{Kind: yaml.MappingNode},
	}
	for _, step := range []func() error{
		c.read, c.checkSources, c.checkOwnFiles, c.useFolders,
		c.moveOptions, c.moveKeys, c.splitApp, c.splitVariables, c.checkTargets, c.save,
	} {
		if err := step(); err != nil {
			return fmt.Errorf("convert %s: %w", p.dir, err)
		}
	}

	p.note("Converted the folder, with its keys, its project name and its volumes. The old files are in %s.", backupFolder)
	p.note("The fleet now reads only %s and the folders in secrets, so make your changes there.", optionsFile)
	return nil
}

var (
	folderReference = regexp.MustCompile(`\$\{SKEIN_FOLDER\b[^}]*\}|\$SKEIN_FOLDER\b`)
	tagReference    = regexp.MustCompile(`\$\{SKEIN_TAG\b[^}]*\}`)
)

func (c *conversion) read() error {
	env, err := os.ReadFile(c.oldDotenv())
	if err != nil {
		return err
	}
	c.env, c.files[backupFolder+"/.env"] = parseDotenv(string(env)), env

	for file := range strings.SplitSeq(c.env.get("COMPOSE_FILE").value, ":") {
		supplied := strings.HasSuffix(filepath.Dir(file), "deploy/compose")
		switch name := filepath.Base(file); {
		case supplied && name == "valkey.yaml":
			c.valkey = true
		case supplied && name == "reload.yaml":
			c.reload = true
		case supplied && slices.Contains([]string{"compose.yaml", "application.yaml", "backend.yaml"}, name):
		case file != "" && name != "app.yaml":
			c.ownFiles = append(c.ownFiles, file)
		}
	}

	app, err := os.ReadFile(c.path("app.yaml"))
	if err != nil {
		return err
	}
	c.files[backupFolder+"/app.yaml"] = app

	app = folderReference.ReplaceAllLiteral(app, []byte("."))
	if tag := c.env.get("SKEIN_TAG").value; tag != "" { // the user's images keep the tag that Skein's lose
		app = tagReference.ReplaceAllLiteral(app, []byte(tag))
	}
	c.app, err = parse(app)
	if err == nil {
		err = c.checkComposeFile(c.app)
	}
	if err != nil {
		return fmt.Errorf("app.yaml: %w", err)
	}
	return nil
}

// lookup finds a variable as Compose does: in the shell, and then in .env.
func (c *conversion) lookup(name string) variable {
	if value := c.getenv(name); value != "" {
		return variable{name: name, value: value}
	}
	return c.env.get(name)
}

// located returns the path in a variable. The folder may be a copy, whose .env still names the original.
func (c *conversion) located(name string) string {
	path, _ := c.inFolder(c.lookup(name).value)
	return c.path(path)
}

// inFolder cleans a path, and makes it relative if it is below SKEIN_FOLDER.
func (c *conversion) inFolder(path string) (_ string, inside bool) {
	return strings.CutPrefix(filepath.ToSlash(filepath.Clean(path)), c.env.get("SKEIN_FOLDER").value+"/")
}

// moveKeys copies the key files. The old ones stay until skein/replace has replaced the containers that mount them.
func (c *conversion) moveKeys() error {
	for name, file := range map[string]string{"SKEIN_BACKEND_KEY": backendKeyFile, "SKEIN_TOKEN_KEY": tokenKeysFile} {
		text, err := os.ReadFile(c.located(name))
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		c.files[file] = text
	}

	// The token key counts as a shared secret only if init has generated it, or the user has declared it as one. A
	// public key that counted as a secret would let anybody sign tokens, whereas edges reject the opposite mistake.
	fromInit := c.located("SKEIN_TOKEN_KEY") == c.path("secrets/token.key") && secretsOfInit.Match(c.files[tokenKeysFile])
	isSecret := fromInit || c.lookup("SKEIN_TOKEN_IS_SECRET").value != ""
	switch {
	case valueOf(c.environment("edge"), "SKEIN_TOKEN_KEYS") != nil:
		remove(c.options, "token_secrets")
		c.note("The edges keep your own SKEIN_TOKEN_KEYS. skein/deploy needs %s among these keys.", verifyKeyFile)
	case !isSecret:
		remove(c.options, "token_secrets")
		set(c.options, "token_keys", scalar(tokenKeysFile+","+verifyKeyFile))
		c.note("%s counts as public keys. If it has shared secrets, list it in token_secrets instead.", tokenKeysFile)
	}

	var err error
	c.files[optionsFile], err = encode(c.options)
	return err
}

// secretsOfInit matches the token secrets that init and skein keys token write.
var secretsOfInit = regexp.MustCompile(`^(\s*(#.*|[0-9a-f]{64}|[\w-]{43})\s*)+$`)

// splitVariables moves the remaining variables of Skein out of .env. The user's own stay there, because they
// can be secrets.
func (c *conversion) splitVariables() error {
	shared, err := template(variablesFile)
	if err != nil {
		return err
	}
	for name := range strings.FieldsSeq(`SKEIN_ROUTER_COUNT SKEIN_PRESENCE_COUNT SKEIN_EDGE_COUNT SKEIN_PUBLISH
		SKEIN_PUBLISH_DASHBOARD SKEIN_TRUSTED_PROXIES SKEIN_TRUSTED_HOPS SKEIN_MAX_CLIENTS SKEIN_FAILURE_TIMEOUT`) {
		if v := c.env.get(name); v.value != "" && !v.computed {
			shared = assign(shared, v)
			c.moved = append(c.moved, name)
		}
	}
	c.files[variablesFile] = shared

	password := c.env.get("SKEIN_VALKEY_PASSWORD")
	if password.value == "" {
		return errors.New(".env lacks SKEIN_VALKEY_PASSWORD; restore that line")
	}
	for _, v := range []variable{password, c.env.get("SKEIN_GROUP")} {
		if v.value != "" {
			c.files[secretVariablesFile] = assign(c.files[secretVariablesFile], v)
		}
	}

	// The variables in gone always leave .env, and those in c.moved leave it unless something still refers to them.
	// The tags must go, because they name images of the old release, which cannot read the new files.
	gone := strings.Fields(`COMPOSE_FILE COMPOSE_PATH_SEPARATOR COMPOSE_PROJECT_NAME SKEIN_GROUP
		SKEIN_TAG SKEIN_ROUTER_TAG SKEIN_PRESENCE_TAG SKEIN_EDGE_TAG`)
	c.moved = append(c.moved, strings.Fields(`SKEIN_FOLDER SKEIN_SECRET SKEIN_SETTINGS SKEIN_GOSSIP_KEYS SKEIN_NOFILE
		SKEIN_TOKEN_KEY SKEIN_TOKEN_IS_SECRET SKEIN_BACKEND_KEY SKEIN_VALKEY_PASSWORD`)...)

	texts := []string{string(c.files[composeFile]), string(c.files[overridesFile])}
	for _, v := range c.env {
		if v.computed {
			texts = append(texts, v.line)
		}
	}
	var kept []byte
	if len(c.ownFiles) > 0 {
		kept = fmt.Appendf(nil, "COMPOSE_FILE='%s:%s'\n", composeFile, strings.Join(c.ownFiles, ":"))
		c.note(".env still lists %s. Move their content into the project to commit it.", strings.Join(c.ownFiles, ", "))
		for _, file := range c.ownFiles {
			text, _ := c.readOwnFile(file) // checkOwnFiles has reported its error
			texts = append(texts, string(text))
		}
	}

	references := strings.Join(texts, "\n")
	if c.files[handlerFile] != nil && strings.Contains(references, "SKEIN_HANDLER_SECRET") {
		c.note("Routers now read %s, but your services still get SKEIN_HANDLER_SECRET.", handlerFile)
		c.note("When you rotate that secret, set the variable to the new one before you remove the old one.")
	}

	for _, v := range c.env {
		referenced := regexp.MustCompile(`\$\{?` + v.name + `\b`).MatchString(references)
		needed := referenced || !slices.Contains(c.moved, v.name)
		if needed && !slices.Contains(gone, v.name) {
			kept = append(kept, v.line+"\n"...)
		}
	}
	c.files[".env"] = kept
	if len(kept) > 0 {
		c.note(".env keeps the variables that can be secrets, so a clone needs that file too.")
	}
	return nil
}

// assign sets a variable in the text of an env file.
func assign(text []byte, v variable) []byte {
	old := regexp.MustCompile(`(?m)^` + v.name + `=.*$`)
	if old.Match(text) {
		return old.ReplaceAllLiteral(text, []byte(v.line))
	}
	return append(text, v.line+"\n"...)
}

// save writes the backup first, and removes app.yaml last, so that an interrupted conversion can be repeated.
func (c *conversion) save() error {
	for _, name := range []string{backupFolder + "/.env", backupFolder + "/app.yaml"} {
		if err := c.write(name, c.files[name], private); err != nil {
			return err
		}
		delete(c.files, name)
	}

	for name, text := range c.files {
		mode := readable
		if name == ".env" || name == secretVariablesFile {
			mode = private
		}
		if err := c.write(name, text, mode); err != nil {
			return err
		}
	}

	if err := c.writeSkeinFolder(); err != nil {
		return err
	}
	if len(c.files[".env"]) == 0 {
		if err := os.Remove(c.path(".env")); err != nil {
			return err
		}
	}
	return os.Remove(c.path("app.yaml"))
}

// projectName returns the name that the fleet's containers and volumes have.
func (c *conversion) projectName() string {
	return cmp.Or(c.lookup("COMPOSE_PROJECT_NAME").value, textOf(valueOf(c.app, "name")), "compose")
}
