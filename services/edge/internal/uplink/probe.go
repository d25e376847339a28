package uplink

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/pkg/ring"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// An edge attaches only to the routers in its views, so it would never notice a router at one of its seeds that is
// not in their gossip. It probes such seeds instead. A probe names the routers that the edge serves, so that its
// receiver can tell whether it is outside the fleet (docs/decisions/0028).

const (
	// probeInterval is the time between probes of an address with no server, or with a router of another group. A
	// router that starts alone must get a probe within the 1.5 s before it serves.
	probeInterval = 750 * time.Millisecond
	// aliasInterval is that time for an address that has led to the edge's own routers, or to a connected site.
	aliasInterval = 3 * time.Second
	// leadTime is how long the edge probes a router to which an address has led. A load balancer rarely picks
	// the same router again, and never after it was corrected.
	leadTime = time.Minute
	// choiceTime is how long a newly found router of another group keeps its vote, so that a new edge can still choose
	// that group. After that, a restart of the edge's own routers must not move the edge.
	choiceTime = 2 * time.Second
	// maxProbePause limits the backoff at a server that rejects probes, and may log each attempt.
	maxProbePause = 5 * time.Minute
	probeTimeout  = 2 * time.Second
)

// prober keeps a probe for each address that may lead to another group of routers, and turns the responses into
// findings. The goroutine of [Uplink.Run] owns it. Other goroutines use only uplink and the two atomic fields, whose
// values are replaced as a whole and never modified.
type prober struct {
	uplink    *Uplink
	probes    map[string]*probe         // by address
	foreign   map[ring.Member]time.Time // since when each router has belonged to another group
	stranding stranding

	request  atomic.Pointer[meshv1.ProbeRequest] // what the probes send
	findings atomic.Value                        // a map by subject
}

// probe holds the latest results for one address. Its own goroutine writes them in [prober.run], and
// [prober.reconcile] reads them. A lead is the address of a router that a response has listed; it gets a probe too.
type probe struct {
	address string
	cancel  context.CancelFunc

	mu       sync.Mutex            // guards the fields below
	response *meshv1.ProbeResponse // nil after an error
	resolved []string              // the sorted addresses of its host
	leads    map[string]time.Time  // when a response last had each address
}

// Findings describes the groups of routers that are separate from the fleet.
func (u *Uplink) Findings() []*adminv1.Finding {
	found, _ := u.prober.findings.Load().(map[string]*adminv1.Finding)
	return slices.Collect(maps.Values(found))
}

// reconcile acts on the latest responses, and starts and stops probes.
func (p *prober) reconcile(ctx context.Context) {
	u := p.uplink
	if u.deps.Probe == nil {
		return
	}

	serves, own, others := u.core.served()
	request := &meshv1.ProbeRequest{Edge: u.cfg.ID, Serves: serves}
	seeds := u.deps.Seeds.Addresses()
	wanted := p.targets(slices.Concat(seeds, others), own)

	// Routers of other groups lose their vote, so that they cannot draw the edge away from its fleet.
	// foreign has all of them, and outside is true for those that have already lost the vote; see choiceTime.
	outside := map[ring.Member]bool{}
	foreign := map[ring.Member]time.Time{}
	found := map[string]*adminv1.Finding{}
	for _, address := range wanted {
		response, _ := p.probes[address].result()
		for _, r := range response.GetGroup() {
			request.Reaches = append(request.Reaches, r.GetId())
			if !slices.Contains(own, r.GetAddress()) {
				m := ring.Member{ID: r.GetId(), Incarnation: r.GetIncarnation()}
				foreign[m] = cmp.Or(p.foreign[m], time.Now())
				outside[m] = outside[m] || response.GetOutside() || time.Since(foreign[m]) >= choiceTime
			}
		}
		if f := response.GetFinding(); f != nil {
			found[f.GetSubject()] = f
		}
	}
	p.foreign = foreign
	u.core.locked(func() { u.core.fleet.setOutside(outside) })

	stranded := p.stranding.update(time.Now(), u.cfg.ID, serves, p.destinations(seeds, own))
	p.stranding.log(ctx, u.deps.Log, time.Now(), stranded)
	request.Stranded = stranded != nil
	p.report(ctx, found, stranded)

	// After finding another group, the edge probes its own routers too, so that they learn of that group.
	if len(request.GetReaches()) > 0 {
		wanted = append(wanted, own...)
	}
	if len(serves) == 0 {
		wanted = nil
	}
	p.request.Store(request)
	p.startAndStop(ctx, wanted)
}

