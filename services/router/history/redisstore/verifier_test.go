package redisstore

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/services/router/internal/ledger"
)

func bothNodes() []string { return slices.Concat(topicsOn("a", 2), topicsOn("b", 2)) }

// wantEpochs compares the stored epochs of some topics. Each begins with 1.
func (s *scene) wantEpochs(want int, topics ...string) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, topic := range topics {
		if got := s.heads[s.store.root(topic)].epoch; got != want {
			s.t.Fatalf("%s has the epoch %d, want %d", topic, got, want)
		}
	}
}

func TestMarksAreVerifiedOnlyForAReason(t *testing.T) {
	stage{cluster: true}.play(t, "another process", func(t *testing.T, s *scene) {
		s.write(bothNodes()...)
		s.watch(10.25)
		s.wantCount("verify", 0)
		s.locked(func() { s.process = "2" })
		s.watch(30.25)
		s.wantTimes(t, "verify", "12.5")
		s.wantCount("verify", 1+4) // the first one visits a previous process
		s.wantCount("address", 0)
	})
	stage{}.play(t, "an hour has passed", func(t *testing.T, s *scene) {
		s.write("t")
		v := &verifier{Store: s.store, seenGeneration: s.store.Generation()}
		v.verifiedAt = time.Now().Add(time.Second - renewInterval)
		for _, second := range []float64{1.75, 2.3, 2.75} {
			if s.until(second); v.verifyMarks() != nil {
				t.Error("the verification has failed")
			}
		}
		s.wantTimes(t, "verify", "2.25")
	})
}

func TestFailedVerificationsBackOff(t *testing.T) {
	stage{cluster: true}.play(t, "one node fails", func(t *testing.T, s *scene) {
		s.write(bothNodes()...)
		s.setFault(func(c *received) {
			if c.kind == "verify" && c.node == "b" && c.at < 9*time.Second {
				c.response = "-ERR broken\r\n"
			}
		})
		s.store.possibleLosses.Add(1)
		s.watch(11.25)
		s.wantTimes(t, "verify", "1.5 2.5 4.5 7.5 10.5")
		s.wantCount("verify", 4+4*2)
		s.wantLogged("cannot verify", 1)
		s.store.possibleLosses.Add(1)
		s.watch(20.25)
		s.wantTimes(t, "verify", "11.5")
	})
	stage{}.play(t, "nothing is tried during an outage", func(t *testing.T, s *scene) {
		s.write("t")
		s.refuse("check", "READONLY replica")
		s.until(3.25)
		s.store.possibleLosses.Add(1)
		s.watch(10.25)
		s.wantCount("verify", 0)
	})
}

func TestLossIsRepairedAndAnnouncedAtOnce(t *testing.T) {
	stage{}.play(t, "one server", func(t *testing.T, s *scene) {
		s.write("a", "b")
		s.loseMarks()
		s.watch(10.25)
		s.wantTimes(t, "last", "3.5")
		s.wantEpochs(2, "a", "b")
		s.wantTimes(t, "check", "3 4 7 10")
		s.wantTimes(t, "connect", "4")
		if got := s.all("last")[0].unpack().lossAge; got < 2240 || got > 2260 {
			t.Errorf("got a loss of %v ms ago, want the time since the acknowledgement", got)
		}
		s.locked(func() {
			if got := s.heads["{skein:0}:check"].epoch; got != 2 {
				t.Errorf("the history of the checks has the epoch %d, want one end", got)
			}
		})
		s.write("c")
		s.loseMarks()
		s.until(20.25)
		s.wantLogged("redis has lost", 2)
		s.wantLogged("topics=2", 1)
		s.wantLogged("topics=3", 1)
	})
	stage{cluster: true}.play(t, "a call shows it in a cluster", func(t *testing.T, s *scene) {
		s.write(bothNodes()...)
		s.loseMarks()
		s.forget()
		if o := <-s.read(bothNodes()[0]); o.err != nil {
			t.Error(o.err)
		}
		s.wantEpochs(2, bothNodes()[0])
		s.until(2.25)
		s.wantEpochs(2, bothNodes()...)
		s.wantCount("connect", 0)
	})
}

