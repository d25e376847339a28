//go:build e2e

package chaos

import (
	"flag"
	"fmt"
	"os/exec"
	"strings"
	"testing"
)

var historyWait = flag.Int("history-wait", -1, "history_wait of plans with Sentinel; -1 follows docs/redis.md")

// storeFlags returns the flags of routers that docs/redis.md recommends for the store.
func (f *hostFleet) storeFlags() []string {
	switch f.Store {
	case inRedis:
		return []string{"--history-store", "redis://" + f.list(redisService, redisPort) + "/0"}
	case inSentinel:
		replicas := f.servers() / 2
		if *historyWait >= 0 {
			replicas = *historyWait
		}
		address := "redis+sentinel://" + f.list(sentinelService, sentinelPort) + "/main/0"
		return []string{"--history-store", address, "--history-wait", fmt.Sprint(replicas)}
	}
	return nil
}

// storeCommands returns the commands of Redis and Sentinel. Both rewrite their files, which survive a reboot.
func (f *hostFleet) storeCommands(t *testing.T, m *machine) map[string][]string {
	t.Helper()
	if !m.runs(redisService) {
		return map[string][]string{}
	}
	common := fmt.Sprintf("bind %s\nprotected-mode no\ndir %s", m.address, f.folder)
	server := []string{common, fmt.Sprintf("dbfilename %d.rdb", m.number), "repl-diskless-sync-delay 0"}
	if m != f.primary {
		server = append(server, "replicaof "+f.primary.address+" "+redisPort)
	}
	sentinel := []string{
		common, "port " + sentinelPort,
		fmt.Sprintf("sentinel monitor main %s %s %d", f.primary.address, redisPort, f.servers()/2+1),
		"sentinel down-after-milliseconds main 3000",
		"sentinel failover-timeout main 4000", // after a tie, the next election begins in twice this time
	}
	return map[string][]string{
		redisService:    {"redis-server", f.write(t, fmt.Sprintf("redis-%d.conf", m.number), server...)},
		sentinelService: {"redis-server", f.write(t, fmt.Sprintf("sentinel-%d.conf", m.number), sentinel...), "--sentinel"},
	}
}

// startStore starts the sentinels last. They would find later replicas only after 10 s.
func (f *hostFleet) startStore(t *testing.T) {
	t.Helper()
	if f.primary == nil {
		return
	}
	f.primary.start(t, redisService)
	f.primary.awaitLog(t, redisService, "Ready to accept connections", 1)
	for _, m := range f.with(redisService) {
		if m != f.primary {
			m.start(t, redisService)
		}
	}
	for _, m := range f.with(redisService) {
		if m != f.primary {
			m.awaitLog(t, redisService, "MASTER <-> REPLICA sync: Finished with success", 1)
		}
	}
	for _, m := range f.machines {
		m.start(t, sentinelService)
	}
}

// awaitStore waits until each sentinel knows all replicas and all other sentinels.
func (f *hostFleet) awaitStore(t *testing.T) {
	t.Helper()
	for _, m := range f.with(sentinelService) {
		m.awaitLog(t, sentinelService, "+slave slave", f.servers()-1)
		m.awaitLog(t, sentinelService, "+sentinel sentinel", f.servers()-1)
	}
}

func (m *machine) awaitLog(t *testing.T, service, text string, times int) {
	t.Helper()
	p := m.processes[service]
	if !poll(recovery, func() bool { return strings.Count(p.Output.String(), text) >= times }) {
		t.Fatalf("%s has not logged %q %d times", p.ID, text, times)
	}
}

// snapshot lets each Redis server save its data, as it does by default from time to time.
func (f *hostFleet) snapshot(t *testing.T) {
	t.Helper()
	for _, m := range f.with(redisService) {
		out, err := exec.Command("redis-cli", "-h", m.address, "SAVE").CombinedOutput()
		if err != nil || string(out) != "OK\n" {
			t.Fatalf("SAVE at %s: %v: %s", m.name, err, out)
		}
	}
}
