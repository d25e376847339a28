//go:build e2e

package chaos

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/namespaces"
	"github.com/skein-mesh/skein/tests/process"
)

// Routers listen on all interfaces of hosts whose first private address leads nowhere, or on a second network.
func TestRoutersKnowTheirAddresses(t *testing.T) {
	const nowhere = "10.0.2.15:5000"
	for _, c := range []struct {
		name       string
		shared     bool // the hosts reach the first private addresses of each other
		advertised [2]string
		want       string // as the second router sees them
	}{
		{"the seeds show the network", false, [2]string{}, "ready 10.99.0.11:5000, ready 10.99.0.12:5000"},
		{"an address that works stays", true, [2]string{}, "ready 10.0.2.11:5000, ready 10.0.2.12:5000"},
		{"the first is wrong", false, [2]string{nowhere, ""}, "joining " + nowhere + ", ready 10.99.0.12:5000"},
		{"both are wrong", false, [2]string{nowhere, nowhere}, "joining " + nowhere + ", joining " + nowhere},
	} {
		t.Run(c.name, func(t *testing.T) {
			n := newNetwork(t)
			routers := []*member{{host: n.add(t, "router-1")}, {host: n.add(t, "router-2")}}
			for i, r := range routers {
				first := "10.0.2.15/32"
				if c.shared {
					first = fmt.Sprintf("10.0.2.%d/32", 11+i)
					namespaces.IP(t, "-n "+r.name+" route add 10.0.2.0/24 dev eth0")
				}
				namespaces.IP(t, "-n "+r.name+" addr add "+first+" dev lo")
			}
			for i, r := range routers {
				r.prepare(t, "skein-router", r.name, "--insecure", process.GossipKey, process.RequireKey, process.OpenAPI,
					"--grpc", "0.0.0.0:5000", "--gossip", "0.0.0.0:7946",
					"--admin", r.address+":"+adminPort, "--join", addresses(routers, "7946"),
					"--grpc-advertise", c.advertised[i])
				if r.Launch(t); i == 0 || c.advertised[i] != nowhere { // the first is alone, and so is ready
					r.AwaitReady(t)
				}
			}
			process.Eventually(t, recovery, c.want, func() bool {
				<-time.After(200 * time.Millisecond) // commands take CPU time from the fleet
				return routers[1].routers(t) == c.want
			})
			wrong := slices.Index(c.advertised[:], nowhere)
			if c.advertised[1] == nowhere {
				wrong = 1
			}
			if wrong < 0 {
				return
			}
			r := routers[wrong] // others list it as joining anyway, because they do not reach it
			process.Eventually(t, recovery, "the log and doctor name the option", func() bool {
				<-time.After(200 * time.Millisecond)
				return strings.Contains(r.Output.String(), "owning no topics until they do; check grpc-advertise") &&
					strings.Contains(r.says(t, "doctor"), "grpc-advertise")
			})
			process.Eventually(t, recovery, "a rolling restart stops at the router", func() bool {
				<-time.After(200 * time.Millisecond)
				return strings.Contains(r.unready(t), "check grpc-advertise")
			})
			if own := strings.Split(r.routers(t), ", ")[wrong]; own != "joining "+nowhere {
				t.Errorf("%s says of itself: %s", r.name, own)
			}
		})
	}
}

// The first router starts while the other machine is off, so it has to guess whether they share its first network.
func TestFirstRouterCorrectsItsAddress(t *testing.T) {
	for name, c := range map[string]struct {
		shared bool
		want   string
	}{
		"the machines share it": {true, "ready 10.5.0.11:5000, ready 10.5.0.12:5000"},
		"they do not":           {false, "ready 10.99.0.11:5000, ready 10.99.0.12:5000"},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNetwork(t)
			routers := []*member{{host: n.add(t, "router-1")}, {host: n.add(t, "router-2")}}
			routers[1].unplug(t)
			for i, r := range routers {
				r.plug(t)
				namespaces.IP(t, fmt.Sprintf("-n %s addr add 10.5.0.%d/32 dev lo", r.name, 11+i))
				if c.shared {
					namespaces.IP(t, "-n "+r.name+" route add 10.5.0.0/24 dev eth0")
				}
				r.prepare(t, "skein-router", r.name, "--insecure", process.GossipKey, process.RequireKey, process.OpenAPI,
					"--grpc", "[::]:5000", "--gossip", "[::]:7946",
					"--admin", r.address+":"+adminPort, "--join", addresses(routers, "7946"))
				r.Launch(t)
				r.AwaitReady(t)
			}
			for _, r := range routers {
				process.Eventually(t, recovery, c.want, func() bool {
					<-time.After(200 * time.Millisecond) // commands take CPU time from the fleet
					return r.routers(t) == c.want
				})
			}
		})
	}
}

// unready returns the reason why /readyz fails, or "".
func (m *member) unready(t *testing.T) string {
	t.Helper()
	request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+m.Admin+"/readyz", nil)
	response, err := http.DefaultTransport.RoundTrip(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusOK {
		return ""
	}
	reason, _ := io.ReadAll(response.Body)
	return string(reason)
}

// says returns the output of a command of skein that runs on the host of a router, whatever its status.
func (m *member) says(t *testing.T, args ...string) string {
	t.Helper()
	command := []string{"netns", "exec", m.name, process.Built(t, "skein"), "--router", "127.0.0.1:5000"}
	out, _ := exec.CommandContext(t.Context(), "ip", append(command, args...)...).Output()
	return string(out)
}

// routers returns the states and addresses in the view of a router.
func (m *member) routers(t *testing.T) string {
	t.Helper()
	var members struct {
		Routers []struct{ State, Address string }
	}
	if err := json.Unmarshal([]byte(m.says(t, "members", "-o", "json")), &members); err != nil {
		return err.Error()
	}
	var all []string
	for _, r := range members.Routers {
		all = append(all, r.State+" "+r.Address)
	}
	return strings.Join(all, ", ")
}