func TestHistoriesThatCannotEnd(t *testing.T) {
	lose := func(s *scene, text string, topics ...string) {
		s.write(topics...)
		s.setFault(func(c *received) {
			if c.kind != "last" {
				return
			}
			if c.response = "-" + text + "\r\n"; text != "OOM full" { // these errors follow the guard
				s.marks[s.store.serverMarkKey] = uint64(c.unpack().mark)
			}
		})
		s.loseMarks()
	}
	for text, lost := range map[string]int{"FORMAT unknown": 0, "WRONGTYPE key": 0, "OOM full": 1} {
		stage{}.play(t, text, func(t *testing.T, s *scene) {
			lose(s, text, "t")
			s.until(3.75)
			s.wantLogged("cannot verify", lost)
			if got := s.store.ledger.Lost(); len(got) != lost {
				t.Errorf("got the lost topics %q, want %d", got, lost)
			}
			if o := <-s.read("t"); (o.err != nil) != (lost > 0) {
				t.Errorf("a read has the error %v", o.err)
			}
			s.setFault(nil)
			s.until(10.25)
			s.wantEpochs(1+lost, "t")
		})
	}
	stage{}.play(t, "the verifier leaves room for joins, and gives up after a failed step", func(t *testing.T, s *scene) {
		lose(s, "OOM full", topicsOn("a", 3*maxQueries/2)...)
		s.watch(3.75)
		ended := map[string]bool{}
		for _, c := range s.all("last") {
			ended[c.topic] = true
		}
		if len(ended) != maxQueries/2 {
			t.Errorf("it has tried %d topics, want %d", len(ended), maxQueries/2)
		}
	})
	stage{}.play(t, "a history that is lost again hides no error of another", func(t *testing.T, s *scene) {
		s.write("again", "full")
		loss := ledger.Loss{Unit: ledger.Server, Before: time.Now()}
		s.store.ledger.Suspect("again", loss)
		s.store.ledger.Suspect("full", loss)
		s.setFault(func(c *received) {
			if c.kind == "last" && c.topic == "full" {
				c.response = "-OOM full\r\n"
				s.store.ledger.Suspect("again", ledger.Loss{Unit: ledger.Server, Before: loss.Before.Add(latency)})
			}
		})
		if err := s.store.endHistories([]string{"again", "full"}); !strings.Contains(fmt.Sprint(err), "OOM") {
			t.Errorf("got %v, want the error of Redis", err)
		}
		if got := s.store.ledger.Lost(); len(got) != 2 {
			t.Errorf("got the lost topics %q, want both", got)
		}
		s.setFault(nil)
	})
	stage{}.play(t, "a history that has ended meanwhile needs no call", func(t *testing.T, s *scene) {
		s.write("t")
		if err := s.store.endHistories([]string{"t"}); err != nil {
			t.Error(err)
		}
		s.wantCount("last", 0)
		s.write("t")
		if got := s.all("append")[1].unpack().proof; got != provesServer {
			t.Errorf("the next append has the proof %q, want the head of the first", got)
		}
	})
}

func TestUnknownLossTakesOneSuccessfulScan(t *testing.T) {
	for name, cluster := range map[string]bool{"one server": false, "a cluster": true} {
		small := func(s *scene) { s.store.ledger = ledger.New(2) }
		stage{cluster: cluster, prepare: small}.play(t, name, func(t *testing.T, s *scene) {
			topics := slices.Concat(topicsOn("a", 5), topicsOn("b", 5))
			for _, topic := range topics {
				s.write(topic)
			}
			s.refuse("SCAN", "ERR broken")
			s.loseMarks()
			s.store.possibleLosses.Add(1)
			s.watch(1.75)
			s.wantLogged("broken", 1)
			s.setFault(nil)
			s.until(20.25)
			s.wantTimes(t, "SCAN", "1.5 2.5")
			s.wantEpochs(2, topics...)
		})
	}
}

func TestInvalidateReportsErrors(t *testing.T) {
	for _, c := range []struct{ kind, text, want string }{
		{"SCAN", "NOPERM scan", "NOPERM"}, {"append", "OOM full", "OOM"}, {"append", "FORMAT unknown", "<nil>"},
	} {
		stage{}.play(t, c.text, func(t *testing.T, s *scene) {
			s.write("t")
			s.refuse(c.kind, c.text)
			err := s.store.Invalidate(t.Context(), func(string) bool { return true })
			if !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("got %v, want %s", err, c.want)
			}
		})
	}
	stage{}.play(t, "it reads all pages", func(t *testing.T, s *scene) {
		s.write("t")
		s.setFault(func(c *received) {
			if c.kind == "SCAN" && c.words[1] == "0" {
				c.response = array(bulk("7"), array(bulk("{skein:first}"), bulk("{skein:first}:log")))
			}
		})
		var got []string
		err := s.store.Invalidate(t.Context(), func(topic string) bool { got = append(got, topic); return false })
		if err != nil || !slices.Equal(got, []string{"first", "t"}) {
			t.Errorf("got the topics %q and %v", got, err)
		}
	})
}

