package cli

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/doctor"
	"github.com/skein-mesh/skein/services/edge"
	"github.com/skein-mesh/skein/services/router"
)

// fleetWith returns a fleet of processes, each written as "ID FLAGS". Ids of edges begin with e. They may omit
// namespaces and connect, as an edge of 0.14.0 can.
func fleetWith(t *testing.T, processes ...string) (f doctor.Fleet) {
	t.Helper()
	for _, line := range processes {
		args := strings.Split(line, " --")
		rules := doctor.Rules{ID: args[0], Service: "router"}
		var flags []string
		for _, arg := range args[1:] {
			flags = append(flags, "--"+arg)
		}
		var cfg conf.Config = new(router.Default())
		asEdge := edge.Default()
		if strings.HasPrefix(line, "e") {
			cfg, rules.Service, flags = &asEdge, "edge", append(flags, "--token-secrets=secret.key")
		} else {
			flags = append(flags, "--fleet-auth=none", "--handler-calls=8")
		}
		source := conf.Source{Args: flags, Getenv: func(string) string { return "" }, Draft: true}
		if err := conf.Load(cfg, source); err != nil {
			t.Fatal(err)
		}
		rules.Group, rules.Digests = asEdge.Group, conf.Rules(cfg, func(string) string { return "" })
		rules.Fixed, rules.Values = conf.Fixed(cfg), conf.Public(cfg)
		f.Rules = append(f.Rules, rules)
	}
	return f
}

// verdicts returns the findings about differences as text, each with "note" or "finding" before it.
func verdicts(f doctor.Fleet) string {
	var all []string
	for _, found := range doctor.Examine(f) {
		if slices.Contains([]doctor.Check{"no-router", "no-edge", "no-planner"}, found.Check) {
			continue
		}
		kind := map[bool]string{true: "note", false: "finding"}[isNote(found)]
		all = append(all, kind+" "+string(found.Check)+": "+found.Text+". "+found.Meaning+" "+found.Do)
	}
	return strings.Join(all, "\n")
}

func checkVerdicts(t *testing.T, name string, f doctor.Fleet, want []string) {
	t.Helper()
	got := verdicts(f)
	missing := slices.ContainsFunc(want, func(part string) bool { return !strings.Contains(got, part) })
	if missing || strings.Contains(got, "\n") || len(want) == 0 && got != "" {
		t.Errorf("%s: got\n%s\nwant at most one line, with %q", name, got, want)
	}
}