// served describes the edge's group for the prober. routers has the ready routers of the adopted view, and is empty
// unless the edge is ready and attached. own has the addresses of all routers in the reported views that match the
// adopted one, and others has the addresses in the remaining views.
func (c *core) served() (routers []*meshv1.Member, own, others []string) {
	c.mu.Lock()
	defer c.mu.Unlock()

	for stream := range c.fleet.attached {
		addresses := &others
		if stream.view.hash == c.fleet.adopted.hash {
			addresses = &own
		}
		for _, m := range stream.view.members {
			if m.Role == cluster.RoleRouter && !slices.Contains(*addresses, m.Address) {
				*addresses = append(*addresses, m.Address)
			}
		}
	}

	if c.reach.ready && len(own) > 0 {
		for _, m := range c.fleet.adopted.members {
			if m.Role == cluster.RoleRouter && m.State == cluster.StateReady {
				routers = append(routers, &meshv1.Member{Id: m.ID, Incarnation: m.Incarnation, Address: m.Address})
			}
		}
	}
	return routers, own, others
}

// targets returns the given addresses and all that their probes have led to, directly or indirectly. It omits the
// addresses in own.
func (p *prober) targets(addresses, own []string) (all []string) {
	for i := 0; i < len(addresses); i++ {
		address := addresses[i]
		if slices.Contains(own, address) || slices.Contains(all, address) {
			continue
		}

		_, further := p.probes[address].result()
		all = append(all, address)
		addresses = append(addresses, further...)
	}
	return all
}

// destinations returns where each seed leads, and where each IP address of its host leads.
func (p *prober) destinations(seeds, own []string) (all []destination) {
	for _, seed := range seeds {
		resolved := p.probes[seed].addresses()
		for _, address := range append([]string{seed}, resolved...) {
			response, _ := p.probes[address].result()
			d := destination{name: address, own: slices.Contains(own, address), others: response.GetGroup()}
			if address == seed && !slices.Contains(resolved, seed) {
				// The seed is a host name. With other IP addresses, it counts as another destination.
				d.name += strings.Join(resolved, " ")
			}
			// A router lists its group only if that group is separate from the edge's routers.
			knowsOwnRouters := response != nil && len(d.others) == 0
			d.own = d.own || knowsOwnRouters
			all = append(all, d)
		}
	}
	return all
}

// startAndStop runs a probe for each wanted address, and no other.
func (p *prober) startAndStop(ctx context.Context, wanted []string) {
	for address, pr := range p.probes {
		if !slices.Contains(wanted, address) {
			pr.cancel()
			delete(p.probes, address)
		}
	}

	for _, address := range wanted {
		if p.probes[address] == nil {
			ctx, cancel := context.WithCancel(ctx)
			pr := &probe{address: address, cancel: cancel, leads: map[string]time.Time{}}
			p.probes[address] = pr
			p.uplink.running.Go(func() { p.run(ctx, pr) })
		}
	}
}

// report stores the findings for [Uplink.Findings], and logs those that routers have newly reported. stranded may be
// nil.
func (p *prober) report(ctx context.Context, found map[string]*adminv1.Finding, stranded *adminv1.Finding) {
	logged, _ := p.findings.Load().(map[string]*adminv1.Finding)
	for subject, f := range found {
		if logged[subject] == nil {
			p.uplink.deps.Log.WarnContext(ctx, "the option routers leads to two groups of routers",
				"problem", f.GetText(), "fix", f.GetAdvice())
		}
	}

	if stranded != nil {
		found[stranded.GetSubject()] = stranded
	}
	p.findings.Store(found)
}

