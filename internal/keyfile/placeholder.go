package keyfile

import (
	"errors"
	"regexp"
)

var (
	// placeholder matches only a whole value, because a generated password can begin with any character.
	placeholder = regexp.MustCompile(`(?s)^(whsec_)?(\$+\{.*\}|\$+\(.*\)|\{\{.*\}\}|<[\pL _.-]+>|\$[A-Z]+_[A-Z0-9_]+)$`)

	// encrypted matches the marks of Ansible Vault, SOPS, git-crypt and age.
	encrypted = regexp.MustCompile(`\$ANSIBLE_VAULT;\d|ENC\[AES256_GCM,|^\x00GITCRYPT\x00|^age-encryption\.org/`)
)

// CheckSecret returns an error if a deployment has failed to fill in a password or a key. Skein and a backend that
// read the same placeholder would work together, so nobody else would notice.
func CheckSecret(value string) error {
	switch value = Trim(value); {
	case placeholder.MatchString(value):
		return errors.New("has an unexpanded placeholder instead of a secret; " +
			"Skein fills in no variable or template here, so give it the secret itself")
	case encrypted.MatchString(value):
		return errors.New("is still encrypted; decrypt it before Skein reads it")
	}
	return nil
}
