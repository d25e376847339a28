package arch

import (
	"slices"
	"strings"
	"testing"
)

// prohibition forbids imports that the layers would allow, except in tests. A folder includes all that is below it.
type prohibition struct {
	reason           string
	from, to, except []string
}

const (
	edgeParts   = "services/edge/internal"
	routerParts = "services/router/internal"
)

// in returns folders with a common parent.
func in(parent string, names ...string) (folders []string) {
	for _, name := range names {
		folders = append(folders, parent+"/"+name)
	}
	return folders
}

var prohibitions = []prohibition{
	{
		reason: "a backend that imports the client must not get the dependencies of the servers",
		from:   []string{"client"},
		to:     []string{"internal"},
		except: in("internal", "failure", "subscription", "resolve", "wait"),
	},
	{
		reason: "a message passes from a transport to a session and on to the mesh, so the later parts know no earlier one",
		from:   in(edgeParts, "hub", "uplink", "report"),
		to:     in(edgeParts, "session", "protocol", "transport", "socket", "longpoll", "sse"),
	},
	{
		reason: "a session behaves the same over every transport, and reaches routers only through interfaces",
		from:   in(edgeParts, "session", "protocol", "rights", "gate", "dialect"),
		to:     append(in(edgeParts, "socket", "longpoll", "sse", "uplink", "callout"), "proto"),
	},
	{
		reason: "a transport only carries frames, so that every client gets the same rules",
		from:   in(edgeParts, "transport", "socket", "longpoll", "sse"),
		to:     in(edgeParts, "session", "protocol", "hub", "uplink", "callout"),
	},
	{
		reason: "the exchange and its parts run in a simulation, which replaces the streams and the store",
		from:   in(routerParts, "exchange", "route", "topiclog", "fanout", "ownership", "publish"),
		to: append(in("internal", "rpc", "pump", "redis", "bridge", "cluster", "telemetry"),
			"services/router/history/redisstore", routerParts+"/sites"),
	},
	{
		reason: "the simulator runs the real planner, so the planner knows nothing else of its service",
		from:   []string{"services/presence/balance"},
		to:     []string{"services"},
		except: []string{"services/presence/balance"},
	},
}

func TestNoImportIsProhibited(t *testing.T) {
	for _, p := range list(t, "./...", generators) {
		for _, imported := range ownFolders(p.Imports) {
			for _, rule := range prohibitions {
				if isBelow(p.path(), rule.from...) && isBelow(imported, rule.to...) && !isBelow(imported, rule.except...) {
					t.Errorf("%s must not import %s: %s", p.path(), imported, rule.reason)
				}
			}
		}
	}
}

// The helpers of tests start programs and import package testing.
func TestOnlyTestsImportTheirHelpers(t *testing.T) {
	isHelper := func(folder string) bool {
		named := strings.HasSuffix(folder, "test/") && !strings.HasSuffix(folder, "/latest/")
		return named || isBelow(folder, helpers...)
	}
	for _, p := range list(t, "./...", generators) {
		imports := ownFolders(p.Imports)
		if i := slices.IndexFunc(imports, isHelper); i >= 0 && !isHelper(p.path()) {
			t.Errorf("%s must not import %s, which is for tests", p.path(), imports[i])
		}
	}
}

// helpers are for tests, like all packages whose name ends with "test".
var helpers = []string{"tests", "internal/testkit"}
