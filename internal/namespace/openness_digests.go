package namespace

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/skein-mesh/skein/internal/conf"
)

// ConnectInFile is an entry among the digests of a router that is no digest: it has connect: token or handler from
// its file. Only edges use that option, so it shows what they should have.
const ConnectInFile = "connect in the file"

// Rules are the options of a process, as far as their digests reveal them. A process reports no values,
// because some are secret. But an option with a few possible values has only a few possible digests, and
// these are the same in all releases.
type Rules struct {
	digests    map[string]string // as [conf.Rules] returns them
	namespaces *Set              // nil if the process has reported none
	connect    map[string]string // by the path of the mount
}

// ReadRules decodes the digests of a process.
func ReadRules(digests map[string]string) Rules {
	r := Rules{digests: digests, connect: map[string]string{}}
	if digests["namespaces"] != "" {
		var all []Namespace
		for _, topics := range r.elements("namespaces") {
			all = append(all, r.namespace(topics))
		}
		r.namespaces, _ = NewSet(all) // The process runs with this list, so it is valid.
	}

	if common := decode(digests["connect"], "", "open", "token", "handler"); common != "" {
		for _, path := range append(r.elements("mounts"), "/socket") {
			r.connect[path] = decode(digests[key("mounts", path)+".connect"], common, "open", "token", "handler")
		}
	}
	return r
}

// BuiltIn reports whether the namespaces are equal to the built-in ones.
func (r Rules) BuiltIn() bool {
	return r.digests["namespaces"] == conf.Rules(new(DefaultSettings()), nil)["namespaces"]
}

// Restricts reports whether the namespaces are known to keep clients out, or the file keeps guests out.
func (r Rules) Restricts() bool {
	if r.wantsLogin() {
		return true
	}
	return r.namespaces != nil && slices.ContainsFunc(r.namespaces.All(), restricts)
}

func (r Rules) wantsLogin() bool { return r.digests[ConnectInFile] != "" }

// NeedsAPIKey reports whether the process has API keys.
func (r Rules) NeedsAPIKey() bool { return r.differs("api_keys", digestOf([]option[string]{})) }

// namespace returns the rules for access of a namespace. Of client_events and sender, only their existence is known.
func (r Rules) namespace(topics string) Namespace {
	digest := func(field string) string { return r.digests[key("namespaces", topics)+"."+field] }
	n := Namespace{
		Topics: topics, Sender: digest("sender"),
		Join: decode(digest("join"), JoinOpen, JoinToken, JoinHandler),
		Push: decode(digest("push"), PushRelay, PushDeny, PushHandler),
	}
	if digest("client_events") != "" {
		n.ClientEvents = []string{}
	}
	return n
}

func key(list, element string) string { return list + "[" + strconv.Quote(element) + "]" }

// elements returns the names of the elements of a list, in order.
func (r Rules) elements(list string) (names []string) {
	for _, text := range slices.Sorted(maps.Keys(r.digests)) {
		name, err := strconv.Unquote(strings.TrimSuffix(strings.TrimPrefix(text, list+"["), "]"))
		if err == nil {
			names = append(names, name)
		}
	}
	return names
}

// decode returns the value that has a digest.
func decode[T ~string](digest string, otherwise T, values ...T) T {
	for _, value := range values {
		if digestOf(string(value)) == digest {
			return value
		}
	}
	return otherwise
}

// option is a configuration with one option.
type option[T any] struct {
	Value T `conf:"value" reload:"true"`
}

// Validate implements [conf.Config].
func (*option[T]) Validate() error { return nil }

func digestOf[T any](value T) string { return conf.Rules(&option[T]{value}, nil)["value"] }
