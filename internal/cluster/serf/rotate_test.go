package serf_test

import (
	"bytes"
	"context"
	"encoding/base64"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/cluster/clustertest"
	"github.com/skein-mesh/skein/internal/cluster/serf"
	"github.com/skein-mesh/skein/internal/steps"
	"github.com/skein-mesh/skein/internal/testkit"
)

// ring is a fleet whose members have their gossip keys in files.
type ring struct {
	*fleet
	files map[string]string // by id
	nodes []*node
}

func newRing(f *fleet, ids ...string) *ring {
	f.t.Helper()
	r := &ring{fleet: f, files: map[string]string{}}
	for _, id := range ids {
		r.nodes = append(r.nodes, r.startWithKeys(clustertest.Router(id), 1))
		f.seeds(r.nodes[0])
	}
	for _, n := range r.nodes {
		f.sees(n, f.within, ids...)
	}
	return r
}

// startWithKeys starts a member whose file has n keys, beginning with key1.
func (r *ring) startWithKeys(self cluster.Member, n byte) *node {
	r.t.Helper()
	keys := []string{key1}
	for i := range n - 1 {
		keys = append(keys, base64.StdEncoding.EncodeToString(bytes.Repeat([]byte{i}, 32)))
	}
	r.files[self.ID] = filepath.Join(r.t.TempDir(), "gossip.key")
	if err := os.WriteFile(r.files[self.ID], []byte(serf.FormatKeys(keys...)), 0o600); err != nil {
		r.t.Fatal(err)
	}
	return r.start(self, r.keyed(self.ID))
}

func (r *ring) keyed(id string) func(*serf.Config) {
	return func(c *serf.Config) { c.GossipKeyFile = r.files[id] }
}

// keys returns the ids of the keys of all members, as n reports them.
func (r *ring) keys(n *node) map[string][]string {
	r.t.Helper()
	members, err := n.Keys(r.t.Context())
	if err != nil {
		r.t.Fatal(err)
	}
	keys := map[string][]string{}
	for _, m := range members {
		keys[m.Member] = m.Keys
	}
	return keys
}

func (r *ring) rotate(n *node) serf.Rotation {
	r.t.Helper()
	rotation, err := n.RotateKeys(r.t.Context())
	if err != nil {
		r.t.Fatal(err)
	}
	return rotation
}

// A rotation does not affect the members: they stay, and no change is signalled.
func TestKeysRotateWithoutASplit(t *testing.T) {
	for name, o := range map[string]clustertest.Options{
		"good network":                {Delay: time.Millisecond},
		"a fifth of the packets lost": {Delay: 2 * time.Millisecond, Loss: 0.2, Seed: 3},
		"a slow network":              {Delay: 30 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Bubble(t, func(t *testing.T) {
				r := newRing(newFleet(t, o), "a", "b", "c", "d", "e")
				time.Sleep(10 * time.Second) // virtual time: all members know each other
				stop := r.watch()
				for _, n := range r.nodes {
					rotation := r.rotate(n)
					if rotation.Stopped != "" || len(rotation.Members) != 5 {
						t.Fatalf("stopped at %q: %v", rotation.Stopped, rotation.Members)
					}
					for id, keys := range r.keys(r.nodes[0]) {
						if !slices.Equal(keys, []string{rotation.Key}) {
							t.Errorf("%s has %v, want %s alone", id, keys, rotation.Key)
						}
					}
					time.Sleep(10 * time.Second) // virtual time: full states are exchanged with the new key
				}
				stop()
				stopAll(r.nodes)
			})
		})
	}
}

// The members stay in the fleet without packets, because gossip also probes them over TCP.
func TestRotationContinuesAfterLostPackets(t *testing.T) {
	clustertest.Bubble(t, func(t *testing.T) {
		r := newRing(newFleet(t, clustertest.Options{Delay: time.Millisecond}), "a", "b", "c")
		r.network.SetLoss(1)
		time.AfterFunc(3*time.Second, func() { r.network.SetLoss(0) })
		if rotation := r.rotate(r.nodes[0]); rotation.Stopped != "" || len(rotation.Members) != 3 {
			t.Errorf("stopped at %q: %v", rotation.Stopped, rotation.Members)
		}
		stopAll(r.nodes)
	})
}

