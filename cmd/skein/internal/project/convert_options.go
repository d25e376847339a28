package project

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

var (
	// setByFiles matches the options that only the Compose files of 0.15.0 could set, and not .env or the shell.
	setByFiles = regexp.MustCompile(`^(id|listen|admin|agent|routers|join|http|advertise|revision|site|bridge|` +
		`demo|insecure|fleet_auth|watch_config|token_keys|token_secrets|group)$|` +
		`^(grpc|gossip|tls|public_tls|proxy|dashboard|kubernetes)(_|$)|_(file|ca)$`)

	secretOption = regexp.MustCompile(`^(handler_(secret|headers)|history_store|bridge|(gossip|supabase)_keys)$`)

	// credentials matches a URL with a user or a query. Either can be a secret, whatever its name.
	credentials = regexp.MustCompile(`://\S*[@?]`)
)

// moveOptions fills skein.yaml from the three sources of 0.15.0: the settings file, the variables of .env or the
// shell, and the variables in app.yaml. Each source overrides those before it.
func (c *conversion) moveOptions() error {
	text, err := template(optionsFile)
	if err != nil {
		return err
	}
	c.options, err = parse(text)
	if err != nil {
		return err
	}

	// The template has only examples for these options. Its last namespace is the one that skein/deploy needs.
	examples := items(valueOf(c.options, "namespaces"))
	for _, key := range []string{"connect", "namespaces", "handler_calls"} {
		remove(c.options, key)
	}

	if err := c.moveSettingsFile(); err != nil {
		return err
	}
	for _, key := range slices.Sorted(maps.Keys(c.readers)) {
		if err := c.moveVariable(key); err != nil {
			return fmt.Errorf("%s: %w", variableOf(key), err)
		}
	}
	for _, v := range c.env {
		if strings.HasPrefix(v.name, "OTEL_") && v.name != "OTEL_SERVICE_NAME" && v.value != "" {
			c.pass(v.name, "router", "presence", "edge", "outbox")
		}
	}

	if len(c.files[gossipFile]) == 0 {
		return fmt.Errorf("found no gossip_keys in %s", c.located("SKEIN_SECRET"))
	}
	if namespaces := valueOf(c.options, "namespaces"); items(namespaces) != nil {
		namespaces.Style = 0 // block style, even if the variable had the form [...]
		namespaces.Content = append(namespaces.Content, examples[len(examples)-1])
	} else {
		c.note("Move your namespaces to %s, and add this one for skein/deploy:", optionsFile)
		c.note(`  {topics: "skein-verify:{skein_verify}:*", push: relay}`)
	}
	if valueOf(c.options, "handler_calls") == nil {
		c.note("If you have a handler, add handler_calls to %s.", optionsFile)
	}
	return nil
}

// moveSettingsFile takes the options of SKEIN_SECRET, or of the file that reload.yaml has put in its place.
func (c *conversion) moveSettingsFile() error {
	path := c.located("SKEIN_SECRET")
	if c.reload {
		path = filepath.Join(c.located("SKEIN_SETTINGS"), "fleet.yaml")
	}
	text, err := os.ReadFile(path) //nolint:gosec // the user names it
	if err != nil {
		return fmt.Errorf("read the file in SKEIN_SECRET, or with reload.yaml in SKEIN_SETTINGS: %w", err)
	}
	settings, err := parseOptions(text)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}

	for key, value := range entries(settings) {
		name := variableOf(key.Value)
		line := lineOf(value, credentials.MatchString)
		isSecret := secretOption.MatchString(key.Value) || line != 0
		switch {
		case c.moveToKeyFile(key.Value, value):
		case key.Value == "api_keys": // had no effect, because a variable of Skein's Compose files overrode it
		case key.Value == "history_store" && c.valkey: // valkey.yaml overrides it
		case isSecret && slices.Contains([]string{"namespaces", "mounts"}, key.Value):
			return fmt.Errorf("%s: line %d: this URL can have a secret, which would be committed; write ${NAME} "+
				"instead, and give router, presence and edge that variable in app.yaml, from .env", path, line)
		case isSecret:
			c.files[secretVariablesFile] = assign(c.files[secretVariablesFile], asVariable(name, value))
			c.pass(name, c.readers[key.Value]...)
		default:
			set(c.options, key.Value, value)
		}
	}

	if c.reload {
		c.moveToKeyFile("gossip_keys", scalar(c.lookup("SKEIN_GOSSIP_KEYS").value))
		for _, service := range c.readers["namespaces"] {
			remove(c.environment(service), "SKEIN_NAMESPACES")
		}
	}
	return nil
}

