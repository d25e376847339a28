package redisstore

import (
	"context"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/redis/rueidis"

	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

func TestIdleStoreOnlyChecks(t *testing.T) {
	for name, cluster := range map[string]bool{"one server": false, "a cluster": true} {
		stage{cluster: cluster}.play(t, name, func(t *testing.T, s *scene) {
			s.wantTimes(t, "SET", "0")
			s.wantCount("PTTL", 16*count(!cluster))
			generation, identity := s.store.Generation(), s.store.Identity()
			s.watch(16.25)
			s.wantTimes(t, "check", "3 6 9 12 15")
			s.wantCount("check", 5+5*count(cluster))
			s.wantCount("INFO memory", 5+5*count(cluster))
			s.wantCount("INFO replication", 5*count(!cluster))
			for _, kind := range []string{"connect", "verify", "address", "register", "SET", "PTTL", "WAIT", "SCAN"} {
				s.wantCount(kind, 0)
			}
			if u := s.all("check")[0].unpack(); u.mark != 0 || u.lossAge != -1 || u.proof != provesMessages {
				t.Errorf("a check has the values %+v, want no mark, no loss, and a look at the server", u)
			}
			if got := s.store.Generation(); got != generation || identity == "" {
				t.Errorf("the generation went from %d to %d, and the identity is %q", generation, got, identity)
			}
			s.wantProblem("", 1+count(cluster))
			s.stop()
			s.wantCount("connect", 0)
			s.wantLogged("level=", 1)
			s.wantLogged("info_allowed=true", 1)
		})
	}
}

func TestGenerationChangesWithTheServer(t *testing.T) {
	for name, change := range map[string]func(*fakeRedis){
		"another process":        func(f *fakeRedis) { f.process = "2" },
		"another replication id": func(f *fakeRedis) { f.replid = "second" },
		"another epoch":          func(f *fakeRedis) { f.heads["{skein:0}:check"].epoch++ },
	} {
		stage{}.play(t, name, func(t *testing.T, s *scene) {
			before := s.store.Generation()
			s.locked(func() { change(s.fakeRedis) })
			s.watch(10.25)
			s.wantTimes(t, "SET", "3") // a new server may lack the identity
			if got := s.store.Generation(); got != before+1 {
				t.Errorf("got the generation %d, want %d", got, before+1)
			}
		})
	}
}

func TestFailedCallCausesACheck(t *testing.T) {
	for kind, call := range map[string]func(*scene){
		"append": func(s *scene) { <-s.publish("t") },
		"read":   func(s *scene) { <-s.read("t") },
		"last":   func(s *scene) { s.store.Last("t", noShort, func(channel.Position, error) {}) },
		"PEXPIRE": func(s *scene) {
			s.store.expiring.add(sharding{}, "head", []string{"key"})
			s.until(1.75)
		},
	} {
		stage{replicas: 1}.play(t, kind, func(t *testing.T, s *scene) {
			s.wantCount("WAIT", 1) // only to see that it is allowed, because replicas can start later
			s.refuse(kind, "ERR broken")
			call(s)
			s.until(1.4)
			s.watch(5.25)
			want := map[bool]string{false: "1.5 4.5", true: "2 5"}[kind == "PEXPIRE"]
			s.wantTimes(t, "check", want)
			s.wantTimes(t, "WAIT", want)
			s.wantLogged("call of the history store failed", 1)
			s.wantProblem("", 1)
		})
	}
	stage{}.play(t, "but not one whose caller has given up", func(t *testing.T, s *scene) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := s.store.Read(ctx, "t", noShort, &meshv1.ReadHistoryRequest{}); err == nil {
			t.Error("got no error")
		}
		s.write("t")
		s.store.Last("t", noShort, func(channel.Position, error) {})
		s.watch(3.25)
		s.wantTimes(t, "check", "3")
	})
}

