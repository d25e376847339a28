//go:build e2e

package compat

import (
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/redistest"
)

func inEachStore(t *testing.T, test func(t *testing.T, config string)) {
	t.Run("memory", func(t *testing.T) { test(t, withHistory) })
	t.Run("redis", func(t *testing.T) { test(t, withHistory+"history_store: "+redistest.Start(t).Address()) })
}

func TestErasureDuringARollingRestartAndACrash(t *testing.T) {
	t.Parallel()
	inEachStore(t, func(t *testing.T, config string) {
		d := startDesk(t, current(t), config)
		secrets := d.paste()
		d.eraseAll(secrets)

		d.whileErasing(func() {
			for _, router := range d.processes[:2] {
				router.Restart(t)
			}
		})
		d.checkGone(secrets...)

		secrets = d.paste()
		d.eraseAll(secrets)
		d.processes[1].Kill(t)
		d.checkGone(secrets...)
		d.eraseAll(d.paste())
		d.finish()
	})
}

// Erased keys and positions move between routers of the last release and of this one.
func TestErasureBesideTheRelease(t *testing.T) {
	t.Parallel()
	released := lastRelease(t)

	inEachStore(t, func(t *testing.T, config string) {
		d := startDesk(t, released, config)
		router := d.processes[0]
		for _, programs := range []string{current(t), released} {
			secrets := d.paste()
			d.eraseAll(secrets)
			router.Replace(programs)
			d.whileErasing(func() { router.Restart(t) })
			d.checkGone(secrets...)
		}
		d.finish()
	})
}

func TestErasureThroughAFailoverOfRedis(t *testing.T) {
	t.Parallel()
	primary := redistest.Start(t)
	replica := primary.Replica(t)
	sentinel := redistest.Start(t, "--sentinel", "--sentinel", "monitor", "main", primary.Host, "6379", "1")
	sentinel.Await(t, "SENTINEL REPLICAS main", replica.Host)
	d := startDesk(t, current(t), withHistory+"history_store: redis+sentinel://"+sentinel.Host+":6379/main/0")

	secrets := d.paste()
	process.Eventually(t, process.Patience, "the replica has the messages", func() bool {
		return inSnapshot(t, replica) == len(secrets)
	})
	replica.Do(t, "CONFIG SET masterauth wrong") // so it misses the calls
	primary.Do(t, "CLIENT KILL TYPE replica")
	d.eraseAll(secrets)
	if n := inSnapshot(t, primary); n > 0 {
		t.Errorf("the primary's snapshot has %d erased messages", n)
	}
	if n := inSnapshot(t, replica); n != len(secrets) {
		t.Fatalf("the replica has %d messages, but this test needs all %d", n, len(secrets))
	}

	killed := time.Now()
	primary.Signal(t, syscall.SIGKILL)
	code, response := call(t, "POST", d.http[0]+"/v1/history/clear", `{"topic": "room:1"}`)
	if code != http.StatusServiceUnavailable || !strings.Contains(response, "the history store") {
		t.Errorf("without Redis: %d %s", code, response)
	}

	sentinel.Do(t, "SENTINEL SET main down-after-milliseconds 3000")
	sentinel.Await(t, "SENTINEL GET-MASTER-ADDR-BY-NAME main", replica.Host)
	d.checkGone(secrets...)

	// The traffic proves something only if at least half of it was acknowledged, so it must outlast the outage.
	outage := time.Since(killed)
	d.whileErasing(func() { wait.Sleep(t.Context(), 2*outage) })
	d.eraseAll(d.paste())
	if n := inSnapshot(t, replica); n > 0 {
		t.Errorf("the new primary's snapshot has %d erased messages", n)
	}
	d.finish()
}

// inSnapshot returns the number of secrets in a new snapshot of a server.
func inSnapshot(t *testing.T, s *redistest.Server) int {
	t.Helper()
	s.Do(t, "CONFIG SET rdbcompression no")
	s.Do(t, "SAVE")
	config := regexp.MustCompile(`config_file:([^\r]+)`).FindStringSubmatch(s.Do(t, "INFO server"))[1]
	return strings.Count(read(t, filepath.Join(filepath.Dir(config), "dump.rdb")), password)
}
