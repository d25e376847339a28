package namespace

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// Allowances describe what a process allows and others do not. Each key is a sentence, and its value lists the topics
// or mounts that [Allowances.String] puts in place of the sentence's %s. [Rules] is in openness_values.go.
type Allowances map[string][]string

// add records a sentence with its places, but only if applies is true.
func (a Allowances) add(applies bool, sentence string, places ...string) {
	if applies {
		a[sentence] = slices.Compact(slices.Sorted(slices.Values(append(a[sentence], places...))))
	}
}

// String joins the sentences.
func (a Allowances) String() string {
	const most = 5
	var all []string
	for _, sentence := range slices.Sorted(maps.Keys(a)) {
		places := a[sentence]
		text := strings.Join(places[:min(len(places), most)], ", ")
		if len(places) > most {
			text += fmt.Sprintf(" and %d more", len(places)-most)
		}
		all = append(all, strings.Replace(sentence, "%s", text, 1))
	}
	return strings.Join(all, "; ")
}

// AddEdge adds what the namespaces and the option connect of an edge allow beyond those of another edge.
func (a Allowances) AddEdge(edge, other Rules) {
	a.addTopics(edge, other, true)
	for path, connect := range edge.connect {
		// A mount allows nothing more if the other edge has the same rule there, admits everybody there, reports no
		// mounts, or lacks this mount but admits everybody at another one.
		theirs, shared := other.connect[path]
		openElsewhere := !shared && other.admitsGuests()
		if connect == theirs || theirs == "open" || len(other.connect) == 0 || openElsewhere {
			continue
		}

		a.add(connect == "open", "anybody can connect to %s without a token or a login (connect: open)", path)
		a.add(connect == "token" && shared, "any valid token can connect to %s, without the connect handler", path)
		a.add(connect == "handler" && shared, "clients can connect to %s without a token if the handler agrees", path)
	}
}

// AddRouter adds what an edge allows beyond the rules of a router.
func (a Allowances) AddRouter(edge, router Rules) {
	a.addTopics(edge, router, false)
	unasked := edge.has("connect_handler", "") && router.differs("connect_handler", "")
	if router.connectInFile != "" && edge.connect["/socket"] == "open" {
		a.add(true, "anybody can connect, although the file of the routers has connect: %s", router.connectInFile)
		return
	}
	a.add(unasked && edge.admitsGuests(), "anybody can connect, and the connect_handler of the routers is not called")
}

// AddOptions adds what the other options of a process allow beyond those of one that should be equal.
func (a Allowances) AddOptions(r, other Rules) {
	a.AddTokens(r, other)
	a.addOpen(r, other, []openOption{
		{"api_keys", "", "callers need no API key (api_keys)"},
		{"check_origin", "off", "pages of every origin can connect (check_origin: off)"},
		{"supabase_keys", "", "Supabase clients can use any API key (supabase_keys)"},
	})
}

// AddTokens adds the tokens that an edge accepts beyond those of another edge with the same keys.
func (a Allowances) AddTokens(r, other Rules) {
	a.addOpen(r, other, []openOption{
		{"token_audience", "", "tokens for any audience are valid (token_audience)"},
		{"token_issuer", "", "tokens of any issuer are valid (token_issuer)"},
		{"token_require_exp", "false", "tokens that never expire are valid (token_require_exp)"},
	})
}

// openOption has the value with which an option restricts nothing, and says what that allows.
type openOption struct{ key, open, sentence string }

func (a Allowances) addOpen(r, other Rules, options []openOption) {
	for _, o := range options {
		a.add(r.has(o.key, o.open) && other.differs(o.key, o.open), o.sentence)
	}
}

// has reports whether the process has the option key, with the given value.
func (r Rules) has(key, value string) bool {
	own, reported := r.values[key]
	return reported && own == value
}

// differs reports whether the process has the option key, with another value than the given one.
func (r Rules) differs(key, value string) bool {
	own, reported := r.values[key]
	return reported && own != value
}

func (r Rules) admitsGuests() bool {
	return slices.Contains(slices.Collect(maps.Values(r.connect)), "open")
}

// wildcard matches the parts of a pattern that stand for any text.
var wildcard = regexp.MustCompile(`\{[^{}]*\}|\*`)

// addTopics compares the rules of both processes for a sample topic of each namespace. rejectsUnlisted says that the
// other process rejects the topics that it does not list, as an edge does.
func (a Allowances) addTopics(edge, other Rules, rejectsUnlisted bool) {
	if edge.namespaces == nil || other.namespaces == nil {
		return
	}

	who := "anybody who has connected"
	if edge.admitsGuests() {
		who = "anybody"
	}

	for _, n := range slices.Concat(edge.namespaces.All(), other.namespaces.All()) {
		// A NUL stands for each wildcard, so that the sample topic does not match a more specific namespace by chance.
		topic := wildcard.ReplaceAllString(n.Topics, "\x00")
		name := fmt.Sprintf("%q", n.Topics)
		if n.Topics == "*" {
			name = "every topic without a namespace of its own"
		}

		own, theirs := edge.namespaces.Of(topic), other.namespaces.Of(topic)
		switch {
		case own == nil:
		case theirs != nil:
			a.addJoins(own, theirs, who, name)
			a.addPushes(own, theirs, name)
		case rejectsUnlisted && isOpen(own):
			a.add(true, who+" can join and read %s", name)
		default:
			a.add(rejectsUnlisted, "clients can join %s, which other edges reject", name)
		}
	}
}

func isOpen(n *Namespace) bool { return n.Join == JoinOpen && !n.Bound() }

func (a Allowances) addJoins(own, theirs *Namespace, who, name string) {
	if isOpen(own) {
		a.add(!isOpen(theirs), who+" can join and read %s", name)
		return
	}

	a.add(theirs.Bound() && !own.Bound(), "clients can join %s whatever their claims are", name)
	if own.Join != theirs.Join {
		a.add(theirs.Join == JoinHandler, "clients can join %s without asking the handler", name)
		a.add(theirs.Join == JoinToken, "clients can join %s without a token that allows it", name)
	}
}

func (a Allowances) addPushes(own, theirs *Namespace, name string) {
	relays := own.Push == PushRelay
	a.add(relays && theirs.Push != PushRelay, "clients can broadcast what they like to %s", name)
	a.add(own.Push == PushHandler && theirs.Push == PushDeny,
		"clients can push to the handler of %s", name)
	a.add(own.Push != PushDeny && own.ClientEvents == nil && theirs.ClientEvents != nil,
		"clients can push every event to %s", name)
	a.add(relays && own.Sender == "" && theirs.Sender != "", "clients can forge the sender in %s", name)
}
