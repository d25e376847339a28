package uplink

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/pkg/ring"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// An edge attaches only to the routers in its views, so it would never notice a router at one of its seeds that is
// not in their gossip. It probes such seeds instead. The routers draw the conclusions (docs/decisions/0028).

const (
	// probeInterval applies to vacant addresses and to other groups. A router that starts alone must get a probe
	// within the 1.5 s before it serves.
	probeInterval = 750 * time.Millisecond
	// aliasInterval applies to a name or a load balancer that has led to the edge's own routers.
	aliasInterval = 3 * time.Second
	// maxProbePause limits the backoff at a server that rejects probes, and may log each attempt.
	maxProbePause = 5 * time.Minute
	probeTimeout  = 2 * time.Second
)

// prober keeps a probe for each address that may lead to another group of routers.
// [Uplink.Run] owns its maps.
type prober struct {
	uplink *Uplink
	probes map[string]*probe           // by address
	logged map[string]*adminv1.Finding // by subject

	request  atomic.Pointer[meshv1.ProbeRequest]
	findings atomic.Pointer[[]*adminv1.Finding]
}

// probe calls one address.
type probe struct {
	address string
	own     bool // the address is that of a router that the edge serves
	cancel  context.CancelFunc
	conn    *grpc.ClientConn // owned by its goroutine

	mu       sync.Mutex            // guards the fields below
	response *meshv1.ProbeResponse // nil after an error
	resolved []string              // the addresses of a name that has several
}

// Findings describes the groups of routers that are separate from the fleet.
func (u *Uplink) Findings() []*adminv1.Finding {
	if found := u.prober.findings.Load(); found != nil {
		return *found
	}
	return nil
}

// reconcile acts on the latest responses, and starts and stops probes. It returns the addresses to attach to.
func (p *prober) reconcile(ctx context.Context) (invitations []string) {
	u := p.uplink
	if u.deps.Probe == nil {
		return nil
	}
	serves, own, others := u.core.served()
	request := &meshv1.ProbeRequest{Edge: u.cfg.ID, Serves: serves}
	wanted := p.targets(slices.Concat(u.deps.Seeds.Addresses(), others), own)
	outside, found := map[ring.Member]bool{}, map[string]*adminv1.Finding{}
	for _, address := range wanted {
		response, _ := p.probes[address].result()
		for _, r := range response.GetGroup() {
			request.Reaches = append(request.Reaches, r.GetId())
			if response.GetOutside() && !slices.Contains(own, r.GetAddress()) {
				outside[ring.Member{ID: r.GetId(), Incarnation: r.GetIncarnation()}] = true
			}
		}
		if f := response.GetFinding(); f != nil {
			found[f.GetSubject()] = f
		}
		if response.GetAttach() && !slices.Contains(others, address) {
			invitations = append(invitations, address)
		}
	}
	u.core.setOutside(outside)
	p.report(ctx, found)
	if len(request.GetReaches()) > 0 { // its own routers need to know that it lists both groups
		wanted = append(wanted, own...)
	}
	if len(serves) == 0 {
		wanted = nil
	}
	p.request.Store(request)
	p.keep(ctx, wanted, own)
	return invitations
}

// targets returns the given addresses and all that their probes have led to, except for the own ones.
func (p *prober) targets(addresses, own []string) (all []string) {
	for i := 0; i < len(addresses); i++ {
		if address := addresses[i]; !slices.Contains(own, address) && !slices.Contains(all, address) {
			_, further := p.probes[address].result()
			all, addresses = append(all, address), append(addresses, further...)
		}
	}
	return all
}

// keep runs a probe for each wanted address, and no other.
func (p *prober) keep(ctx context.Context, wanted, own []string) {
	for address, pr := range p.probes {
		if !slices.Contains(wanted, address) || pr.own != slices.Contains(own, address) {
			pr.cancel()
			delete(p.probes, address)
		}
	}
	for _, address := range wanted {
		if p.probes[address] == nil {
			p.start(ctx, &probe{address: address, own: slices.Contains(own, address)})
		}
	}
}