// Each topic of the test is on its own process, which no check reaches.
func TestHiddenProcessesAreVisitedInTurn(t *testing.T) {
	stage{cluster: true}.play(t, "one is replaced", func(t *testing.T, s *scene) {
		topics, replaced, failing := bothNodes()[:3], false, false
		s.setFault(func(c *received) {
			for i, topic := range topics {
				if c.kind != "check" && c.kind != "connect" && slotOf(c.topic) == slotOf(topic) {
					c.process = fmt.Sprint("hidden", i, replaced && i == 1)
				}
			}
			if failing && c.kind == "verify" {
				c.response = "-ERR broken\r\n"
			}
		})
		for _, topic := range topics {
			s.write(topic)
		}
		s.watch(13.25)
		s.wantTimes(t, "verify", "3.5 6.5 9.5 12.5")
		for i, c := range s.all("verify") {
			if slotOf(c.topic) != slotOf(topics[i%3]) {
				t.Errorf("visit %d does not go to the slot of %s", i, topics[i%3])
			}
		}
		s.locked(func() { replaced = true })
		s.watch(16.25)
		s.wantCount("verify", 1+3)
		s.watch(31.25)
		s.wantCount("verify", 5)
		s.locked(func() { failing = true })
		s.watch(34.25)
		s.wantCount("verify", 1)
		s.wantLogged("cannot verify", 1)
	})
}

func TestAddressIsVerifiedSoonAfterAWrite(t *testing.T) {
	stage{}.play(t, "it leads to the same server", func(t *testing.T, s *scene) {
		s.until(16.25)
		s.write("t")
		s.until(80.25)
		s.write("t")
		s.until(100.25)
		s.wantTimes(t, "address", "16.5 76.5 91.5")
		s.wantTimes(t, "connect", "0")
	})
	for name, c := range map[string]struct {
		response, connects string
		logged             int
	}{
		"it leads to an empty one": {"_\r\n", "15.5 30.5", 0},
		"that fails":               {"-LOADING wait\r\n", "", 2},
	} {
		stage{}.play(t, name, func(t *testing.T, s *scene) {
			s.write("t")
			s.setFault(func(r *received) { r.response = map[string]string{"address": c.response}[r.kind] })
			s.watch(31.25)
			s.wantTimes(t, "address", "15 30")
			s.wantTimes(t, "connect", c.connects)
			s.wantLogged("keeping the present connections", c.logged)
		})
	}
}

func TestStop(t *testing.T) {
	const unverified, undeleted = "stopping without verifying", "cannot delete the marks"
	for name, cluster := range map[string]bool{"one server": false, "a cluster": true} {
		stage{cluster: cluster}.play(t, name, func(t *testing.T, s *scene) {
			s.write(bothNodes()...)
			s.forget()
			s.stop()
			s.wantCount("verify", 1+3*count(cluster))
			s.wantCount("connect", 3*samples*count(!cluster))
			s.wantCount("DEL", 4*count(cluster))
			s.wantCount("check", 0)
			s.wantLogged("level=", 1)
		})
	}
	for name, c := range map[string]struct {
		cluster bool
		fault   func(*scene)
		logged  string
	}{
		"the address fails":      {false, func(s *scene) { s.locked(func() { s.down = true }) }, unverified},
		"the verification fails": {false, func(s *scene) { s.refuse("verify", "ERR broken") }, unverified},
		"the announcement fails": {false, func(s *scene) { s.loseMarks(); s.refuse("check", "ERR broken") }, unverified},
		"the deletion fails":     {true, func(s *scene) { s.refuse("DEL", "ERR broken") }, undeleted},
		"no client can delete":   {true, func(s *scene) { s.locked(func() { s.down = true }) }, undeleted},
	} {
		stage{cluster: c.cluster}.play(t, name, func(t *testing.T, s *scene) {
			s.write("t")
			c.fault(s)
			s.stop()
			s.wantLogged(c.logged, 1)
		})
	}
	stage{cluster: true}.play(t, "Redis has a problem", func(t *testing.T, s *scene) {
		s.write("t")
		s.refuse("check", "OOM full")
		s.watch(3.25)
		s.stop()
		s.wantCount("DEL", 0)
	})
	stage{}.play(t, "Redis is slow", func(t *testing.T, s *scene) {
		s.write(topicsOn("a", 10*maxQueries/2)...)
		s.loseMarks()
		s.setFault(func(c *received) {
			if c.kind == "last" {
				c.delay = 700 * time.Millisecond
			}
		})
		before := time.Now()
		if s.stop(); time.Since(before) > stopTime+time.Second {
			t.Errorf("the stop has taken %v, want about %v", time.Since(before), stopTime)
		}
		s.wantLogged(unverified, 1)
	})
}