// The result must be complete within the default timeout of skein keys list.
func TestKeysNameMembersThatDoNotRespond(t *testing.T) {
	clustertest.Bubble(t, func(t *testing.T) {
		r := newRing(newFleet(t, clustertest.Options{Delay: time.Millisecond}), "a", "b", "c")
		r.network.SetLoss(1)
		ctx, cancel := context.WithTimeout(t.Context(), 4500*time.Millisecond)
		defer cancel()
		members, err := r.nodes[0].Keys(ctx)
		if err != nil || len(members) != 3 || members[2].Problem != "the member does not respond" {
			t.Errorf("%v, %v", members, err)
		}
		r.network.SetLoss(0)
		stopAll(r.nodes)
	})
}

// watch fails the test if a member is missing anywhere until stop is called.
func (r *ring) watch() (stop func()) {
	done, ids := make(chan struct{}), clustertest.IDs(r.nodes[0].Members())
	var watching sync.WaitGroup
	watching.Go(func() {
		tick := time.NewTicker(50 * time.Millisecond)
		defer tick.Stop()
		for {
			select {
			case <-done:
				return
			case <-tick.C:
			}
			for _, n := range r.nodes {
				if got := clustertest.IDs(n.Members()); !slices.Equal(got, ids) {
					r.t.Errorf("%s sees %v, want %v", n.Self().ID, got, ids)
					return
				}
			}
		}
	})
	return func() { close(done); watching.Wait() }
}

// The file has the key that is in use: a member that restarts finds its fleet.
func TestRestartAfterARotation(t *testing.T) {
	clustertest.Bubble(t, func(t *testing.T) {
		r := newRing(newFleet(t, clustertest.Options{}), "a", "b", "c")
		r.rotate(r.nodes[0])
		for id, file := range r.files {
			text, err := os.ReadFile(file)
			if err != nil || bytes.Contains(text, []byte(key1)) {
				t.Errorf("%s: the old key is in the file, or %v", id, err)
			}
			if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
				t.Errorf("%s: others may read the file: %v", id, info.Mode())
			}
		}
		r.nodes[2].stop()
		r.sees(r.nodes[0], 3*time.Second, "a", "b")
		again := clustertest.Router("c")
		again.Incarnation++
		r.nodes[2] = r.start(again, r.keyed("c"))
		r.sees(r.nodes[0], 3*time.Second, "a", "b", "c")
		stopAll(r.nodes)
	})
}

func TestMemberThatRestartedAfterACrashDoesNotStopARotation(t *testing.T) {
	clustertest.Bubble(t, func(t *testing.T) {
		r := newRing(newFleet(t, clustertest.Options{}), "a", "b", "c")
		r.network.Isolate(r.nodes[2].host)
		r.sees(r.nodes[0], 10*time.Second, "a", "b")
		restarted := clustertest.Router("c")
		restarted.Incarnation++
		r.nodes = append(r.nodes, r.start(restarted, r.keyed("c")))
		r.sees(r.nodes[0], 10*time.Second, "a", "b", "c")
		if rotation := r.rotate(r.nodes[0]); rotation.Stopped != "" || len(rotation.Members) != 3 {
			t.Errorf("stopped at %q: %v", rotation.Stopped, rotation.Members)
		}
		stopAll(r.nodes)
	})
}

