package redisstore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/rueidis"

	"github.com/skein-mesh/skein/pkg/ring"
	"github.com/skein-mesh/skein/services/router/history"
	"github.com/skein-mesh/skein/services/router/internal/writers"
)

// maxRegistrations is the length of their stream. It covers a lease of 200 routers.
const maxRegistrations = "1000"

// keepRegistered registers this router as a writer, and logs strangers, until ctx ends.
func (s *Store) keepRegistered(ctx context.Context) {
	log, list := s.options.Log, s.options.Writers
	var latest string // id of the previous registration
	var failed bool
	var logged []string
	ticker := time.NewTicker(writers.Interval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		case <-list.Began:
		}
		if self, writes := list.Self(); writes && s.conn.Load() != nil {
			id, err := s.register(ctx, self, latest)
			if err != nil && !failed && ctx.Err() == nil && s.Problem() == "" { // Run logs its problem
				log.WarnContext(ctx, "call of the history store failed", "err", s.explain(err))
			}
			latest, failed = cmp.Or(id, latest), err != nil
		}
		strangers := list.Strangers()
		if slices.ContainsFunc(strangers, func(id string) bool { return !slices.Contains(logged, id) }) {
			log.WarnContext(ctx, "routers outside this fleet write to the same histories; "+
				"give each fleet its own redis-fleet, or repair the network between the routers",
				"routers", strangers, "address", s.hosts)
		}
		logged = strangers
	}
}

// register adds a registration and returns its id. It records those of others that follow the previous one.
func (s *Store) register(ctx context.Context, self writers.Writer, previous string) (id string, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	client, key := s.conn.Load().client, s.root("0")+":writers:"+s.options.Cluster
	add := client.B().Xadd().Key(key).Maxlen().Almost().Threshold(maxRegistrations).Id("*").FieldValue().
		FieldValue("id", self.ID).FieldValue("incarnation", strconv.FormatUint(self.Incarnation, 10)).
		FieldValue("site", self.Site)
	if id, err = client.Do(ctx, add.Build()).ToString(); err != nil {
		return "", fmt.Errorf("register this router: %w", err)
	}
	if previous == "" {
		text, _, _ := strings.Cut(id, "-")
		now, _ := strconv.ParseInt(text, 10, 64) // otherwise the whole stream is read
		previous = strconv.FormatInt(max(now-writers.Lease.Milliseconds(), 0), 10)
	}
	results := client.DoMulti(ctx,
		client.B().Xrange().Key(key).Start(previous).End(id).Build(),
		client.B().Pexpire().Key(key).Milliseconds(history.PositionTTL.Milliseconds()).Build())
	entries, err := results[0].AsXRange()
	if err := cmp.Or(err, results[1].Error()); err != nil {
		return "", fmt.Errorf("read the registered routers: %w", err)
	}
	s.options.Writers.Record(othersIn(entries, self), time.Now())
	return id, nil
}

func othersIn(entries []rueidis.XRangeEntry, self writers.Writer) (others []writers.Writer) {
	for _, e := range entries {
		incarnation, _ := strconv.ParseUint(e.FieldValues["incarnation"], 10, 64) // otherwise it is a stranger
		member := ring.Member{ID: e.FieldValues["id"], Incarnation: incarnation}
		if member != self.Member {
			others = append(others, writers.Writer{Member: member, Site: e.FieldValues["site"]})
		}
	}
	return others
}
