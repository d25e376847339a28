//go:build e2e

package balancer

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/skein-mesh/skein/tests/process"
)

// edgesName is the name of all edges. HAProxy ignores the search domains of resolv.conf,
// so only the full name leads to them.
const edgesName = "skein-edges.skein.svc.cluster.local"

// nameserver starts a DNS server that knows the addresses of edgesName. It returns its
// own address.
func nameserver(t *testing.T, hosts []string, latency time.Duration) string {
	t.Helper()
	conn, err := new(net.ListenConfig).ListenPacket(t.Context(), "udp", process.Addresses(t, 1)[0])
	if err != nil {
		t.Fatal(err)
	}
	respond := func(w dns.ResponseWriter, request *dns.Msg) {
		response := new(dns.Msg)
		response.SetReply(request)
		switch q := request.Question[0]; {
		case q.Name != edgesName+".":
			response.Rcode = dns.RcodeNameError
		case q.Qtype == dns.TypeA:
			for _, host := range hosts {
				header := dns.RR_Header{Name: q.Name, Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: 5}
				response.Answer = append(response.Answer, &dns.A{Hdr: header, A: net.ParseIP(host)})
			}
		}

		<-time.After(latency)
		_ = w.WriteMsg(response) // HAProxy tries again
	}
	server := &dns.Server{PacketConn: conn, Handler: dns.HandlerFunc(respond)}
	done := make(chan error, 1)
	go func() { done <- server.ActivateAndServe() }()
	t.Cleanup(func() {
		_ = conn.Close()
		<-done
	})
	return conn.LocalAddr().String()
}

// TestHAProxyFindsAllEdges checks that every address of EDGES gets clients, also if there
// are more than a few.
func TestHAProxyFindsAllEdges(t *testing.T) {
	t.Parallel()
	var stubs []*stub
	var hosts []string
	for range 25 {
		s := newStub(t, "up ready 100%")
		stubs, hosts = append(stubs, s), append(hosts, s.host)
	}
	server := nameserver(t, hosts, 0)
	for _, file := range []string{"http.cfg", "tcp.cfg"} {
		t.Run(file, func(t *testing.T) {
			text := shipped(t, "haproxy/"+file)
			if !strings.Contains(text, "parse-resolv-conf") {
				t.Fatal("HAProxy does not use the DNS servers of its machine")
			}
			config := filepath.Join(t.TempDir(), file)
			if err := os.WriteFile(config, []byte(strings.Replace(text, "parse-resolv-conf", "nameserver test "+server, 1)), 0o600); err != nil {
				t.Fatal(err)
			}
			lb := launch(t, config, "EDGES="+edgesName)
			process.Eventually(t, timeout, fmt.Sprintf("HAProxy uses %d edges", len(stubs)), func() bool {
				up := 0
				for _, s := range lb.servers(t) {
					if s.status == "UP" {
						up++
					}
				}
				return up == len(stubs)
			})
			before := make([]int64, len(stubs))
			for i, s := range stubs {
				before[i] = s.served.Load()
			}
			if failed := visit(t, lb.listen, 3*len(stubs)); failed > 0 {
				t.Errorf("%d visits failed", failed)
			}
			for i, s := range stubs {
				if s.served.Load() == before[i] {
					t.Errorf("edge %d got no client", i+1)
				}
			}
		})
	}
}
