//go:build e2e

package compat

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/apikey"
	"github.com/skein-mesh/skein/internal/cluster/serf"
	"github.com/skein-mesh/skein/internal/rpc"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/tests/traffic"
)

// stage is the state of a fleet after one rolling restart.
type stage struct {
	programs string
	auth     string // fleet_auth
	keys     string // gossip_keys
}

// TestFleetWithoutTLSUpgradesByTheSteps closes a fleet under traffic as docs/security.md says, and rolls it back. The
// fleet that has a gossip key also replaces it.
func TestFleetWithoutTLSUpgradesByTheSteps(t *testing.T) {
	t.Parallel()
	released, today := lastRelease(t), current(t)
	key, next := serf.NewKey(), serf.NewKey()

	for name, stages := range map[string][]stage{
		"with a gossip key": {
			{released, "", key}, {today, "optional", key}, {today, "required", key},
			{today, "required", key + "," + next}, {today, "required", next + "," + key}, {today, "required", next},
			{today, "optional", next}, {released, "", next},
		},
		"without a gossip key": {
			{released, "", ""}, {today, "none", key}, {today, "optional", key}, {today, "required", key},
			{today, "optional", key}, {today, "none", key}, {released, "", ""},
		},
	} {
		t.Run(name, func(t *testing.T) { rollThrough(t, stages) })
	}
}

func rollThrough(t *testing.T, stages []stage) {
	apiKey, hash := apikey.Make()
	config := func(s stage) string {
		const text = "%s\ninsecure: true\napi_keys: [{name: app, sha256: %q, scopes: [admin]}]\ngossip_keys: [%s]\n"
		return fmt.Sprintf(text, strings.TrimPrefix(withHistory, openAPI), hash, s.keys)
	}

	f := startFleet(t, stages[0].programs, config(stages[0]))
	f.apiKey = apiKey
	tr := traffic.Start(t, "--resume", "--rate", "100", "--api-key", apiKey,
		"--edge", strings.Join(f.clients, ","), "--router", strings.Join(f.grpc, ","))
	finishBackend := startBackend(t, f)

	for i, s := range stages[1:] {
		if err := os.WriteFile(f.file, []byte(config(s)), 0o600); err != nil {
			t.Fatal(err)
		}

		onlyAuthChanges := s.programs == stages[i].programs && s.keys == stages[i].keys
		for _, p := range f.processes {
			if onlyAuthChanges && strings.HasPrefix(p.ID, "edge") {
				continue
			}
			p.With("SKEIN_FLEET_AUTH=" + s.auth).Replace(s.programs)
			p.Restart(t)
			<-time.After(time.Second) // for messages through this mix of settings
		}

		if got, want := f.refusesStrangers(t), s.auth == "required"; got != want {
			t.Errorf("stage %d, %q: strangers are refused: %t, want %t", i+1, s.auth, got, want)
		}
	}

	finishBackend()
	r := tr.Finish(t)
	traffic.MissedNothing(t, r, f.processes...)
	if r.Lost > 0 || r.Reconnects < 2*len(r.Subscribers) {
		t.Errorf("%s; %d clients have reconnected %d times", r.Summary, len(r.Subscribers), r.Reconnects)
	}
}

// refusesStrangers makes a call of an edge without any credential.
func (f *fleet) refusesStrangers(t *testing.T) bool {
	t.Helper()
	conn, err := rpc.Dial(f.grpc[0])
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	_, err = meshv1.NewHandlerLoadServiceClient(conn).GetHandlerLoad(t.Context(), &meshv1.GetHandlerLoadRequest{})
	return status.Code(err) == codes.Unauthenticated
}
