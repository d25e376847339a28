package arch

import (
	"slices"
	"strings"
	"testing"
)

// pure lists the packages that make decisions. They do no I/O, so that a whole fleet runs
// in virtual time. This rule does not apply to their tests.
var pure = []string{
	"cmd/skein/internal/sequence/",
	"internal/follow/", "internal/namespace/", "internal/occupancy/", "internal/stepwise/", "internal/turns/",
	"pkg/channel/", "pkg/grant/", "pkg/phx/", "pkg/queue/", "pkg/ring/", "pkg/wsframe/",
	"services/edge/internal/backlog/", "services/edge/internal/dialect/", "services/edge/internal/gate/",
	"services/edge/internal/hints/", "services/edge/internal/hub/", "services/edge/internal/latency/",
	"services/edge/internal/latest/", "services/edge/internal/protocol/", "services/edge/internal/rights/",
	"services/edge/internal/session/",
	"services/presence/balance/", "services/presence/balance/simulate/", "services/presence/internal/events/census/",
	"services/presence/internal/overrides/", "services/presence/internal/overview/",
	"services/router/history/", "services/router/internal/exchange/", "services/router/internal/fanout/",
	"services/router/internal/handlers/schedule/", "services/router/internal/ledger/",
	"services/router/internal/ownership/", "services/router/internal/publish/", "services/router/internal/route/",
	"services/router/internal/topiclog/",
}

func TestPurePackagesDoNoIO(t *testing.T) {
	outside := []string{"net/", "os/", "syscall/", "golang.org/x/sys/", "google.golang.org/grpc/", "github.com/gofiber/"}
	for _, p := range list(t, "./...", generators) {
		if !slices.Contains(pure, p.path()) {
			continue
		}
		for _, imported := range p.Imports {
			if hasAnyPrefix(imported+"/", outside) {
				t.Errorf("%s makes decisions, and must not import %s", p.path(), imported)
			}
		}
	}
}

// heavy lists large dependencies. Few packages import them, so that they are easy to
// replace.
var heavy = []struct {
	dependency string
	importers  []string
}{
	{"github.com/hashicorp/", []string{"internal/cluster/serf/", "internal/cluster/clustertest/"}},
	{"github.com/google/btree/", []string{"internal/ordered/"}},
	{"github.com/gofiber/", []string{"services/edge/internal/socket/"}},
	{"github.com/valyala/", []string{"services/edge/internal/socket/", "services/router/internal/handlers/pool/"}},
	{"github.com/fasthttp/", []string{"services/edge/internal/socket/", "cmd/skein/verify/", "internal/dashboard/", "examples/go-chat/say/"}},
	{"golang.org/x/sys/", []string{"internal/proc/", "internal/rawio/", "services/edge/internal/socket/", "cmd/skein/", "internal/testkit/", "tests/namespaces/"}},
	{"github.com/prometheus/", []string{".ci/generate/metrics/", "internal/telemetry/"}},
	{"go.opentelemetry.io/otel/sdk/", []string{"examples/go-chat/", "internal/telemetry/", "internal/telemetry/spantest/"}},
	{"go.opentelemetry.io/otel/exporters/", []string{"examples/go-chat/", "internal/telemetry/"}},
	{"go.opentelemetry.io/contrib/", []string{"examples/go-chat/", "internal/rpc/", "internal/telemetry/", "services/router/httpapi/"}},
	{"go.yaml.in/", []string{".ci/generate/runbook/", "cmd/skein/internal/project/", "internal/conf/"}},
	{"github.com/spf13/cobra/", []string{"cmd/skein/"}},
	{"github.com/spf13/pflag/", []string{"internal/conf/", "cmd/skein/"}},
	{"charm.land/", []string{"cmd/skein/"}},
	{"github.com/jedib0t/go-pretty/", []string{"cmd/skein/"}},
	{"github.com/HdrHistogram/", []string{"cmd/skein/"}},
	{"github.com/golang-jwt/", []string{"internal/token/"}},
	{"github.com/coreos/go-oidc/", []string{"internal/dashboard/"}},
	{"golang.org/x/oauth2/", []string{"internal/dashboard/"}},
	{"github.com/MicahParks/", []string{"internal/token/"}},
	{"github.com/klauspost/compress/", []string{"pkg/wsframe/"}},
	{"github.com/pires/go-proxyproto/", []string{"services/edge/internal/socket/"}},
	{"github.com/redis/", []string{"internal/redis/", "internal/bridge/", "services/router/history/redisstore/", "tests/redistest/"}},
	{"github.com/jackc/", []string{"cmd/skein/internal/outbox/"}},
	{module + "/cmd/skein/internal/outbox/", []string{"cmd/skein/cli/", "cmd/skein/internal/server/"}}, // services link no database driver
	{"github.com/grpc-ecosystem/", []string{"services/router/httpapi/"}},
	{"gonum.org/", []string{".ci/generate/draw/"}},
	{"k8s.io/", []string{"internal/kube/", "services/presence/kubernetes/costs/"}},
	{module + "/internal/kube/client/", []string{"cmd/skein-edge/", "cmd/skein-router/", "cmd/skein-presence/", "services/presence/kubernetes/costs/"}},
	{"github.com/envoyproxy/", []string{"services/presence/xds/"}},
	{module + "/services/presence/xds/", []string{"cmd/skein-presence/"}},
	{"google.golang.org/grpc/xds/", []string{"cmd/skein-router/"}},
}

