package api

import (
	"context"
	"fmt"
	"hash/crc32"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/internal/checks"
	"github.com/skein-mesh/skein/internal/cluster"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

const (
	// devRouter is the id of the router in skein dev.
	devRouter = "dev-router"
	// checkInLifetime is the time after which a problem that no reader repeats counts as solved.
	checkInLifetime = 3 * time.Second
	// readerLifetime is the time after which a silent reader counts as gone. It allows for a restart.
	readerLifetime = 30 * time.Second
)

// OutboxReaders is what a router knows about the readers of outbox tables.
type OutboxReaders struct{ service *outboxReaders }

// Findings returns the problems of the readers.
func (o OutboxReaders) Findings() []*adminv1.Finding { return o.service.findings() }

// Active reports whether a reader has checked in lately.
func (o OutboxReaders) Active() bool {
	o.service.mu.Lock()
	defer o.service.mu.Unlock()
	return time.Since(o.service.checkedInAt) < readerLifetime
}

// outboxReaders serves the readers of outbox tables, and keeps their problems for skein doctor.
type outboxReaders struct {
	routerv1.UnimplementedOutboxReaderServiceServer

	// Static after construction.
	membership cluster.Membership
	sites      []uint32 // one checksum for the response of CheckIn, equal in all sites; empty without a bridge

	mu          sync.Mutex // guards the fields below
	checkedInAt time.Time  // when any reader last checked in

	// These have the latest check-in that reported each problem of a [routerv1.CheckInRequest], and its details.
	waitingAt, publicAt, spansAt, alteredAt time.Time
	roles, spanProblem, function            string
	functionUsed                            bool
}

// RegisterOutboxReaders registers the service for the readers of outbox tables. bridged is set if a bridge connects
// this site to the others of the named fleet.
func RegisterOutboxReaders(
	server grpc.ServiceRegistrar, membership cluster.Membership, fleet string, bridged bool,
) OutboxReaders {
	o := &outboxReaders{membership: membership}
	// A row reaches the clients of all sites through any of them. skein dev may have a bridge of its own.
	if bridged && o.membership.Self().ID != devRouter {
		o.sites = []uint32{crc32.ChecksumIEEE([]byte("sites " + fleet))}
	}

	routerv1.RegisterOutboxReaderServiceServer(server, o)
	return OutboxReaders{o}
}

// CheckIn implements skein.router.v1. It identifies the fleet by a checksum of each running router, because
// unrelated fleets often have the same options.
func (o *outboxReaders) CheckIn(_ context.Context, req *routerv1.CheckInRequest) (*routerv1.CheckInResponse, error) {
	o.record(req)

	self := o.membership.Self()
	resp := &routerv1.CheckInResponse{Development: self.ID == devRouter}
	resp.Fleet = append(resp.Fleet, o.sites...)
	for _, m := range append([]cluster.Member{self}, o.membership.Members()...) {
		if m.Role == cluster.RoleRouter {
			resp.Fleet = append(resp.Fleet, crc32.ChecksumIEEE(fmt.Appendf(nil, "%s %s %d", m.ID, m.Address, m.Incarnation)))
		}
	}
	return resp, nil
}

func (o *outboxReaders) record(req *routerv1.CheckInRequest) {
	o.mu.Lock()
	defer o.mu.Unlock()

	o.checkedInAt = time.Now()
	if problem := req.GetSpanProblem(); problem != "" {
		o.spansAt = time.Now()
		o.spanProblem = fmt.Sprintf("%.600s", strings.Join(strings.Fields(problem), " "))
	}
	if req.GetAlteredFunction() != "" {
		o.alteredAt = time.Now()
		o.function = fmt.Sprintf("%.140q", req.GetAlteredFunction())
		o.functionUsed = req.GetFunctionUsed()
	}
	if req.GetWaiting() {
		o.waitingAt = time.Now()
	}
	if roles := req.GetPublicRoles(); len(roles) > 0 {
		o.publicAt = time.Now()
		o.roles = fmt.Sprintf("%.64q", strings.Join(roles, ", "))
	}
}

func (o *outboxReaders) findings() (found []*adminv1.Finding) {
	o.mu.Lock()
	defer o.mu.Unlock()

	if time.Since(o.waitingAt) < checkInLifetime {
		found = append(found, checks.OutboxWaiting.Finding(checks.Details{
			Subject: "outbox", Text: "the outbox waits, because another Skein reads its table",
			Meaning: "Only the clients of the other Skein receive the rows.",
			Advice:  "Give each its own database, or stop the other one. This one then takes over by itself; only skein dev needs a restart.",
		}))
	}

	if time.Since(o.publicAt) < checkInLifetime {
		found = append(found, checks.OutboxPublic.Finding(checks.Details{
			Subject: "outbox", Text: "public roles of the database have rights on skein_outbox: " + o.roles,
			Meaning: "Whoever can write the table can publish to every topic and disconnect users. Whoever can read it sees the messages.",
			Advice:  "Run REVOKE ALL ON skein_outbox FROM these roles, and grant rights only to your backend and to Skein.",
		}))
	}

	if time.Since(o.spansAt) < checkInLifetime {
		found = append(found, checks.SpansLost.Finding(checks.Details{
			Subject: "outbox", Text: "at a reader of the outbox, " + o.spanProblem, Meaning: checks.SpansLostMeaning,
			Advice: "Check the collector, and the endpoint of skein outbox. The reader's log suggests a fix.",
		}))
	}

	if time.Since(o.alteredAt) < checkInLifetime {
		found = append(found, alteredFunction(o.function, o.functionUsed))
	}
	return found
}

// alteredFunction returns the finding for a trigger function that equals no released one.
func alteredFunction(name string, used bool) *adminv1.Finding {
	details := checks.Details{
		Subject: "outbox",
		Text:    "the trigger function " + name + " differs from every released one",
		Meaning: "A migration tool or an edit has changed it, so triggers that call it may publish nothing.",
		Advice: "Run skein outbox migrate as the owner of the outbox, which keeps your triggers. If a migration " +
			"contains the output of skein outbox schema, replace it with the output of this release.",
	}
	if used {
		return checks.TriggerAltered.Finding(details)
	}

	details.Text += ", but no trigger calls it yet"
	return checks.UnusedTriggerAltered.Finding(details)
}
