package uplink_test

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/edge/internal/hub"
	"github.com/skein-mesh/skein/services/edge/internal/uplink"
)

// distant is a source that needs time for each response.
type distant struct {
	respond func(topic string) (time.Duration, error)

	mu            sync.Mutex
	running, peak int
}

// ReadHistory implements [uplink.HistorySource].
func (d *distant) ReadHistory(_ []byte, req *meshv1.ReadHistoryRequest, done func(*meshv1.ReadHistoryResponse, error)) {
	d.count(1)
	takes, err := d.respond(req.GetTopic())
	time.AfterFunc(takes, func() {
		d.count(-1)
		done(&meshv1.ReadHistoryResponse{Epoch: 1, Offset: 1, Complete: true}, err)
	})
}

func (d *distant) count(change int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.running += change
	d.peak = max(d.peak, d.running)
}

// crowd counts the results of many reads.
type crowd struct {
	sync.WaitGroup

	failed atomic.Int64
}

func (c *crowd) result() func(*hub.Page, error) {
	c.Add(1)
	return func(_ *hub.Page, err error) {
		if err != nil {
			c.failed.Add(1)
		}
		c.Done()
	}
}

func healthy(string) (time.Duration, error) { return 100 * time.Millisecond, nil }

func TestEveryTopicIsRepairedWhileItsOwnerResponds(t *testing.T) {
	for _, size := range []int{4_000, 40_000} {
		testkit.Bubble(t, func(t *testing.T) {
			source := &distant{respond: healthy}
			r := uplink.NewHistoryReader(source, decode)
			var repairs, join crowd
			for i := range size {
				r.Read(fmt.Sprint(i), at(1), repairs.result())
			}

			began := time.Now()
			r.ReadForClient(nil, "other", at(1), 0, join.result())
			join.Wait()
			if took := time.Since(began); took > 200*time.Millisecond {
				t.Errorf("a join took %s behind %d repairs, want two round trips", took, size)
			}

			repairs.Wait()
			if repairs.failed.Load() != 0 || source.peak != 64 {
				t.Errorf("%d of %d repairs failed, with %d requests at once, want 0 and 64",
					repairs.failed.Load(), size, source.peak)
			}
		})
	}
}

func TestRepairOutlastsTwoFailuresBehindManyOthers(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		var attempts atomic.Int64
		source := &distant{respond: func(topic string) (time.Duration, error) {
			if topic == "0" && attempts.Add(1) <= 2 {
				return time.Millisecond, channel.ErrUnavailable
			}
			return healthy(topic)
		}}
		r := uplink.NewHistoryReader(source, decode)
		var repairs crowd
		for i := range 10_000 {
			r.Read(fmt.Sprint(i), at(1), repairs.result())
		}

		repairs.Wait()
		if repairs.failed.Load() != 0 || attempts.Load() != 3 {
			t.Errorf("%d repairs failed, and the first had %d attempts, want 0 and 3", repairs.failed.Load(), attempts.Load())
		}
	})
}

func TestRepairsFailInTimeHoweverManyWait(t *testing.T) {
	for takes, failure := range map[time.Duration]error{
		10 * time.Millisecond: channel.ErrTimeout, 6 * time.Second: channel.ErrTimeout, 20 * time.Millisecond: channel.ErrOverloaded,
	} {
		for _, size := range []int{1_000, 10_000} {
			testkit.Bubble(t, func(t *testing.T) {
				source := &distant{respond: func(string) (time.Duration, error) { return takes, failure }}
				r := uplink.NewHistoryReader(source, decode)
				var repairs crowd
				began := time.Now()
				for i := range size {
					r.Read(fmt.Sprint(i), at(1), repairs.result())
				}

				repairs.Wait()
				latest := uplink.HistoryTimeout + 2*takes + 100*time.Millisecond
				if took := time.Since(began); took < uplink.HistoryTimeout || took > latest {
					t.Errorf("%d repairs failed after %s, want %s to %s", size, took, uplink.HistoryTimeout, latest)
				}
			})
		}
	}
}

func TestWaitingReadsOfClientsAreBoundedByTheChannels(t *testing.T) {
	const reads = 60_000
	for channels, want := range map[int]int64{10_000: reads - 10_000 - 1<<14 - 64, reads: 0} {
		testkit.Bubble(t, func(t *testing.T) {
			quick := func(string) (time.Duration, error) { return time.Millisecond, nil }
			r := uplink.NewHistoryReader(&distant{respond: quick}, decode)
			r.Channels = func() int { return channels }
			var joins crowd
			for i := range reads {
				result := joins.result()
				r.ReadForClient(nil, fmt.Sprint(i), at(1), 0, func(p *hub.Page, err error) {
					if err != nil && !errors.Is(err, channel.ErrOverloaded) {
						t.Errorf("got %v, want overloaded", err)
					}
					result(p, err)
				})
			}

			joins.Wait()
			if got := joins.failed.Load(); got != want {
				t.Errorf("with %d channels, %d reads were refused, want %d", channels, got, want)
			}
		})
	}
}

func TestJoinsAreServedOrRefusedWhileTheirClientsWait(t *testing.T) {
	for _, repairCount := range []int{0, 10_000} {
		testkit.Bubble(t, func(t *testing.T) {
			const size = 30_000
			r := uplink.NewHistoryReader(&distant{respond: healthy}, decode)
			r.Channels = func() int { return size }
			var repairs, joins crowd
			for i := range repairCount {
				r.Read(fmt.Sprint("repair:", i), at(1), repairs.result())
			}

			began := time.Now()
			for i := range size {
				r.ReadForClient(nil, fmt.Sprint(i), at(1), 0, joins.result())
			}
			joins.Wait()
			took, served := time.Since(began), size-joins.failed.Load()
			if took > 7*time.Second || served < 1_800 {
				t.Errorf("%d joins were served, and the last has waited %s, want at least 1,800 and 7s", served, took)
			}

			repairs.Wait()
			if got := repairs.failed.Load(); got != 0 {
				t.Errorf("%d repairs failed, want 0", got)
			}
		})
	}
}

func TestResponseDoesNotWaitForACrowd(t *testing.T) {
	for _, size := range []int{1_000, 10_000} {
		testkit.Bubble(t, func(t *testing.T) {
			o := &owner{last: 1, oldest: 1, page: 1}
			r := uplink.NewHistoryReader(o, decode)
			var joins sync.WaitGroup
			joins.Add(size)
			for range size {
				r.ReadForClient(nil, "t", at(1), 0, func(*hub.Page, error) {
					time.Sleep(time.Millisecond) // virtual time
					joins.Done()
				})
			}

			began := time.Now()
			o.respond()
			if took := time.Since(began); took != time.Millisecond {
				t.Errorf("the source has waited %s for %d joins, want the time of the first", took, size)
			}
			joins.Wait()
		})
	}
}