func TestHeavyDependenciesHaveFewImporters(t *testing.T) {
	for _, p := range list(t, "./...", generators) {
		for _, imported := range p.Imports {
			for _, h := range heavy {
				if strings.HasPrefix(imported+"/", h.dependency) && !hasAnyPrefix(p.path(), h.importers) {
					t.Errorf("%s must not import %s: only %s may", p.path(), imported, h.importers)
				}
			}
		}
	}
}

// replaced packages must not be imported, not even by tests.
var replaced = map[string]struct {
	by       string
	importer string // that needs it all the same; "" for none
}{
	"log":                                 {"the *slog.Logger of the caller", "internal/cluster/serf/"},
	"github.com/fsnotify/fsnotify":        {"internal/filewatch", ""},
	"math/rand":                           {"math/rand/v2", ""},
	"github.com/stretchr/testify/assert":  {"the standard library", ""},
	"github.com/stretchr/testify/require": {"the standard library", ""},
	"github.com/golang/protobuf/proto":    {"google.golang.org/protobuf", ""},
}

func TestReplacedPackagesAreNotImported(t *testing.T) {
	for _, p := range list(t, "./...", generators) {
		for _, imported := range slices.Concat(p.Imports, p.TestImports, p.XTestImports) {
			if r, ok := replaced[imported]; ok && r.importer != p.path() {
				t.Errorf("%s must not import %s: use %s", p.path(), imported, r.by)
			}
		}
	}
}

// Every package may import pkg/channel, so it imports only the standard library.
func TestChannelImportsTheStandardLibraryOnly(t *testing.T) {
	for _, p := range list(t, "./pkg/channel") {
		for _, imported := range p.Imports {
			if host, _, _ := strings.Cut(imported, "/"); strings.Contains(host, ".") {
				t.Errorf("%s must not import %s", p.path(), imported)
			}
		}
	}
}

// unlinked returns the packages that each binary must not contain.
func unlinked() map[string][]string {
	var (
		gossip    = []string{"github.com/hashicorp/serf/", "github.com/hashicorp/memberlist/"}
		webServer = []string{"github.com/gofiber/", "github.com/fasthttp/"}
		terminal  = []string{"charm.land/", "github.com/spf13/cobra/"}
		xds       = []string{"github.com/envoyproxy/", "github.com/cncf/xds/"}
		k8s       = []string{"k8s.io/client-go/"}
		plotting  = []string{"gonum.org/"}
	)
	return map[string][]string{
		"cmd/skein-edge":     slices.Concat(gossip, terminal, xds, []string{module + "/services/router/", module + "/services/presence/"}),
		"cmd/skein-router":   slices.Concat(webServer, terminal, []string{module + "/services/edge/", module + "/services/presence/", module + "/web/"}),
		"cmd/skein":          slices.Concat(xds, k8s, plotting), // make dev should compile quickly on a new machine
		"cmd/skein-presence": slices.Concat(terminal, []string{module + "/services/edge/", module + "/services/router/"}),
	}
}

// TestBinariesLinkOnlyTheirService checks all packages that a binary contains. For
// example, an edge must not contain the gossip library.
func TestBinariesLinkOnlyTheirService(t *testing.T) {
	for binary, without := range unlinked() {
		linked := list(t, "-deps", "./"+binary)
		for _, p := range linked {
			if hasAnyPrefix(p.ImportPath+"/", without) {
				t.Errorf("%s must not link %s", binary, p.ImportPath)
			}
		}
		if len(linked) < 2 {
			t.Errorf("%s links nothing", binary)
		}
	}
}

func hasAnyPrefix(s string, prefixes []string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(s, prefix) })
}
