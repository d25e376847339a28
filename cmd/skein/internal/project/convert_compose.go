package project

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// overridesFile gets what the user has changed in Skein's own services. Compose does not let compose.yaml change them.
const overridesFile = "overrides.yaml"

// supplied has the names that Skein's files define in each section of a Compose file.
func (c *conversion) supplied(section string) []string {
	names := map[string]string{
		"services": `keys router presence edge balancer dashboard skein outbox collector jaeger prometheus grafana`,
		"networks": "front page database outside mesh",
		"volumes":  "authority certs trust metrics dashboards",
	}[section]
	if c.valkey {
		names += map[string]string{"services": " valkey", "volumes": " histories"}[section]
	}
	return strings.Fields(names)
}

// mountedKey matches the path of a key in a container of 0.15.0, and the character after it.
var mountedKey = regexp.MustCompile(`/run/secrets/(backend|token)_key($|[^\w.-])`)

// useFolders makes Skein's services read their keys from the folders of a project, instead of single files.
func (c *conversion) useFolders() error {
	paths := strings.NewReplacer("/run/secrets/backend_key", backendKeyFile, "/run/secrets/token_key", tokenKeysFile)
	isOld := func(secret *yaml.Node) bool {
		return slices.Contains([]string{"fleet", "backend_key", "token_key"}, secret.Value)
	}

	for _, name := range []string{"router", "presence", "edge"} {
		for _, value := range entries(c.environment(name)) {
			value.Value = mountedKey.ReplaceAllStringFunc(value.Value, paths.Replace)
		}
		if secrets := valueOf(c.service(name), "secrets"); secrets != nil {
			secrets.Content = slices.DeleteFunc(secrets.Content, isOld)
			if len(secrets.Content) == 0 {
				remove(c.service(name), "secrets")
			}
		}
	}

	for key, service := range entries(valueOf(c.app, "services")) {
		if line := lineOf(valueOf(service, "secrets"), func(name string) bool { return name == "fleet" }); line != 0 {
			return fmt.Errorf("app.yaml: line %d: a project has no secret fleet; remove it from %s", line, key.Value)
		}
	}
	return nil
}

// keepFileLimit keeps a limit that the user has chosen, or on which SKEIN_MAX_CLIENTS relies. A project otherwise
// has the limit of Docker.
func (c *conversion) keepFileLimit() {
	limit := c.lookup("SKEIN_NOFILE").value
	if limit == "" && c.lookup("SKEIN_MAX_CLIENTS").value == "" {
		return
	}

	for _, name := range []string{"edge", "balancer"} {
		service := child(child(c.app, "services", yaml.MappingNode), name, yaml.MappingNode)
		if limits := child(service, "ulimits", yaml.MappingNode); valueOf(limits, "nofile") == nil {
			set(limits, "nofile", &yaml.Node{Kind: yaml.ScalarNode, Value: cmp.Or(limit, "1048576")})
		}
	}
}

// splitApp divides app.yaml into compose.yaml and overrides.yaml.
func (c *conversion) splitApp() error {
	text, err := template(composeFile)
	if err != nil {
		return err
	}
	compose, err := parse(text)
	if err != nil {
		return err
	}

	example := valueOf(remove(compose, "services"), "backend")
	if err := c.connectBackend(example); err != nil {
		return err
	}
	c.keepFileLimit()
	c.dropNeedlessParts()

	for key, section := range entries(c.app) {
		switch {
		case strings.HasPrefix(key.Value, "x-"): // is dropped, because parse has expanded the aliases of its anchors
		case key.Value == "include":
			included := valueOf(compose, "include")
			included.Content = append(included.Content, items(section)...)
		default:
			c.splitSection(key.Value, section, compose)
		}
	}

	set(compose, "name", scalar(c.projectName()))
	paths := valueOf(items(valueOf(compose, "include"))[0], "path")
	if c.valkey {
		add(paths, "skein/valkey.yaml")
	}
	if len(c.overrides.Content) > 0 {
		add(paths, overridesFile)
		c.overrides.HeadComment = "Your changes to Skein's own services. A variable here overrides " + optionsFile + "."
		c.files[overridesFile], err = encode(c.overrides)
		if err != nil {
			return err
		}
	}

	c.files[composeFile], err = encode(compose)
	return err
}

func (c *conversion) splitSection(name string, section, compose *yaml.Node) {
	for key, value := range entries(section) {
		file := compose
		if slices.Contains(c.supplied(name), key.Value) {
			file = c.overrides
		}
		target := child(file, name, yaml.MappingNode)
		target.Content = append(target.Content, key, value)
	}
}

// connectBackend gives the user's backend the settings that it got from Skein's application.yaml in 0.15.0. example is
// the backend of the template for compose.yaml. The Compose secrets stay, because the backend's code may name their
// files in /run/secrets.
func (c *conversion) connectBackend(example *yaml.Node) error {
	secrets := child(c.app, "secrets", yaml.MappingNode)
	remove(secrets, "fleet")
	set(child(secrets, "backend_key", yaml.MappingNode), "file", scalar("./"+backendKeyFile))
	set(child(secrets, "token_key", yaml.MappingNode), "file", scalar("./"+tokenKeysFile))

	backend := c.service("backend")
	if backend == nil || backend.Kind != yaml.MappingNode {
		return nil
	}
	if valueOf(backend, "extends") != nil {
		return errors.New("app.yaml: the backend must extend a file of Skein; replace its own extends by the settings")
	}

	for key := range entries(backend) {
		if strings.Contains(key.HeadComment, "docker compose build chat") { // advice of 0.15.0 about its demo
			key.HeadComment = ""
		}
	}
	backend.Content = slices.Insert(backend.Content, 0, scalar("extends"), valueOf(example, "extends"))
	add(child(backend, "volumes", yaml.SequenceNode), items(valueOf(example, "volumes"))[0].Value) // its API key

	mounted := child(backend, "secrets", yaml.SequenceNode)
	if !slices.Contains(listOf(mounted), "backend_key") {
		add(mounted, "backend_key")
	}
	return nil
}

// dropNeedlessParts removes what only the demo needed, and the services that no longer change anything.
func (c *conversion) dropNeedlessParts() {
	services := valueOf(c.app, "services")
	remove(services, "chat")
	if edge := c.environment("edge"); textOf(valueOf(edge, "SKEIN_DEMO")) == "false" {
		remove(edge, "SKEIN_DEMO")
	}

	for _, name := range c.supplied("services") {
		if environment := c.environment(name); environment != nil && len(environment.Content) == 0 {
			remove(c.service(name), "environment")
		}
		if service := c.service(name); service != nil && len(service.Content) == 0 {
			remove(services, name)
		}
	}
}

func (c *conversion) service(name string) *yaml.Node {
	return valueOf(valueOf(c.app, "services"), name)
}

// environment returns the variables of a service in app.yaml, or nil. It turns a list of them into a mapping.
func (c *conversion) environment(service string) *yaml.Node {
	environment := valueOf(c.service(service), "environment")
	if list := items(environment); list != nil {
		*environment = yaml.Node{Kind: yaml.MappingNode}
		for _, item := range list {
			name, value, assigned := strings.Cut(item.Value, "=")
			if !assigned {
				value = "${" + name + ":-}"
			}
			set(environment, name, scalar(value))
		}
	}
	return environment
}