func TestRotationStopsIfAMemberFails(t *testing.T) {
	for name, test := range map[string]struct {
		harm    func(t *testing.T, r *ring)
		stopped serf.Step
		problem string
	}{
		"one is down": {func(_ *testing.T, r *ring) {
			r.network.Isolate(r.nodes[2].host)
			r.sees(r.nodes[0], 10*time.Second, "a", "b")
		}, serf.StepCheck, "the member is down"},
		"one is unreachable": {func(_ *testing.T, r *ring) { r.network.Isolate(r.nodes[2].host) }, serf.StepCheck, "the member "},
		"a folder is gone": {func(t *testing.T, r *ring) {
			if err := os.RemoveAll(filepath.Dir(r.files["c"])); err != nil {
				t.Fatal(err)
			}
		}, serf.StepCheck, "is not writable"},
		"keys from settings": {func(_ *testing.T, r *ring) {
			r.nodes = append(r.nodes, r.start(clustertest.Router("d"), func(c *serf.Config) { c.GossipKeys = []string{key1} }))
			r.sees(r.nodes[0], 3*time.Second, "a", "b", "c", "d")
		}, serf.StepCheck, "use gossip-key-file"},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Bubble(t, func(t *testing.T) {
				r := newRing(newFleet(t, clustertest.Options{}), "a", "b", "c")
				before := r.keys(r.nodes[0])["a"]
				test.harm(t, r)
				rotation := r.rotate(r.nodes[0])
				problems := slices.DeleteFunc(slices.Clone(rotation.Members), func(m serf.MemberKeys) bool { return m.Problem == "" })
				if rotation.Stopped != test.stopped || len(problems) != 1 || !strings.Contains(problems[0].Problem, test.problem) {
					t.Errorf("stopped at %q: %v", rotation.Stopped, problems)
				}
				if after := r.keys(r.nodes[0])["a"]; !slices.Equal(after, before) {
					t.Errorf("keys were %v and are %v", before, after)
				}
				stopAll(r.nodes)
			})
		})
	}
}

// Two operators rotate the keys at about the same time, more often than a member can hold keys. Lost packets
// delay single steps, so that one rotation overtakes the other.
func TestConcurrentRotations(t *testing.T) {
	for seed := range uint64(4) {
		clustertest.Bubble(t, func(t *testing.T) {
			r := newRing(newFleet(t, clustertest.Options{Delay: 5 * time.Millisecond, Seed: seed}), "a", "b", "c")
			stop := r.watch()
			r.network.SetLoss(0.2 * float64(seed%2))
			for round := range 12 {
				var both sync.WaitGroup
				for _, n := range r.nodes[:2] {
					both.Go(func() { r.rotate(n) })
					time.Sleep(time.Duration(round%4) * 40 * time.Millisecond) // virtual time
				}
				both.Wait()
				time.Sleep(3 * time.Second) // virtual time: a member with a wrong key is declared dead
			}
			r.network.SetLoss(0)
			final := r.rotate(r.nodes[2])
			for id, keys := range r.keys(r.nodes[0]) {
				if final.Stopped != "" || !slices.Equal(keys, []string{final.Key}) {
					t.Errorf("seed %d: stopped at %q; %s has %v", seed, final.Stopped, id, keys)
				}
			}
			stop()
			stopAll(r.nodes)
		})
	}
}

// A member with eight keys takes no other. If such attempts left their keys, soon no member would.
func TestRotationThatStopsAtTheInstallationLeavesNoKey(t *testing.T) {
	clustertest.Bubble(t, func(t *testing.T) {
		r := newRing(newFleet(t, clustertest.Options{}), "a", "b")
		full := r.startWithKeys(clustertest.Router("c"), 8)
		r.sees(r.nodes[0], 3*time.Second, "a", "b", "c")
		before := r.keys(r.nodes[0])
		rotation := r.rotate(r.nodes[0])
		if rotation.Stopped != serf.StepInstall || !strings.Contains(rotation.Members[2].Problem, "8 keys") {
			t.Errorf("stopped at %q: %v", rotation.Stopped, rotation.Members)
		}
		after := r.keys(r.nodes[0])
		for _, m := range rotation.Members {
			if want := before[m.Member]; !slices.Equal(after[m.Member], want) || !slices.Equal(m.Keys, want) {
				t.Errorf("%s had %v, has %v, and is reported with %v", m.Member, want, after[m.Member], m.Keys)
			}
		}
		stopAll(append(r.nodes, full))
	})
}

