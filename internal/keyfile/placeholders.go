package keyfile

import (
	"regexp"
	"strings"
)

// anyOf returns a pattern that matches if one of the forms does.
func anyOf(forms ...string) string { return "(?:" + strings.Join(forms, "|") + ")" }

// wholly returns a pattern for texts that have one of the forms, and nothing else.
func wholly(forms ...string) string { return "(?s)^" + anyOf(forms...) + "$" }

// between returns a pattern for a name in marks that are short enough to occur around a password, too.
func between(name string) string {
	marks := anyOf(`\$\$?N`, `%%?N%%?`, `<<?N>>?`, `\{\$?N\}`, `\[\[?N\]\]?`, `__N__`, `@@?N@@?`, `##?N##?`, `\$N\$`)
	return strings.ReplaceAll(marks, "N", name)
}

const (
	upperName  = `[A-Z][A-Z0-9]*(?:_+[A-Z0-9]+)+`
	secretWord = `(?i:secret|key|token|password|passphrase)`
)

var (
	// expansion is a variable of a shell or of Compose. Its default can be any text.
	expansion = regexp.MustCompile(wholly(`\$+\{` + anyOf(upperName, `[A-Z]{1,12}`) + `(?::?[-=?].*)?\}`))

	// template matches the other placeholders, but a generated password can have these forms by chance.
	template = regexp.MustCompile(wholly(
		// Shells, Kubernetes, Terraform and CI systems. These can nest, or follow each other.
		`(?:\$+`+anyOf(`\{(?:[^{}]|\{.*\})*\}`, `\((?:[^()]|\(.*\))*\)`, `\[.*\]`)+`[\s,:_.-]*)+`, `(?i:\$env:)\w+`,
		"`(?:cat|openssl|head|echo|pwgen|uuidgen|vault)\\b.*`",
		`\{[{%].*[%}]\}`, `<%.*%>`, `[#%]\{.*\}#?`, `\(\(.*\)\)`, // Helm, Jinja, ERB, Octopus, Puppet, Concourse
		`%\(\w+\)s`, `%env\(.*\)%`, `\{(?:env|file)[.:].*\}`, `\$(?:__env|__file|ENV)\{.*\}`,
		`(?:process\.env|os\.environ|ENV)[.\[]\S+`, `(?i:(?:\w+\.)?(?:get_?)?env)\(.*\)`,
		between(upperName), `[<%{]`+secretWord+`[>%}]`, `<(?:\w+[_.-])*`+secretWord+`(?:[_.-]\w+)*>`,
		`[<\[](?i:your|insert|paste|put|enter|replace|change|generate)[ _-].*[>\]]`,
		`<no value>`, `<nil>`, `\[object Object\]`, // what templates print for a missing value
	))

	// codeWord marks a command or an expression, which can have too few words to be readable.
	codeWord = regexp.MustCompile(`(?i:secret|token|passw|_key)|^\W+[A-Za-z]{2,} `)

	// reference names an entry of a secret manager, which a tool should have fetched.
	reference = regexp.MustCompile(wholly(
		`(?:op|ref\+\w+|vault)://.+`, `vault:\S+/\S+#\S+`, `<path:\S+#.+>`, `arn:aws:(?:secretsmanager|ssm):\S+`,
		`@Microsoft\.KeyVault\(.*\)`, `\{\{resolve:.*\}\}`, `projects/\S+/secrets/\S+`,
	))

	// encrypted matches the output of Ansible Vault, SOPS, git-crypt and age.
	encrypted = regexp.MustCompile(`\$ANSIBLE_VAULT;\d|ENC\[AES256_GCM,|^\x00GITCRYPT\x00|^age-encryption\.org/`)

	// label is a public text before a secret.
	label      = regexp.MustCompile(`^(?:- |whsec_|skein_|base64:|(?:export )?[A-Za-z_.-]+ ?(?:= ?|: ))`)
	endComment = regexp.MustCompile(`[ \t]+(?:#|// ).*`)

	markedWords = regexp.MustCompile(wholly(between(`[\w .:/-]+`), "`.* .*`", upperName))
	embedded    = regexp.MustCompile(`\$[{(][A-Z_]{5,}[})]|\{\{ [\w.]{5,} \}\}`)
)

// isPlaceholder reports whether a whole value stands for a secret that nobody has filled in.
func isPlaceholder(value string) bool {
	value = trim(value)
	bare := Value([]byte(label.ReplaceAllString(plain(value), "")))
	for _, text := range []string{value, bare} {
		if template.MatchString(text) {
			written := readable(text) || codeWord.MatchString(text)
			if written {
				return true
			}
		}
		if expansion.MatchString(text) || reference.MatchString(text) {
			return true
		}
	}
	return false
}

// resemblesPlaceholder reports whether a value may be a placeholder, but also a password, such as $uper_secret.
func resemblesPlaceholder(value string) bool {
	if embedded.MatchString(value) {
		return true
	}
	return markedWords.MatchString(value) && readable(value)
}
