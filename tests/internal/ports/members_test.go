//go:build e2e

package ports

import (
	"encoding/base64"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/serf/serf"

	"github.com/skein-mesh/skein/tests/process"
)

// join tries to become a member by gossip, with and without the key. Gossip can carry no other credential.
func (f *fleet) join(t *testing.T, e endpoint) {
	t.Helper()
	f.judgeAddress(t, gossip, e.address)

	for name, c := range map[string]caller{"stranger": stranger, "member": member} {
		config := memberlist.DefaultLocalConfig()
		config.Name = name + "-at-" + e.process.ID
		config.Label = "skein"
		config.BindAddr, config.BindPort = f.host, 0
		config.DelegateProtocolMin, config.DelegateProtocolVersion = serf.ProtocolVersionMin, serf.ProtocolVersionMax
		config.DelegateProtocolMax = serf.ProtocolVersionMax
		config.LogOutput = io.Discard

		if c == member && (f.auth != "" || f.tls) {
			key, err := base64.StdEncoding.DecodeString(sharedKey)
			must(t, err)
			config.SecretKey = key
		}

		list, err := memberlist.Create(config)
		must(t, err)
		_, _ = list.Join([]string{e.address}) // a stranger can become a member without being able to read the response

		joined := func() bool { return strings.Contains(e.process.Output.String(), "EventMemberJoin: "+config.Name) }
		process.Eventually(t, process.Patience, e.String()+" accepts or refuses "+c.name, func() bool {
			return joined() || c == stranger && strings.Contains(e.process.Output.String(), "gossip_key")
		})
		must(t, list.Shutdown())
		f.judge(t, e.String(), need{column: gossip}, c, joined())
	}
}

// commandAgent checks that the port for HAProxy only reports, whatever it receives.
func (f *fleet) commandAgent(t *testing.T, e endpoint) {
	t.Helper()
	for range 2 {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", e.address)
		must(t, err)
		_, err = io.WriteString(conn, "drain\n")
		must(t, err)

		line, err := io.ReadAll(conn)
		must(t, err)
		must(t, conn.Close())
		if !strings.HasPrefix(string(line), "up ready ") {
			t.Errorf("%s responds %q, want the weight of a ready edge", e, line)
		}
	}
}
