package reload

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/namespace"
)

// version is a file, and the options that result from it.
type version struct {
	conf.File

	options conf.Config
}

var (
	// protects matches the options whose defaults accept more clients or callers.
	protects = regexp.MustCompile(`^(namespaces|connect|check_origin|api_keys|supabase_keys|handler_secret(_files?)?|token_(secrets|keys|jwks|issuer|audience|require_exp))$`)
	// protectsMount matches the same for a mount.
	protectsMount = regexp.MustCompile(`^mounts\[.*\]\.(connect|check_origin)$`)
	// endMarker is the line with which YAML ends a document, at the end of a file.
	endMarker = regexp.MustCompile(`(^|\n)\.\.\.\s*(#.*\s*)*$`)
	// braced matches a file that is one mapping in braces, as in JSON. No beginning of it is valid.
	braced = regexp.MustCompile(`^(\s|#.*\n|---)*\{`)
	claim  = regexp.MustCompile(`\{[^{}]*\}|\*`)
)

const ifComplete = `; if the file is complete, end it with a line "..."`

// complete returns an error if a valid file looks like the beginning of a longer one. Most
// beginnings of a YAML file are valid, and what they omit has a default that accepts everybody.
//
// Only the end marker and a closing brace are certain. Without them, a cut cannot be told from a removal,
// and rejecting each removal would keep a withdrawn API key valid. So the other checks only protect access.
func complete(running, next version) error {
	before, now := running.Keys(), next.Keys()
	hasEnd := endMarker.MatchString(next.Text) || braced.MatchString(next.Text)
	switch {
	case hasEnd && len(now) > 0:
		return nil
	case len(now) == 0 && len(before) > 0:
		return errors.New("has no options")
	case endMarker.MatchString(running.Text):
		return errors.New(`does not end with the line "...", as it did before`)
	}

	present := map[string]bool{}
	for _, key := range now {
		present[key] = true
	}
	end := len(before) // the keys from here on are missing
	for end > 0 && !present[before[end-1]] {
		end--
	}

	if cutInLine(running.Text, next.Text, end < len(before)) {
		return errors.New("ends in the middle of a line" + ifComplete)
	}

	unread := func(string) string { return "" }
	was, is := conf.Rules(running.options, unread), conf.Rules(next.options, unread)
	for i, key := range before {
		missing := !present[key] && was[key] != is[key] && !replaced(key, now)
		if missing && key == "namespaces" && len(effective(next.options)) == 0 {
			return errors.New("has no namespaces any more, so clients could join no topic" + ifComplete)
		}

		cutFromMount := i >= end && protectsMount.MatchString(key)
		protective := protects.MatchString(key) || cutFromMount
		if missing && protective {
			return fmt.Errorf("has no %s any more, and its default accepts more"+ifComplete, key)
		}
	}

	if topics := opened(running.options, next.options, before[end:]); topics != "" {
		return fmt.Errorf("ends before the rules of the namespace %q, so that clients could do more in its topics"+ifComplete, topics)
	}
	return nil
}

// replaced reports whether another key provides what a missing one did.
func replaced(key string, keys []string) bool {
	for _, same := range [][]string{{"token_secrets", "token_keys", "token_jwks"}, {"handler_secret", "handler_secret_file"}} {
		if slices.Contains(same, key) {
			return slices.ContainsFunc(same, func(other string) bool { return slices.Contains(keys, other) })
		}
	}
	return false
}

// cutInLine reports whether the last line of a file is not finished. Some editors never end
// that line, so this counts only if something of the running file is missing.
func cutInLine(running, next string, lostKeys bool) bool {
	last := next[strings.LastIndexByte(next, '\n')+1:]
	if last == "" {
		return false
	}
	if !strings.HasSuffix(running, "\n") {
		return lostKeys && strings.HasPrefix(running, next) && !strings.ContainsAny(running[len(next):][:1], "\r\n")
	}

	lines := strings.Split(strings.ReplaceAll(running, "\r", ""), "\n")
	last = strings.TrimSuffix(last, "\r")
	beginsWithLast := func(line string) bool { return strings.HasPrefix(line, last) }
	shortened := !slices.Contains(lines, last) && slices.ContainsFunc(lines, beginsWithLast)
	return lostKeys || shortened
}

// opened returns the pattern of a namespace whose last options are missing in next, if their defaults give
// clients more rights. lost lists the YAML keys at the end of the running file that next lacks.
func opened(running, next conf.Config, lost []string) string {
	set, err := namespace.NewSet(effective(next))
	if err != nil {
		return "" // the service reports it
	}

	for _, was := range effective(running) {
		row := fmt.Sprintf("namespaces[%q]", was.Topics)
		// A NUL stands for each wildcard, so that the sample topic does not match a more specific namespace by chance.
		is := set.Of(claim.ReplaceAllString(was.Topics, "\x00"))
		inRow := func(key string) bool { return strings.HasPrefix(key, row) }
		if is != nil && namespace.EffectsOf(is, &was).Looser && slices.ContainsFunc(lost, inRow) {
			return was.Topics
		}
	}
	return ""
}

// withNamespaces are options that embed [namespace.Settings].
type withNamespaces interface{ Effective() []namespace.Namespace }

var _ withNamespaces = namespace.Settings{}

// effective returns the namespaces of a service, if it has any.
func effective(options conf.Config) []namespace.Namespace {
	if rules, ok := options.(withNamespaces); ok {
		return rules.Effective()
	}
	return nil
}