func (p *prober) start(ctx context.Context, pr *probe) {
	ctx, pr.cancel = context.WithCancel(ctx)
	p.probes[pr.address] = pr
	p.uplink.running.Go(func() { p.run(ctx, pr) })
}

// report publishes the findings, and logs the new ones.
func (p *prober) report(ctx context.Context, found map[string]*adminv1.Finding) {
	for subject, f := range found {
		if p.logged[subject] == nil {
			p.uplink.deps.Log.WarnContext(ctx, "the option routers leads to two groups; check join of the routers",
				"problem", f.GetText(), "fix", f.GetAdvice())
		}
	}
	p.logged = found
	p.findings.Store(new(slices.Collect(maps.Values(found))))
}

// run repeats a probe until ctx ends. Errors are normal, because a list may have old and spare addresses.
func (p *prober) run(ctx context.Context, pr *probe) {
	defer pr.disconnect()
	rejections := wait.Backoff{First: aliasInterval, Max: maxProbePause, Shorter: 0.2}
	for pause := time.Duration(0); wait.Sleep(ctx, pause); {
		response, err := p.call(ctx, pr)
		pr.record(response)
		pause = wait.Jitter(probeInterval, 0.2, 0)
		if err != nil {
			p.uplink.deps.Log.DebugContext(ctx, "probe failed", "address", pr.address, "error", err)
		}
		switch {
		case err == nil && (pr.own || len(response.GetGroup()) > 0):
			rejections.Failures = 0
			continue // on the same connection, so that a load balancer cannot hide the group again
		case err == nil, status.Code(err) == codes.Unimplemented:
			rejections.Failures, pause = 0, wait.Jitter(aliasInterval, 0.2, 0)
		case !vacant(err):
			pause = rejections.Next()
		}
		pr.disconnect() // the next connection may lead to another router
	}
}

// vacant reports whether a call has reached no server. gRPC keeps only the text of the cause.
func vacant(err error) bool {
	text := err.Error()
	return status.Code(err) == codes.DeadlineExceeded ||
		strings.Contains(text, "while dialing") || strings.Contains(text, "resolver")
}

func (p *prober) call(ctx context.Context, pr *probe) (_ *meshv1.ProbeResponse, err error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if pr.conn == nil {
		if err := p.resolve(ctx, pr); err != nil {
			return nil, fmt.Errorf("name resolver: %w", err)
		}
		if pr.conn, err = p.uplink.deps.Probe(pr.address); err != nil {
			return nil, err
		}
	}
	return meshv1.NewProbeServiceClient(pr.conn).Probe(ctx, p.request.Load())
}

// resolve finds all addresses of a name, because gRPC only connects to the first one that responds.
func (p *prober) resolve(ctx context.Context, pr *probe) error {
	host, port, err := net.SplitHostPort(pr.address)
	if err != nil || p.uplink.deps.Resolve == nil {
		return err
	}
	ips, err := p.uplink.deps.Resolve(ctx, host)
	pr.mu.Lock()
	defer pr.mu.Unlock()
	pr.resolved = nil
	if len(ips) > 1 {
		for _, ip := range ips {
			pr.resolved = append(pr.resolved, net.JoinHostPort(ip, port))
		}
	}
	return err
}

func (pr *probe) record(response *meshv1.ProbeResponse) {
	pr.mu.Lock()
	defer pr.mu.Unlock()
	pr.response = response
}

// result returns the latest response, and the further addresses that the probe has found. pr may be nil.
func (pr *probe) result() (response *meshv1.ProbeResponse, further []string) {
	if pr == nil {
		return nil, nil
	}
	pr.mu.Lock()
	defer pr.mu.Unlock()
	for _, r := range pr.response.GetGroup() {
		further = append(further, r.GetAddress())
	}
	return pr.response, append(further, pr.resolved...)
}

func (pr *probe) disconnect() {
	if pr.conn != nil {
		_ = pr.conn.Close() // its calls are complete
		pr.conn = nil
	}
}
