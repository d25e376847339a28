package doctor

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// ruled returns processes, each written as "ID[/GROUP] KEY=DIGEST...". The first letter of the id
// is that of the service. Later processes have loaded their rules later.
func ruled(lines ...string) (all []Rules) {
	for i, line := range lines {
		words := strings.Fields(line)
		r := Rules{Service: line[:1], Loaded: time.Unix(int64(i), 0), Digests: map[string]string{}}
		r.ID, r.Group, _ = strings.Cut(words[0], "/")
		for _, word := range words[1:] {
			key, digest, _ := strings.Cut(word, "=")
			r.Digests[key] = digest
			if option, _, found := strings.Cut(key, "["); found { // as a process reports a list
				r.Digests[option] += word
				r.Digests[key[:strings.LastIndex(key, "]")+1]] = "element"
			}
		}
		all = append(all, r)
	}
	return all
}

func TestCompareNamesTheMinority(t *testing.T) {
	const room, team = `namespaces["room:*"]`, `namespaces["a.[b]"]`
	for name, c := range map[string]struct {
		rules []Rules
		want  []string
	}{
		"equal": {ruled("e1 connect=a", "e2 connect=a", "r1 api_keys=b"), nil},
		"an edge has the old rule": {
			ruled("e1 "+room+".join=t", "e2 "+room+".join=t", "e3 "+room), []string{"[e3] [" + room + ".join] [e1 e2]"},
		},
		"of two, the older one differs": {ruled("e2 connect=a", "e1 connect=b"), []string{"[e2] [connect] [e1]"}},
		"each key has its own majority": {
			ruled("e1 a=x b=y", "e2 a=y b=x", "e3 a=y b=y"), []string{"[e1] [a] [e2 e3]", "[e2] [b] [e1 e3]"},
		},
		"a missing namespace is one key": {
			ruled("e1 "+room, "e2 "+room+" "+team+".join=h "+team+".handler=h", "e3 "+room+" "+team+".join=h "+team+".handler=h"),
			[]string{"[e1] [" + team + "] [e2 e3]"},
		},
		"routers lack a history of the edges": {
			ruled("e1 "+room+".history.size=1", "e2 "+room+".history.size=1", "r1 "+team), []string{"[r1] [" + room + ".history.size] [e1 e2]"},
		},
		"routers need no rule for joins":     {ruled("e1 "+room+".join=t", "e2 "+room+".join=t", "r1 "+team), nil},
		"one name in two services":           {ruled("e1 handler_calls=1", "r1 handler_calls=2", "r2 handler_calls=2", "p1 min_moves=1"), nil},
		"an option of a later version":       {ruled("e1 a=x", "e2 a=x b=y"), nil},
		"options for single processes":       {ruled("e1 capacity=1 log_level=1 max_connections=1 watch_config=1", "e2 capacity=2 log_level=2 max_connections=2 watch_config=2"), nil},
		"groups have their own clients":      {ruled("e1/web connect=a", "e2/web connect=a", "e3/admin connect=b"), nil},
		"edges of one group agree":           {ruled("e1/web connect=b", "e2/web connect=a", "e3/admin connect=b"), []string{"[e1] [connect] [e2]"}},
		"groups share the topics":            {ruled("e1/blue "+room, "e2/green "+room+".join=t"), []string{"[e1] [" + room + ".join] [e2]"}},
		"edges serve different mounts":       {ruled(`e1 mounts["/a"].connect=a`, `e2 mounts["/b"]`, "e3 mounts=none"), nil},
		"edges with the same mount agree":    {ruled(`e1 mounts["/a"]`, `e2 mounts["/a"].connect=a`, "e3 mounts=none"), []string{`[e1] [mounts["/a"].connect] [e2]`}},
		"routers lack a key":                 {ruled("r1 api_keys=none", "r2 api_keys=none", `r3 api_keys["a"].file=x`, `r4 api_keys["a"].file=x`), []string{`[r1 r2] [api_keys["a"]] [r3 r4]`}},
		"the order of a list has no meaning": {ruled("e1 "+room+" "+team, "e2 "+team+" "+room), nil},
	} {
		var got []string
		for _, d := range Compare(c.rules) {
			if len(d.Keys) > 0 {
				got = append(got, fmt.Sprint(d.IDs, d.Keys, d.Others))
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestFindingNamesProcessAndKeyWithoutValues(t *testing.T) {
	r := Responses{
		Members:   []*adminv1.Member{{Id: "p1", Role: adminv1.Role_ROLE_PRESENCE}},
		Processes: map[string]Response{}, Loads: map[string]*fleetv1.Fleet{"p1": {}},
	}
	for id, digest := range map[string]string{"e1": "aa", "e2": "aa", "e3": "aa", "e4": "aa", "e5": "bb", "admin": "cc", "older": ""} {
		node, report := &adminv1.NodeInfo{Service: "edge"}, &fleetv1.Edge{Id: id}
		if digest != "" {
			node.Configuration = &adminv1.Configuration{Rules: map[string]string{"token_keys": digest}}
		}
		if id == "admin" {
			report.Group = id
		}
		r.Processes[id], r.Loads["p1"].Edges = Response{Node: node}, append(r.Loads["p1"].Edges, report)
	}
	got := slices.DeleteFunc(Examine(r.Fleet()), func(f Finding) bool { return f.Check != "mixed-rules" })
	if len(got) != 1 || got[0].Subject != "e5" || got[0].Text != "the rules of e5 differ from those of e1, e2, e3 and 1 more: token_keys" {
		t.Errorf("%+v", got)
	}
}

func TestHiddenPathsStillDiffer(t *testing.T) {
	router := func(id, digest string) Rules {
		return Rules{
			ID: id, Service: "router",
			Fixed: map[string]string{"url": digest}, Values: map[string]string{"url": "https://app/(secret)"},
		}
	}

	for digest, want := range map[string]int{"aa": 0, "bb": 1} {
		if got := unevenValues(Fleet{Rules: []Rules{router("r1", "aa"), router("r2", digest)}}); len(got) != want {
			t.Errorf("digests aa and %s: got %v, want %d findings", digest, got, want)
		}
	}
}