func TestStoreReconnectsAsOftenAsThatMayHelp(t *testing.T) {
	stage{}.play(t, "the server is of no use", func(t *testing.T, s *scene) {
		before := s.store.Generation()
		s.refuse("check", "READONLY replica")
		s.watch(4.75)
		s.wantTimes(t, "connect", "3.5 4 4.5")
		s.wantProblem("READONLY", 0)
		s.wantLogged("history store unusable", 1)
		s.setFault(nil)
		s.watch(8.25)
		s.wantTimes(t, "check", "5 8")
		s.wantProblem("", 1)
		s.wantLogged("connected to the history store", 2)
		if s.store.Generation() == before {
			t.Error("the generation has not changed")
		}
		s.refuse("check", "READONLY replica")
		s.until(12.25)
		s.wantLogged("history store unusable", 2)
	})
	for kind, response := range map[string]string{"check": "-OOM full\r\n", "WAIT": integer(0)} {
		stage{replicas: 1}.play(t, "it responds to "+kind, func(t *testing.T, s *scene) {
			s.store.noteFailure("t", context.Canceled)
			s.setFault(func(c *received) {
				if c.kind == kind {
					c.response = response
				}
			})
			s.watch(31.25)
			s.wantTimes(t, "connect", "15 30")
			s.wantCount("PTTL", 0)
			s.wantProblem("redis at a:6379", 1)
			s.locked(func() { s.down = true })
			s.until(45.25)
			s.wantLogged("keeping the present connections", 1)
			s.wantProblem("redis at a:6379", 1)
			s.locked(func() { s.down = false })
		})
	}
	stage{}.play(t, "the sharding has changed", func(t *testing.T, s *scene) {
		s.refuse("append", "ERR CROSSSLOT")
		<-s.publish("t")
		s.watch(9.25)
		s.wantTimes(t, "connect", "1.5")
	})
}

func TestEveryOutageChangesTheGeneration(t *testing.T) {
	stage{cluster: true}.play(t, "although the probes succeed", func(t *testing.T, s *scene) {
		before := s.store.Generation()
		s.refuse("CLUSTER", "ERR broken")
		s.until(3.25)
		s.wantProblem("broken", 2)
		s.setFault(nil)
		s.watch(3.75)
		s.wantProblem("", 2)
		s.wantTimes(t, "SET", "3.5")
		if got := s.store.Generation(); got != before+1 {
			t.Errorf("got the generation %d, want %d", got, before+1)
		}
	})
}

func TestProblemsAtTheStart(t *testing.T) {
	for kind, c := range map[string]struct{ text, want string }{
		"PTTL":    {"MOVED 1 b:6379", "use redis+cluster://"},
		"SET":     {"NOPERM set", "NOPERM set"},
		"WAIT":    {"NOPERM wait", "history-wait: NOPERM"},
		"connect": {"LOADING wait", "LOADING"},
	} {
		stage{replicas: 1, prepare: func(s *scene) { s.refuse(kind, c.text) }}.play(t, kind, func(t *testing.T, s *scene) {
			s.wantProblem(c.want, 0)
			s.wantCount("INFO memory", 0)
			if kind != "connect" {
				return
			}
			errs := []error{(<-s.publish("t")).err, s.store.Invalidate(t.Context(), nil)}
			if got := fmt.Sprint(errs); strings.Count(got, "LOADING") != 2 {
				t.Errorf("got the errors %s, want the problem twice", got)
			}
		})
	}
}

func TestOnePrimaryOfAClusterFails(t *testing.T) {
	for text, c := range map[string]struct {
		problem string
		reached int
	}{"TRYAGAIN moving": {"", 2}, "ASK 1 b:6379": {"", 2}, "LOADING wait": {"LOADING", 1}} {
		stage{cluster: true, replicas: 1}.play(t, text, func(t *testing.T, s *scene) {
			s.store.noteFailure("t", context.Canceled) // checks now wait for replicas, so the client follows no redirection
			failing := s.store.layout.Load().probeTopics["b:6379"]
			s.setFault(func(c *received) {
				if c.kind == "check" && c.topic == failing {
					c.response = "-" + text + "\r\n"
				}
			})
			s.watch(3.25)
			s.wantProblem(c.problem, c.reached)
			s.wantCount("connect", 0)
		})
	}
	stage{cluster: true, prepare: func(s *scene) {
		s.setFault(func(c *received) {
			if c.node == "b" && strings.HasPrefix(c.words[0], "EVAL") {
				c.response = "-NOPERM scripts\r\n"
			}
		})
	}}.play(t, "from the start", func(t *testing.T, s *scene) {
		s.wantProblem("NOPERM", 1)
		s.write(topicsOn("a", 1)...)
		if got := s.store.conn.Load().sharding; got != (sharding{scope: oneSlot}) {
			t.Errorf("got %+v, want a mark for each slot", got)
		}
	})
}

func TestShardingIsGuessedWhileAServerFails(t *testing.T) {
	for name, c := range map[string]struct {
		fails func(topic string) bool
		want  sharding
	}{
		"during the first trials": {func(topic string) bool { return topic == "32" }, sharding{oneSlot, "", true}},
		"during all": {
			func(topic string) bool { return topic == "32" || topic == "{0" }, sharding{oneTopic, "", true},
		},
	} {
		stage{prepare: func(s *scene) {
			s.setFault(func(r *received) {
				if r.kind == "connect" && c.fails(r.topic) && r.at < time.Second {
					r.response = "-LOADING wait\r\n"
				}
			})
		}}.play(t, name, func(t *testing.T, s *scene) {
			if got := s.store.conn.Load().sharding; got != c.want {
				t.Errorf("got %+v, want %+v", got, c.want)
			}
			s.watch(40.25)
			s.wantTimes(t, "connect", "15")
			if got := s.store.conn.Load().sharding; got != (sharding{scope: oneServer}) {
				t.Errorf("got %+v later, want one server", got)
			}
		})
	}
}