func TestDoctorNamesPresenceWithoutTheAPIKeysOfTheRouters(t *testing.T) {
	const keys = " --api-keys=[{name: a, file: a.key, scopes: [publish]}]"
	for _, c := range []struct {
		router, presence string
		want             int
	}{{keys, "", 1}, {keys, keys, 0}, {"", "", 0}} {
		f := fleetWith(t, "r1"+c.router, "p1"+c.presence)
		f.Rules[1].Service = "presence"
		if got := verdicts(f); strings.Count(got, "need none") != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestDoctorSaysWhatTheWeakestProcessAllows(t *testing.T) {
	list := func(rules string) string { return ` --namespaces=[{topics: ` + rules + `}]` }
	private, handler := list(`"user:{sub}", push: deny`), `, push: handler, handler: "http://app/skein"`
	const open, byToken = ", join: open, push: relay", ", join: token, push: relay"
	const login, finding, note = " --connect=handler --connect-handler=app:1", "finding mixed-rules", "note weaker-rules"
	for name, c := range map[string]struct{ fleet, want []string }{
		"equal":                     {[]string{"r1" + private, "e1" + private, "e2" + private}, nil},
		"no rules anywhere":         {[]string{"r1", "e1", "e2"}, nil},
		"only the edges have rules": {[]string{"r1", "e1" + private, "e2" + private}, nil},
		"routers list fewer topics": {[]string{"r1" + list("a"+open), "e1"}, nil},
		"groups have other origins": {[]string{"e1 --group=a --check-origin=off", "e2 --group=b"}, nil},
		"0.14.0 without a list": {
			[]string{"r1" + private, "e1", "e2"},
			[]string{finding, `at e1, e2, anybody can join and read "user:{sub}"; clients can broadcast what they like`},
		},
		"an open list on purpose": {
			[]string{"r1" + private, "e1" + list(`"*"`+open)}, []string{note, `at e1, anybody can join and read "user:{sub}"`},
		},
		"the majority is open": {
			[]string{"e1", "e2", "e3" + private},
			[]string{finding, "the rules of e3 differ", `At e1, e2, anybody can join and read "presence:*", "user:{sub}"`},
		},
		"an exception": {
			[]string{"e1" + list(`"a:*"`+byToken), "e2" + list(`"a:*"`+byToken+`}, {topics: "a:b"`+open)},
			[]string{finding, `At e2, anybody can join and read "a:b".`},
		},
		"behind a login": {
			[]string{"e1 --connect=token" + private, "e2 --connect=token" + list(`"user:*", join: open, push: deny`)},
			[]string{finding, `At e2, anybody who has connected can join and read "user:*"`},
		},
		"no claim": {
			[]string{"r1" + list(`"u:{sub}"`+byToken), "e1" + list(`"u:*"`+byToken)},
			[]string{note, "whatever their claims are"},
		},
		"a token instead of the handler": {
			[]string{"r1" + list("a, join: handler"+handler), "e1" + list("a, join: token"+handler)},
			[]string{note, `at e1, clients can join "a" without asking the handler`},
		},
		"events and senders": {
			[]string{"e1" + list("a, join: open, push: relay_others"), "e2" + list("a, client_events: [b], sender: from"+open)},
			[]string{finding, `At e1, clients can forge the sender in "a"; clients can push every event to "a"`},
		},
		"connect": {
			[]string{"e1 --connect=token", "e2 --connect=token", "e3"},
			[]string{finding, "At e3, anybody can connect to /socket without a token"},
		},
		"connect of a mount": {
			[]string{"e1 --mounts=[{path: /admin, connect: token}]", "e2 --mounts=[{path: /admin}]"},
			[]string{finding, "At e2, anybody can connect to /admin without"},
		},
		"an open mount that others lack": {
			[]string{"e1 --connect=token", "e2 --connect=token --mounts=[{path: /public, connect: open}]"},
			[]string{note, "at e2, anybody can connect to /public"},
		},
		"connect of a group": {
			[]string{"e1 --group=blue --connect=token", "e2 --group=green"}, []string{note, "at e2, anybody can connect"},
		},
		"a token instead of the connect handler": {
			[]string{"e1" + login, "e2 --connect=token --connect-handler=app:1"},
			[]string{finding, "At e2, any valid token can connect", "At e1, clients can connect to /socket without a"},
		},
		"only routers know the connect handler": {
			[]string{"r1 --connect-handler=app:1", "e1"}, []string{note, "the connect_handler of the routers is not called"},
		},
		"other options of edges": {
			[]string{
				"e1 --check-origin=off", "e2 --token-issuer=a --token-audience=b --token-require-exp --supabase-keys=c",
			},
			[]string{finding, "At e1, ", "every origin", "any issuer", "any audience", "never expire", "any API key"},
		},
		"a group forgets the audience": {
			[]string{"e1 --group=a", "e2 --group=b --token-audience=app"}, []string{note, "at e1, tokens for any audience"},
		},
		"a group with other keys": {
			[]string{"e1 --group=a", "e2 --group=b --token-audience=app --token-jwks=https://login.example/keys"}, nil,
		},
		"API keys": {
			[]string{"r1", "r2 --api-keys=[{name: a, file: a.key, scopes: [publish]}]"},
			[]string{finding, "At r1, callers need no API key"},
		},
	} {
		checkVerdicts(t, name, fleetWith(t, c.fleet...), c.want)
	}

	withFile := func(processes ...string) doctor.Fleet {
		f := fleetWith(t, processes...)
		f.Rules[0].ConnectInFile = "token"
		return f
	}
	checkVerdicts(t, "connect of a shared file", withFile("r1", "r2", "e1 --connect=token"), nil)
	checkVerdicts(t, "no edge has that file", withFile("r1", "e1", "e2"),
		[]string{finding, "at e1, e2, anybody can connect, although the file of the routers has connect: token"})
	checkVerdicts(t, "an edge has its own", withFile("r1", "e1"+private), []string{note, "the file of the routers"})
}

func TestDoctorComparesValues(t *testing.T) {
	const jwks = " --token-audience=app --token-jwks=https://login.example/keys?t="
	for name, c := range map[string]struct{ fleet, want []string }{
		"a rule": {
			[]string{"e1 --max-joins=7", "e2 --max-joins=9", "e3 --max-joins=9"},
			[]string{"max_joins: 7 instead of 9"},
		},
		"an option that needs a restart": {
			[]string{"e1 --drain-wait=7s", "e2 --drain-wait=9s", "e3 --drain-wait=9s"},
			[]string{"note uneven-options: processes differ in drain_wait: 9s on e2, e3; 7s on e1"},
		},
		"that of another group": {[]string{"e1 --drain-wait=7s --group=a", "e2 --drain-wait=9s --group=b"}, nil},
		"addresses":             {[]string{"e1 --listen=:1 --routers=127.0.0.1:1", "e2 --listen=:2"}, nil},
		"a secret":              {[]string{"e1" + jwks + "1", "e2" + jwks + "2"}, []string{"token_jwks. What a"}},
	} {
		checkVerdicts(t, name, fleetWith(t, c.fleet...), c.want)
	}
}

// Release 0.15.0 reports only digests.
func TestProcessesWithoutValuesCauseNoFinding(t *testing.T) {
	const rules = ` --namespaces=[{topics: "user:{sub}", join: token, push: deny}]`
	const keys = " --api-keys=[{name: a, file: a.key, scopes: [publish]}]"
	const strict = rules + " --connect=token --token-issuer=a --token-require-exp --supabase-keys=c"

	for old := range 1 << 5 {
		f := fleetWith(t, "r1"+rules+keys, "r2"+rules+keys, "p1"+keys, "e1"+strict, "e2"+strict)
		f.Rules[2].Service, f.Rules[2].Digests["namespaces"] = "presence", ""
		for i := range f.Rules {
			if old&(1<<i) != 0 {
				f.Rules[i].Values = nil
			}
		}
		checkVerdicts(t, fmt.Sprintf("old processes %05b", old), f, nil)
	}
}

func TestDoctorNamesOptionsInWhichEdgesAndRoutersDiffer(t *testing.T) {
	const room, history = ` --namespaces=[{topics: a, join: open, push: handler, handler: "app:1"`, ", history: {size: 1}"
	for key, flags := range map[string][2]string{
		"tenant_claim":                  {"", " --tenant-claim=org"},
		"events_handler":                {"", " --events-handler=app:1"},
		`namespaces["a"].timeout`:       {room + "}]", room + ", timeout: 9s}]"},
		`namespaces["a"].latest_events`: {room + "}]", room + ", latest_events: [b]}]"},
		`namespaces["a"].skip_history`:  {room + history + "}]", room + history + ", skip_history: [b]}]"},
	} {
		want := []string{"note uneven-options: edges and routers differ in " + key}
		checkVerdicts(t, key+" at routers", fleetWith(t, "e1"+flags[0], "r1"+flags[1]), want)
		checkVerdicts(t, key+" at edges", fleetWith(t, "e1"+flags[1], "r1"+flags[0]), want)
		checkVerdicts(t, key+" at both", fleetWith(t, "e1"+flags[1], "r1"+flags[1]), nil)
	}
}

func TestOnlyPresenceWithoutASiteIsANote(t *testing.T) {
	f := doctor.Fleet{
		Presence: []doctor.Member{{ID: "p1"}}, Options: map[string]map[string]string{"site": {"r1": "eu", "p1": ""}},
	}
	checkVerdicts(t, "site", f, []string{`note uneven-options: processes differ in site: "" on p1; "eu" on r1`})
}

// Any visitor can send a token that names another copy, so it must not fail a script that waits for doctor.
func TestASecondServerIsANoteThatDoctorDoesNotCallHealthy(t *testing.T) {
	second := doctor.Finding{Check: "second-server"}
	got := fmt.Sprint(diagnosis{Notes: []doctor.Finding{second}, single: true}.text()...)
	if !isNote(second) || strings.Contains(got, "Nothing is wrong") || !strings.Contains(got, "another copy") {
		t.Errorf("is a note: %t; doctor says %s", isNote(second), got)
	}
}
