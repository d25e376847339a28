package conf

import (
	"fmt"
	"iter"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/skein-mesh/skein/internal/keyfile"
)

// impossibleSecrets returns a problem for each option whose value has a placeholder for a secret. The
// code that uses a file checks its content.
func impossibleSecrets(opts []*option) (problems []string) {
	for _, o := range opts {
		for name, cell := range o.cells() {
			secrets, _ := cell.secrets()
			for _, secret := range secrets {
				if err := keyfile.CheckSecret(secret); err != nil {
					problems = append(problems, fmt.Sprintf("%s: %v", name, err))
				}
			}
		}
	}
	return problems
}

// guessableSecrets returns a warning for each option that has a public example key.
func guessableSecrets(opts []*option) []Warning {
	var all []Warning
	for _, o := range opts {
		for name, cell := range o.cells() {
			if cell.hasExample() {
				all = append(all, Warning{Option: name, Text: keyfile.ExampleProblem, Fix: replaceExample(o.name)})
			}
		}
	}
	return slices.Compact(all)
}

// cells yields the option itself, or each column of each element of a table, with its name in messages.
func (o *option) cells() iter.Seq2[string, *option] {
	return func(yield func(string, *option) bool) {
		if !o.isTable() {
			yield(o.name, o)
			return
		}
		for i, row := range o.rowNames() {
			for _, column := range columns(o.field.Index(i)) {
				if !yield(fmt.Sprintf("%s %q", o.name, row), column) {
					return
				}
			}
		}
	}
}

var (
	// headerValue captures the value of a header without its scheme.
	headerValue = regexp.MustCompile(`^[\w-]+:\s*(?:[A-Za-z-]+ +)?(.+)`)
	// Other headers can carry a template on purpose.
	credentialHeader = regexp.MustCompile(`(?i)auth|bearer|key|token|secret|pass`)
)

// secrets returns the secrets in the value of an option, and the files of secrets that it names. A URL
// in any option can have both.
func (o *option) secrets() (secrets, files []string) {
	if o.tag.Get("secret") == "file" {
		return nil, o.values()
	}

	for _, value := range o.values() {
		header := headerValue.FindStringSubmatch(value)
		switch {
		case !o.secret:
		case !strings.HasSuffix(o.name, "-headers"):
			secrets = append(secrets, value)
		case header != nil && credentialHeader.MatchString(value):
			secrets = append(secrets, header[1])
		}

		if match := urlPassword.FindStringSubmatch(value); match != nil {
			secrets = append(secrets, unescaped(match[1]+match[2]))
		}

		for _, match := range urlParameter.FindAllStringSubmatch(value, -1) {
			if strings.Contains(match[0], "password_file=") {
				files = append(files, unescaped(match[1]))
			} else {
				secrets = append(secrets, unescaped(match[1]))
			}
		}
	}
	return secrets, files
}

// unescaped decodes a part of a URL, if it is encoded.
func unescaped(text string) string {
	if decoded, err := url.PathUnescape(text); err == nil {
		return decoded
	}
	return text
}

// hasExample reports whether the option, or a file that it names, has a public example key.
func (o *option) hasExample() bool {
	_, files := o.secrets()
	inFile := func(path string) bool { return keyfile.FileHasExample(peek(path)) }
	return slices.ContainsFunc(o.values(), keyfile.HasExample) || slices.ContainsFunc(files, inFile)
}

// peek returns the content of a file, and leaves errors to the code that uses it. It skips a pipe, because
// that code could not read it a second time.
func peek(path string) []byte {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return nil
	}
	data, _ := keyfile.Read(path)
	return data
}

// replaceExample says how to replace the example key of an option.
func replaceExample(option string) string {
	how := "replace it with the output of openssl rand -hex 32, also in the server that checks it"
	switch option {
	case "token-secrets", "token-keys":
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
	return "Unless you are only trying Skein, " + how + ". The steps are in docs/rotate-secrets.md#replace-the-example-keys."
}
