package conf

import (
	_ "embed" // for fleetKeys
	"slices"
	"strings"
)

// fleetKeys contains the YAML keys of all services, one per line. One file can configure
// a whole fleet: each service ignores the keys of other services, but reports a key that
// no service has. Services do not import each other, so make gen writes the list.
//
//go:embed keys.txt
var fleetKeys string

// Keys returns the YAML keys of cfg.
func Keys(cfg Config) []string {
	var keys []string
	for _, o := range options(cfg) {
		keys = append(keys, o.key)
	}
	return keys
}

// Reloadable reports whether the option of cfg with this YAML key can change while the program
// runs. For a table whose elements are fixed, it returns their reloadable keys instead.
func Reloadable(cfg Config, key string) (whole bool, keys []string) {
	o := named(options(cfg), strings.ReplaceAll(key, "_", "-"))
	if o == nil || o.reload != reloadRows {
		return o != nil && o.reload == reloadAll, nil
	}
	for _, c := range columns(blank(o.field.Type())) {
		if c.reload == reloadAll {
			keys = append(keys, c.key)
		}
	}
	return false, keys
}

// otherOptions returns the names of the options that only other services have.
func otherOptions(opts []*option) []string {
	all := strings.Fields(strings.ReplaceAll(fleetKeys, "_", "-"))
	return slices.DeleteFunc(all, func(name string) bool { return named(opts, name) != nil })
}

// ignoredOptions returns a warning for each option of other services that is in the file or
// in the environment, if no other service reads them.
func (s Source) ignoredOptions(opts []*option, inFile []string) []Warning {
	var warnings []Warning
	for _, name := range otherOptions(opts) {
		if _, value := s.lookup(name); s.Alone && (value != "" || slices.Contains(inFile, name)) {
			warnings = append(warnings, Warning{
				Option: snake(name), Text: "is ignored by " + s.Name, Fix: "Run the services as separate processes to use it.", Minor: true,
			})
		}
	}
	return warnings
}