// asVariable returns the assignment that gives an option of a file the same value.
func asVariable(name string, value *yaml.Node) variable {
	text := value.Value
	if value.Kind == yaml.SequenceNode {
		list, _ := json.Marshal(listOf(value)) //nolint:errchkjson // cannot fail for strings
		text = string(list)
	}
	escaped := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", "$$").Replace(text)
	return variable{name: name, line: name + `="` + escaped + `"`}
}

// moveToKeyFile saves an option that has a file of its own in a project, and reports whether it is one.
func (c *conversion) moveToKeyFile(key string, value *yaml.Node) bool {
	file := map[string]string{"gossip_keys": gossipFile, "handler_secret": handlerFile}[key]
	secrets := listOf(value)
	if file == "" || len(secrets) == 0 {
		return file != ""
	}

	c.files[file] = []byte(strings.Join(secrets, "\n") + "\n")
	if file == handlerFile {
		set(c.options, "handler_secret_file", scalar(file))
	}
	return true
}

// moveVariable takes one option from app.yaml, or else from the shell or .env.
func (c *conversion) moveVariable(key string) error {
	if setByFiles.MatchString(key) {
		return nil
	}
	name, services := variableOf(key), c.readers[key]
	if key == "api_keys" { // only routers had them
		services = []string{"router"}
	}

	var values []string // of the services that have it in app.yaml
	hasEnvFile := false // its variables would override skein.yaml, but not app.yaml
	for _, service := range services {
		if value := valueOf(c.environment(service), name); value != nil {
			values = append(values, textOf(value))
			hasEnvFile = hasEnvFile || valueOf(c.service(service), "env_file") != nil
		}
	}

	sameEverywhere := len(values) == len(services) && len(slices.Compact(slices.Clone(values))) == 1
	if sameEverywhere && !hasEnvFile && isPublic(key, values[0]) {
		for _, service := range services {
			remove(c.environment(service), name)
		}
		c.moved = append(c.moved, name)
		return c.setOption(key, values[0])
	}
	if len(values) > 0 {
		c.note("%s stays a variable in %s, and overrides %s.", name, overridesFile, optionsFile)
	}

	v := c.lookup(name)
	// The Compose files of 0.15.0 set these options themselves, so a value in .env or the shell had no effect.
	overridden := key == "namespaces" || key == "api_keys" || key == "history_store" && c.valkey
	movable := len(values) == 0 && !v.computed
	switch {
	case v.value == "" || overridden:
	case movable && c.moveToKeyFile(key, scalar(v.value)):
		c.moved = append(c.moved, name)
	case movable && isPublic(key, v.value):
		c.moved = append(c.moved, name)
		return c.setOption(key, v.value)
	default:
		c.pass(name, services...)
	}
	return nil
}

// isPublic reports whether a value is complete as it stands, and can be committed.
func isPublic(key, value string) bool {
	return value != "" && !strings.Contains(value, "$") &&
		!secretOption.MatchString(key) && !credentials.MatchString(value)
}

// setOption writes the value of a variable into skein.yaml. Skein parses a text there as it parses a variable, so only
// YAML's spellings of null need quotes. The options that are lists of objects become YAML.
func (c *conversion) setOption(key, value string) error {
	node := &yaml.Node{Kind: yaml.ScalarNode, Value: value}
	if value == "null" || value == "~" {
		node = scalar(value)
	}

	if slices.Contains([]string{"namespaces", "api_keys", "mounts"}, key) {
		var err error
		node, err = parse([]byte(value))
		if err != nil {
			return err
		}
	}

	set(c.options, key, node)
	return nil
}

// pass gives services a variable of the shell or of an env file, unless app.yaml sets it.
func (c *conversion) pass(name string, services ...string) {
	for _, service := range services {
		if valueOf(c.environment(service), name) != nil {
			continue
		}
		definition := child(child(c.app, "services", yaml.MappingNode), service, yaml.MappingNode)
		set(child(definition, "environment", yaml.MappingNode), name, scalar("${"+name+":?}"))
	}
}

func variableOf(key string) string { return "SKEIN_" + strings.ToUpper(key) }