// A query names its sender, up to six members and all known keys, and must fit into a packet.
func TestRotationWithTheLongestNamesAndTheMostKeys(t *testing.T) {
	clustertest.Bubble(t, func(t *testing.T) {
		r := newRing(newFleet(t, clustertest.Options{}))
		var ids []string
		for _, letter := range "abcdef" {
			self := clustertest.Router("r")
			self.ID, self.Incarnation = strings.Repeat(string(letter), cluster.MaxIDLen), math.MaxUint64
			ids, r.nodes = append(ids, self.ID), append(r.nodes, r.startWithKeys(self, 7))
			r.seeds(r.nodes[0])
		}
		r.sees(r.nodes[0], 10*time.Second, ids...)
		if rotation := r.rotate(r.nodes[0]); rotation.Stopped != "" || len(rotation.Members) != len(ids) {
			t.Errorf("stopped at %q: %v", rotation.Stopped, rotation.Members)
		}
		stopAll(r.nodes)
	})
}

func TestNoKeysNoRotation(t *testing.T) {
	clustertest.Bubble(t, func(t *testing.T) {
		f := newFleet(t, clustertest.Options{})
		n := f.start(clustertest.Router("a"))
		rotation, err := n.RotateKeys(t.Context())
		if err != nil || rotation.Stopped != serf.StepCheck || !strings.Contains(rotation.Members[0].Problem, "not encrypted") {
			t.Errorf("%v, %v", rotation, err)
		}
		n.stop()
	})
	config := serf.Config{Settings: serf.DefaultSettings(0), Self: clustertest.Router("a"), Log: slog.New(slog.DiscardHandler)}
	idle, err := serf.New(config)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := idle.RotateKeys(t.Context()); err == nil {
		t.Error("rotated keys before Run")
	}
	config.GossipKeyFile = filepath.Join(t.TempDir(), "none")
	lost, err := serf.New(config)
	if err != nil {
		t.Fatal(err)
	}
	if err := lost.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "gossip-key-file") {
		t.Errorf("a file that is not there: %v", err)
	}
}

// Each rejected gossip packet is counted, but logged only once a minute. The library
// reports these packets only as text. This test fails if the text changes.
func TestRejectedGossipIsCountedAndLogged(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*serf.Config)
		reason string
	}{
		"another cluster": {func(c *serf.Config) { c.Cluster = "other" }, "gossip_cluster"},
		"another key":     {func(c *serf.Config) { c.GossipKeys = []string{key2} }, "gossip_key"},
		"no key":          {func(c *serf.Config) { c.GossipKeys = nil }, "gossip_key"},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Bubble(t, func(t *testing.T) {
				var out testkit.Log
				reader := sdkmetric.NewManualReader()
				refusals, err := steps.NewRefusalLog(slog.New(slog.NewTextHandler(&out, nil)), sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter("test"))
				if err != nil {
					t.Fatal(err)
				}
				f := newFleet(t, clustertest.Options{})
				keyed := func(c *serf.Config) { c.GossipKeys = []string{key1} }
				a := f.start(clustertest.Router("a"), keyed, func(c *serf.Config) { c.Refusals = refusals })
				f.seeds(a)
				other := f.start(clustertest.Router("b"), keyed, test.change)
				time.Sleep(30 * time.Second) // virtual time
				var all metricdata.ResourceMetrics
				if err := reader.Collect(t.Context(), &all); err != nil {
					t.Fatal(err)
				}
				if n := strings.Count(out.String(), "reason="+test.reason); n != 1 {
					t.Errorf("%d lines in %q", n, out.String())
				}
				if count := counted(all); count[test.reason] < 2 || len(count) != 1 {
					t.Errorf("counted %v", count)
				}
				f.sees(a, 0, "a")
				stopAll([]*node{a, other})
			})
		})
	}
}

func counted(all metricdata.ResourceMetrics) map[string]int64 {
	counts := map[string]int64{}
	for _, scope := range all.ScopeMetrics {
		for _, m := range scope.Metrics {
			sum, _ := m.Data.(metricdata.Sum[int64])
			for _, point := range sum.DataPoints {
				reason, _ := point.Attributes.Value("reason")
				counts[reason.AsString()] += point.Value
			}
		}
	}
	return counts
}
