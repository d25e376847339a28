package conf

import (
	"fmt"
	"os"
	"slices"

	"github.com/skein-mesh/skein/internal/keyfile"
)

// exampleKeys returns a warning for each option that has a public example key. It checks all
// options, because URLs and tables contain secrets, too.
func exampleKeys(opts []*option) []Warning {
	var all []Warning
	warn := func(name string, o *option) {
		all = append(all, Warning{Option: name, Text: keyfile.ExampleProblem, Fix: replaceExample(o.name)})
	}
	for _, o := range opts {
		if !o.isTable() {
			if o.hasExampleKey() {
				warn(o.name, o)
			}
			continue
		}
		for i, row := range o.rowNames() {
			if slices.ContainsFunc(columns(o.field.Index(i)), (*option).hasExampleKey) {
				warn(fmt.Sprintf("%s %q", o.name, row), o)
			}
		}
	}
	return all
}

func (o *option) hasExampleKey() bool {
	if o.tag.Get("secret") == "file" {
		return slices.ContainsFunc(o.values(), fileHasExampleKey)
	}
	return slices.ContainsFunc(o.values(), keyfile.HasExample)
}

// fileHasExampleKey leaves errors to the code that uses the file. It skips a pipe, because that
// code could not read it a second time.
func fileHasExampleKey(path string) bool {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() {
		return false
	}
	data, err := keyfile.Read(path)
	return err == nil && keyfile.FileHasExample(data)
}

// replaceExample says how to replace the key of an option.
func replaceExample(option string) string {
	how := "replace it with the output of openssl rand -hex 32, also in the server that checks it"
	switch option {
	case "token-keys":
		how = "create a key with skein keys token, and sign your tokens with it"
	case "api-keys":
		how = "create a key with skein keys api, and give it to your backend"
	case "supabase-keys":
		how = "replace it with the API key of your own clients"
	case "gossip-keys", "gossip-key-file":
		how = "create a key with skein keys gossip, and give it to all routers and presence instances"
	case "handler-secret", "handler-secret-file":
		how = "create a secret with echo whsec_$(openssl rand -base64 32), and give it to your backend"
	}
	return "Unless you are only trying Skein, " + how + ". The steps are in docs/rotate-secrets.md#example-keys."
}