// run repeats a probe until ctx ends. Errors are normal, because a list may have old and spare addresses.
func (p *prober) run(ctx context.Context, pr *probe) {
	rejections := wait.Backoff{First: aliasInterval, Max: maxProbePause, Shorter: 0.2}
	var pause time.Duration
	for wait.Sleep(ctx, pause) {
		err := p.connect(ctx, pr)
		if err != nil {
			p.uplink.deps.Log.DebugContext(ctx, "probe failed", "address", pr.address, "error", err)
		}

		switch {
		case err == nil:
			rejections.Failures = 0
			pause = wait.Jitter(aliasInterval, 0.2, 0)
		case vacant(err):
			pause = wait.Jitter(probeInterval, 0.2, 0)
		default:
			pause = rejections.Next()
		}
	}
}

// vacant reports whether a call has reached no server. gRPC keeps only the text of the cause.
func vacant(err error) bool {
	text := err.Error()
	return status.Code(err) == codes.DeadlineExceeded ||
		strings.Contains(text, "while dialing") || strings.Contains(text, "resolver")
}

// connect probes over a new connection. It continues only if the address is that of a router of another group,
// because a name or a load balancer may lead elsewhere the next time.
func (p *prober) connect(ctx context.Context, pr *probe) error {
	resolved, err := p.resolve(ctx, pr.address)
	if err != nil {
		pr.record(nil, nil)
		return fmt.Errorf("name resolver: %w", err)
	}

	conn, err := p.uplink.deps.Probe(pr.address)
	if err != nil {
		return err
	}
	defer conn.Close() //nolint:errcheck // its calls are complete

	direct := func(r *meshv1.Member) bool { return r.GetAddress() == pr.address }
	for {
		call, cancel := context.WithTimeout(ctx, probeTimeout)
		response, err := meshv1.NewProbeServiceClient(conn).Probe(call, p.request.Load())
		cancel()
		pr.record(resolved, response)

		if !slices.ContainsFunc(response.GetGroup(), direct) {
			return err
		}
		if !wait.Sleep(ctx, wait.Jitter(probeInterval, 0.2, 0)) {
			return err
		}
	}
}

// resolve finds all addresses of a name, because gRPC only connects to the first one that responds.
func (p *prober) resolve(ctx context.Context, address string) (all []string, err error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil || p.uplink.deps.Resolve == nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	ips, err := p.uplink.deps.Resolve(ctx, host)
	for _, ip := range slices.Sorted(slices.Values(ips)) {
		all = append(all, net.JoinHostPort(ip, port))
	}
	return all, err
}

// record stores a response. A name with new addresses loses its leads, so that a correction takes effect at once.
func (pr *probe) record(resolved []string, response *meshv1.ProbeResponse) {
	pr.mu.Lock()
	defer pr.mu.Unlock()

	changed := !slices.Equal(resolved, pr.resolved)
	maps.DeleteFunc(pr.leads, func(_ string, last time.Time) bool { return changed || time.Since(last) > leadTime })

	pr.response = response
	pr.resolved = resolved
	for _, r := range response.GetGroup() {
		pr.leads[r.GetAddress()] = time.Now()
	}
}

// result returns the latest response, and the further addresses that the probe has found. pr may be nil.
func (pr *probe) result() (response *meshv1.ProbeResponse, further []string) {
	if pr == nil {
		return nil, nil
	}

	pr.mu.Lock()
	defer pr.mu.Unlock()
	if len(pr.resolved) > 1 {
		further = slices.Clone(pr.resolved)
	}
	return pr.response, slices.AppendSeq(further, maps.Keys(pr.leads))
}

// addresses returns the resolved addresses of the probed host. pr may be nil. The caller must not change the slice.
func (pr *probe) addresses() []string {
	if pr == nil {
		return nil
	}
	pr.mu.Lock()
	defer pr.mu.Unlock()
	return pr.resolved
}
