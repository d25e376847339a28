package namespace

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Rules are the options of a process that decide about access.
type Rules struct {
	values        map[string]string // as conf.Public returns them
	connectInFile string            // see [ReadRules]
	namespaces    *Set              // nil if the process has reported none
	connect       map[string]string // by the path of the mount
}

// ReadRules reads the values that a process reports. connectInFile is token or handler if the file of a router has that
// value for connect. Only edges use the option, so it shows what they should have.
func ReadRules(values map[string]string, connectInFile string) Rules {
	r := Rules{values: values, connectInFile: connectInFile, connect: map[string]string{}}
	if _, reported := values["namespaces"]; reported {
		var all []Namespace
		for _, topics := range r.elements("namespaces") {
			all = append(all, r.namespace(topics))
		}
		r.namespaces, _ = NewSet(all) // The process runs with this list, so it is valid.
	}

	if common := values["connect"]; common != "" {
		for _, path := range append(r.elements("mounts"), "/socket") {
			r.connect[path] = cmp.Or(values[key("mounts", path)+".connect"], common)
		}
	}
	return r
}

// BuiltIn reports whether the namespaces have the topics of the built-in ones, and restrict nothing.
func (r Rules) BuiltIn() bool {
	var builtIn []string
	for _, n := range Default() {
		builtIn = append(builtIn, n.Topics)
	}

	slices.Sort(builtIn)
	return slices.Equal(r.elements("namespaces"), builtIn) && !r.Restricts()
}

// Restricts reports whether the namespaces are known to keep clients out, or the file keeps guests out.
func (r Rules) Restricts() bool {
	if r.connectInFile != "" {
		return true
	}
	return r.namespaces != nil && slices.ContainsFunc(r.namespaces.All(), restricts)
}

// namespace returns the rules for access of a namespace.
func (r Rules) namespace(topics string) Namespace {
	prefix := key("namespaces", topics) + "."
	n := Namespace{
		Topics: topics, Sender: r.values[prefix+"sender"],
		Join: cmp.Or(Join(r.values[prefix+"join"]), JoinOpen),
		Push: cmp.Or(Push(r.values[prefix+"push"]), PushRelay),
	}
	if n.Push == PushRelayOthers { // it allows the same
		n.Push = PushRelay
	}
	if events, given := r.values[prefix+"client_events"]; given {
		n.ClientEvents = strings.Split(events, ",")
	}
	return n
}

func key(list, element string) string { return list + "[" + strconv.Quote(element) + "]" }

// elements returns the names of the elements of a list, in order.
func (r Rules) elements(list string) (names []string) {
	for _, text := range slices.Sorted(maps.Keys(r.values)) {
		name, err := strconv.Unquote(strings.TrimSuffix(strings.TrimPrefix(text, list+"["), "]"))
		if err == nil {
			names = append(names, name)
		}
	}
	return names
}