func TestInvalidLayoutsAreProblems(t *testing.T) {
	node := array(bulk("a"), integer(6379))
	for _, response := range []string{
		array(), array(array(integer(0), integer(1))), array(slotRange(-1, 5, "a")), array(slotRange(6, 5, "a")),
		array(slotRange(0, slotCount, "a")), array(array(bulk("x"), integer(1), node)),
		array(array(integer(0), integer(1), array(bulk("a")))),
		array(array(integer(0), integer(1), array(bulk("a"), bulk("x")))), array(slotRange(5, 5, "a")),
	} {
		stage{}.play(t, fmt.Sprintf("%q", response), func(t *testing.T, s *scene) {
			s.setFault(func(c *received) { c.response = map[string]string{"CLUSTER": response}[c.kind] })
			l, err := readLayout(t.Context(), asCluster{s.store.conn.Load().client}, "")
			if valid := response == array(slotRange(5, 5, "a")); (err == nil) != valid {
				t.Fatalf("got the error %v", err)
			} else if valid && (l.primaryOf(5) != "a:6379" || l.primaryOf(-1) != "" || l.replicas != 0) {
				t.Errorf("got the primary %q with %d replicas", l.primaryOf(5), l.replicas)
			}
		})
	}
}

func TestLayoutFollowsTheCluster(t *testing.T) {
	stage{cluster: true}.play(t, "a takes all slots", func(t *testing.T, s *scene) {
		s.setFault(func(c *received) {
			if c.kind == "CLUSTER" {
				c.response = array(slotRange(0, slotCount-1, "a"))
			}
		})
		s.until(6.25)
		s.wantProblem("", 1)
		if got := s.all("check"); got[len(got)-1].topic != "0" || s.store.queues.layout.primaryOf(slotCount-1) != "a:6379" {
			t.Errorf("the check uses the topic %q, want the lowest one, and one queue", got[len(got)-1].topic)
		}
	})
}

func TestForbiddenCommandsAreTriedAgainOnlyByANewClient(t *testing.T) {
	forbid := func(c *received) {
		switch c.kind {
		case "check":
			c.response = array(bulk("1 0 1 0 0"), integer(0), bulk("0 a")) // without TIME and INFO
		case "INFO memory", "INFO replication":
			c.response = "-NOPERM info\r\n"
		}
	}
	stage{prepare: func(s *scene) { s.setFault(forbid) }}.play(t, "INFO and TIME", func(t *testing.T, s *scene) {
		wantFirstCheck := func(allowed bool) {
			t.Helper()
			if u := s.all("check")[0].unpack(); (u.info == "INFO") != allowed || (u.deadline > 0) != allowed {
				t.Errorf("a check has the values %+v, want INFO and TIME: %v", u, allowed)
			}
			s.wantCount("INFO memory", count(allowed))
			s.wantCount("INFO replication", count(allowed))
		}
		wantFirstCheck(true)
		s.watch(22.25)
		wantFirstCheck(false)
		s.wantTimes(t, "WAIT", "12 21")
		s.wantLogged("info_allowed=false", 1)
		s.wantLogged("cannot read maxmemory-policy", 1)
		s.store.clientOutdated.Store(true)
		s.watch(22.75)
		wantFirstCheck(true)
	})
}

