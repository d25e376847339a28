package keyfile

import (
	"fmt"
	"strings"
)

// Lines reads a file that contains one secret in each line. It skips empty lines and comments, and
// returns the [Value] of the others. A file that [Secret] accepts has the same secret here.
func Lines(path string) ([]string, error) {
	data, err := readChecked(path)
	if err != nil {
		return nil, err
	}

	switch one := Value(data); {
	case one == "":
		return nil, fmt.Errorf("%s: is empty", path)
	case !strings.Contains(one, "\n"):
		return []string{one}, nil
	}

	var secrets []string
	for i, line := range strings.Split(comment.ReplaceAllString(Text(data), ""), "\n") {
		secret := Value([]byte(line))
		if err := CheckSecret(secret); err != nil {
			return nil, fmt.Errorf("%s: line %d %w", path, i+1, err)
		}
		if secret != "" {
			secrets = append(secrets, secret)
		}
	}

	if len(secrets) == 0 {
		return nil, fmt.Errorf("%s: has only comments", path)
	}
	return secrets, nil
}
