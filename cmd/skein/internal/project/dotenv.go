package project

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// assignment matches a variable in an env file. Its value has single quotes, double quotes or none.
var assignment = regexp.MustCompile(`(?m)^[ \t]*(?:export[ \t]+)?(\w+)[ \t]*=[ \t]*` +
	`(?:'([^']*)'|"((?:[^"\\]|\\[\s\S])*)"|(.*?))(?:[ \t]+#.*)?[ \t\r]*$`)

// variable is an assignment in an env file.
type variable struct {
	name, value string
	line        string // as it was written
	computed    bool   // Compose would replace a part of the value, so only Compose knows the result
}

// dotenv is an env file of Compose, without its comments.
type dotenv []variable

func parseDotenv(text string) (all dotenv) {
	for _, match := range assignment.FindAllStringSubmatch(strings.TrimPrefix(text, "\ufeff"), -1) {
		all = append(all, variable{
			name: match[1], value: cmp.Or(match[2], match[3], match[4]), line: strings.TrimSpace(match[0]),
			computed: strings.Contains(match[3], `\`) || strings.Contains(match[3]+match[4], "$"),
		})
	}
	return all
}

// get returns the last assignment of a name, which is the one that counts.
func (d dotenv) get(name string) variable {
	for _, v := range slices.Backward(d) {
		if v.name == name {
			return v
		}
	}
	return variable{}
}