func TestInspectionRepeatsOnlyWhatCanChange(t *testing.T) {
	const replica = "maxmemory_policy:noeviction\r\nconnected_slaves:1\r\n"
	for name, c := range map[string]struct {
		info, wait    string
		infos, waits  int // of five checks
		logged        string
		times         int
		check, advice string
	}{
		"WAIT works":        {bulk(replica), integer(1), 10, 1, "raise history-wait", 1, "history-wait-low", "Set"},
		"a replica is slow": {bulk(replica), integer(0), 10, 5, "would fail", 1, "history-wait-low", "Do not raise"},
		"WAIT is forbidden": {bulk(replica), "-NOPERM command\r\n", 10, 1, "would fail", 1, "history-wait-low", "Do not"},
		"WAIT is missing": {
			bulk(replica), "-ERR not supported\r\n", 10, 1, "would fail", 1, "history-wait-unchecked", "Leave",
		},
		"INFO is incomplete, and WAIT forbidden": {
			bulk(""), "-NOPERM command\r\n", 2, 1, "cannot count", 1, "history-wait-unchecked", "Allow",
		},
		"INFO fails for now": {"-LOADING wait\r\n", "", 10, 0, "cannot count", 5, "", ""},
		"keys are evicted": {
			bulk("maxmemory_policy:allkeys-lru\r\nconnected_slaves:0\r\n"), "", 10, 0, "policy=allkeys-lru", 1,
			"history-store-evicts", "Set maxmemory-policy",
		},
	} {
		responses := map[string]string{"INFO memory": c.info, "INFO replication": c.info, "WAIT": c.wait}
		prepare := func(s *scene) { s.setFault(func(r *received) { r.response = responses[r.kind] }) }
		stage{prepare: prepare}.play(t, name, func(t *testing.T, s *scene) {
			s.until(13.25)
			s.wantCount("INFO memory", c.infos/2)
			s.wantCount("INFO replication", c.infos/2)
			s.wantCount("WAIT", c.waits)
			s.wantLogged(c.logged, c.times)
			got := s.findings()
			if !strings.HasPrefix(got, strings.TrimSpace(c.check+" "+c.advice)) || c.check == "" && got != "" {
				t.Errorf("got the findings %q, want %s with the advice %q", got, c.check, c.advice)
			}
		})
	}
	stage{}.play(t, "a replica catches up", func(t *testing.T, s *scene) {
		s.setFault(func(c *received) {
			c.response = map[string]string{"INFO replication": bulk(replica), "WAIT": integer(int(c.at.Seconds()) / 5)}[c.kind]
		})
		s.until(6.25)
		if got := s.findings(); !strings.HasPrefix(got, "history-wait-low Set history_wait to 1") {
			t.Errorf("got the findings %q, want the advice to set history_wait", got)
		}
	})
}

func (s *scene) findings() (all string) {
	for _, f := range s.store.health.Findings(0) {
		all += f.GetCheck() + " " + f.GetAdvice()
	}
	return all
}

func TestCallsOutliveTheirClient(t *testing.T) {
	stage{}.play(t, "it works, so a call finishes with it", func(t *testing.T, s *scene) {
		s.slow("read", 1900*time.Millisecond)
		s.store.clientOutdated.Store(true)
		if o := <-s.read("t"); o.err != nil {
			t.Error(o.err)
		}
		s.wantCount("read", 1)
		s.wantTimes(t, "connect", "0 1.5")
	})
	stage{}.play(t, "it is frozen, so a read tries the next one", func(t *testing.T, s *scene) {
		s.refuse("check", "READONLY replica")
		s.until(3.25)
		s.setFault(func(c *received) {
			if c.kind == "read" && c.at < 3500*time.Millisecond {
				c.delay = never
			}
		})
		if o := <-s.read("t"); o.err != nil || o.took > 1500*time.Millisecond {
			t.Errorf("got %+v, want a quick success", o)
		}
	})
}

func TestDeadlinesAreInTheTimeOfRedis(t *testing.T) {
	stage{}.play(t, "a call", func(t *testing.T, s *scene) {
		s.write("t")
		first, next := s.all("check")[0].unpack().deadline, s.all("append")[0].unpack().deadline
		want := s.began.Add(1250*time.Millisecond + callTimeout - latency).UnixMilli()
		if first != math.MaxInt64 || int64(next) != want {
			t.Errorf("got the deadlines %.0f and %.0f, want none and %d", first, next, want)
		}
	})
	stage{}.play(t, "the clock that is most ahead counts for two periods", func(t *testing.T, _ *scene) {
		var c clock
		ahead := func() int64 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			return c.deadline(ctx) - time.Now().UnixMilli() - 1000
		}
		for i, step := range [][2]int64{
			{0, 0}, {500, 500}, {0, 500}, {0, 500}, {0, 0}, {-300, 0}, {-300, 0}, {-300, 0}, {-300, -300},
		} {
			if c.record(time.Now().UnixMilli() + step[0]); ahead() != step[1] {
				t.Errorf("after reading %d, deadlines are %d ms ahead, want %d", i, ahead(), step[1])
			}
			time.Sleep(clockPeriod / 2) // virtual time
		}
		if got := c.deadline(t.Context()); got != math.MaxInt64 {
			t.Errorf("a call without a deadline gets %d", got)
		}
	})
}

// asCluster lets a client ask for the slots without reading the response itself.
type asCluster struct{ rueidis.Client }

func (asCluster) Mode() rueidis.ClientMode { return rueidis.ClientModeCluster }
