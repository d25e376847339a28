package attach

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/pkg/queue"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/exchange"
)

func TestAnIncompatibleEdgeCannotStartButKeepsServing(t *testing.T) {
	const way = "upgrade the whole fleet to 0.15.0 first"

	for _, c := range []struct {
		version                  string
		starts, rejected, logged bool
	}{
		{version: "0.14.0", starts: true, rejected: true},
		{version: "0.14.0", logged: true},
		{version: "0.15.0", starts: true},
		{version: "0.15.0"},
	} {
		var log testkit.Log
		x := exchange.New(exchange.Options{ID: "r1", Now: func() time.Time { return time.Unix(1e9, 0) }})
		s := New(x, &meshv1.Hello{Id: "r1", Version: "0.16.0"}, DefaultQueueBytes, slog.New(slog.NewTextHandler(&log, nil)))
		p := &edgeStream{server: s, out: queue.New(s.queueBytes, item.cost)}

		err := p.attach(t.Context(), &meshv1.Hello{Id: "e1", Incarnation: 1, Version: c.version, Bootstrap: c.starts})
		if (err != nil) != c.rejected || c.rejected && !strings.Contains(fmt.Sprint(err), way) {
			t.Errorf("%+v: got %v", c, err)
		}
		if strings.Contains(log.String(), way) != c.logged {
			t.Errorf("%+v: got the log %q", c, log.String())
		}
	}
}
