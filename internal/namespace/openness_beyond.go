package namespace

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// Allowances are what a process allows and others do not. Each sentence has the topics or mounts to which it applies.
type Allowances map[string][]string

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
	unasked := edge.digests["connect_handler"] == digestOf("") && router.differs("connect_handler", digestOf(""))
	if router.wantsLogin() && edge.connect["/socket"] == "open" {
		a.add(true, "anybody can connect, although the file of the routers has connect: %s", router.digests[ConnectInFile])
		return
	}
	a.add(unasked && edge.admitsGuests(), "anybody can connect, and the connect_handler of the routers is not called")
}

// AddOptions adds what the other options of a process allow beyond those of one that should be equal.
func (a Allowances) AddOptions(r, other Rules) {
	a.addTokens(r, other)
	a.addOpen(r, other, []openOption{
		{"api_keys", digestOf([]option[string]{}), "callers need no API key (api_keys)"},
		{"check_origin", digestOf([]string{"off"}), "pages of every origin can connect (check_origin: off)"},
		{"supabase_keys", digestOf([]string{}), "Supabase clients can use any API key (supabase_keys)"},
	})
}

// AddGroup adds the tokens that an edge accepts beyond those of an edge in another group. Groups with different keys
// have different clients.
func (a Allowances) AddGroup(r, other Rules) {
	same := func(key string) bool { return other.digests[key] == "" || !r.differs(key, other.digests[key]) }
	if same("token_secrets") && same("token_keys") && same("token_jwks") {
		a.addTokens(r, other)
	}
}

func (a Allowances) addTokens(r, other Rules) {
	a.addOpen(r, other, []openOption{
		{"token_audience", digestOf([]string{}), "tokens for any audience are valid (token_audience)"},
		{"token_issuer", digestOf(""), "tokens of any issuer are valid (token_issuer)"},
		{"token_require_exp", digestOf(false), "tokens that never expire are valid (token_require_exp)"},
	})
}

// openOption has the digest with which an option restricts nothing, and says what that allows.
type openOption struct{ key, open, sentence string }

func (a Allowances) addOpen(r, other Rules, options []openOption) {
	for _, o := range options {
		a.add(r.digests[o.key] == o.open && other.differs(o.key, o.open), o.sentence)
	}
}

// differs reports whether the process has the option key, with a value whose digest is not the given one.
func (r Rules) differs(key, digest string) bool {
	return r.digests[key] != "" && r.digests[key] != digest
}

func (r Rules) admitsGuests() bool {
	return slices.Contains(slices.Collect(maps.Values(r.connect)), "open")
}

// wildcard matches the parts of a pattern that stand for any text.
var wildcard = regexp.MustCompile(`\{[^{}]*\}|\*`)

// addTopics compares the rules for one topic of each namespace of both lists. complete says that the other process
// rejects the topics that it does not list.
func (a Allowances) addTopics(edge, other Rules, complete bool) {
	if edge.namespaces == nil || other.namespaces == nil || edge.digests["namespaces"] == other.digests["namespaces"] {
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
		case complete && isOpen(own):
			a.add(true, who+" can join and read %s", name)
		default:
			a.add(complete, "clients can join %s, which other edges reject", name)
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
