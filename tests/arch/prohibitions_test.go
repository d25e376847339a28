package arch

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// prohibition forbids imports between packages of this module, except in their tests. A pattern matches a folder with
// all that is below it.
type prohibition struct {
	reason           string
	from, to, except string
	example          [2]string // an import that it must reject
}

const anything = `.*`

var prohibitions = []prohibition{
	{
		reason: "services deploy independently, and share only protos and the packages of pkg and internal",
		from:   `services/(\w+)`, to: `services`, except: `services/$1`,
		example: [2]string{"services/edge/hub", "services/router/exchange"},
	},
	{
		reason: "shared code would link one service into the programs of all others",
		from:   `pkg|internal|proto|web|dashboard`, to: `services`,
		example: [2]string{"internal/reload", "services/edge"},
	},
	{
		reason: "programs assemble libraries, and the Go client is for applications",
		from:   `pkg|internal|proto|web|dashboard|services`, to: `cmd|client|examples`,
		example: [2]string{"services/router", "cmd/skein/cli"},
	},
	{
		reason: "the helpers of tests start programs and import package testing",
		from:   `pkg|internal|client|cmd|dashboard|services`, to: `tests|internal/\w+test`,
		example: [2]string{"pkg/redis", "tests/redistest"},
	},
	{
		reason: "a backend that imports the client must not get the dependencies of the servers",
		from:   `client`, to: anything, except: `client|proto/gen|internal/(?:failure|subscription|resolve|wait)`,
		example: [2]string{"client", "pkg/rpc"},
	},
	{
		reason: "users copy the examples into modules of their own",
		from:   `examples`, to: anything, except: `examples|client|proto/gen`,
		example: [2]string{"examples/go-chat", "internal/wait"},
	},
	{
		reason:  "a message passes from a transport to a session and on to the mesh, so the later parts know no earlier one",
		from:    `services/edge/(?:internal/)?(?:hub|uplink|report)`,
		to:      `services/edge/(?:session|socket|longpoll|transport|handshake|internal/(?:protocol|sse|duplex))`,
		example: [2]string{"services/edge/hub", "services/edge/session"},
	},
	{
		reason:  "a session behaves the same over every transport, and reaches routers only through interfaces",
		from:    `services/edge/(?:session|internal/(?:protocol|rights|gate|dialect))`,
		to:      `services/edge/(?:internal/)?(?:socket|longpoll|sse|duplex|uplink|callout)|proto`,
		example: [2]string{"services/edge/session", "services/edge/socket"},
	},
	{
		reason:  "a transport only carries frames, so that every client gets the same rules",
		from:    `services/edge/(?:socket|longpoll|transport|handshake|internal/(?:sse|duplex))`,
		to:      `services/edge/(?:internal/)?(?:session|protocol|hub|uplink|callout)`,
		example: [2]string{"services/edge/socket", "services/edge/hub"},
	},
	{
		reason:  "the exchange and its parts run in a simulation, which replaces the streams and the store",
		from:    `services/router/(?:exchange|internal/(?:route|topiclog|fanout|ownership|publish|traffic))`,
		to:      `pkg/(?:rpc|pump|redis|bridge|cluster|telemetry)|services/router/(?:history/redisstore|internal/sites)`,
		example: [2]string{"services/router/internal/topiclog", "services/router/history/redisstore"},
	},
	{
		reason: "the simulator runs the real planner, so the planner knows nothing else of its service",
		from:   `services/presence/balance`, to: `services`, except: `services/presence/(?:balance|load)`,
		example: [2]string{"services/presence/balance", "services/presence/store"},
	},
}

func below(pattern string) *regexp.Regexp { return regexp.MustCompile(`^(?:` + pattern + `)/.*`) }

// forbidden returns those of the imported folders that a folder must not import. All end with a slash.
func (p prohibition) forbidden(folder string, imported ...string) []string {
	from := below(p.from)
	if !from.MatchString(folder) {
		return nil
	}
	to, except := below(p.to), below(from.ReplaceAllString(folder, p.except))
	return slices.DeleteFunc(slices.Clone(imported), func(f string) bool {
		return !to.MatchString(f) || except.MatchString(f)
	})
}

func TestNoImportIsProhibited(t *testing.T) {
	for _, p := range list(t, "./...", generators) {
		var own []string
		for _, imported := range p.Imports {
			if folder, ok := strings.CutPrefix(imported, module+"/"); ok {
				own = append(own, folder+"/")
			}
		}
		for _, rule := range prohibitions {
			if bad := rule.forbidden(p.path(), own...); len(bad) > 0 {
				t.Errorf("%s must not import %s: %s", p.path(), bad, rule.reason)
			}
		}
	}
}

// The examples name real packages, so that a move cannot leave a rule without effect.
func TestEachProhibitionRejectsItsExample(t *testing.T) {
	for _, rule := range prohibitions {
		from, to := rule.example[0], rule.example[1]
		list(t, "-find", "./"+from, "./"+to)
		if len(rule.forbidden(from+"/", to+"/")) == 0 {
			t.Errorf("%s may import %s, although %s", from, to, rule.reason)
		}
	}
}
