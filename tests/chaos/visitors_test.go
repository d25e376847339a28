//go:build e2e

package chaos

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/wsclient"
)

// visitors are clients that connect, join, push and leave within some seconds.
type visitors struct {
	fleet  *fleet
	tls    *tls.Config
	client *http.Client

	mu     sync.Mutex
	counts map[string]int
}

func newVisitors(t *testing.T, f *fleet, authority string) *visitors {
	t.Helper()
	roots := x509.NewCertPool()
	if text, err := os.ReadFile(authority); !roots.AppendCertsFromPEM(text) {
		t.Fatalf("%s has no certificate: %v", authority, err)
	}
	return &visitors{
		fleet: f, tls: &tls.Config{RootCAs: roots, ServerName: "edge"}, counts: map[string]int{},
		client: &http.Client{Transport: &http.Transport{}, Timeout: recovery},
	}
}

func (v *visitors) count(name string) int {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.counts[name]++
	return v.counts[name]
}

func (v *visitors) totals() map[string]int {
	v.mu.Lock()
	defer v.mu.Unlock()
	return maps.Clone(v.counts)
}

// visit runs one client. The random number n selects what it does. Most topics are used only once, but
// those with a history repeat, because routers keep their positions for a day.
func (v *visitors) visit(t *testing.T, n int) {
	t.Helper()
	room := fmt.Sprint("room:", n%41)
	var requests []string
	for i, topic := range []string{room, fmt.Sprint("presence:", time.Now().Unix()), fmt.Sprint("ticket:", n), fmt.Sprint("plain:", n)} {
		requests = append(requests,
			fmt.Sprintf(`["%d","%[1]d",%q,"phx_join",{"user_id":"%d","_skein":{"since":null}}]`, i, topic, n),
			fmt.Sprintf(`["%d","push",%q,"note",{"text":%q}]`, i, topic, strings.Repeat("x", n%499)))
	}
	transport := []string{"ws", "ws", "wss", "wss", "longpoll"}[n%5]
	err := v.call(http.MethodPost, v.fleet.routers[n%3].address+":5002/v1/publish", fmt.Sprintf(`{"topic":%q,"event":"note"}`, room), &struct{}{})
	switch {
	case err != nil:
	case transport == "longpoll":
		err = v.poll(n, requests)
	default:
		err = v.socket(n, transport == "wss", requests)
	}
	if err == nil {
		v.count(transport)
	} else if v.count("failed") <= 10 {
		t.Logf("%s: %v", transport, err)
	}
}

// accepted reads until n requests have the reply ok.
func accepted(n int, read func() (string, error)) error {
	for n > 0 {
		text, err := read()
		if err != nil {
			return err
		}
		if strings.Contains(text, `"status":"error"`) || strings.Contains(text, "phx_error") {
			return fmt.Errorf("rejected: %s", text)
		}
		n -= strings.Count(text, `"status":"ok"`)
	}
	return nil
}

// socket stays for up to six seconds. Half of the clients then disappear without a close frame.
func (v *visitors) socket(n int, secure bool, requests []string) error {
	edge := v.fleet.edges[n%3]
	if secure {
		edge = v.fleet.edges[3]
	}
	tcp, err := net.Dial("tcp", edge.address+":4000")
	if err != nil {
		return err
	}
	if secure {
		tcp = tls.Client(tcp, v.tls)
	}
	conn, response, err := wsclient.UpgradeOver(tcp, edge.address, wsclient.Path, nil)
	if conn == nil {
		return fmt.Errorf("status %d: %w", response.Status, err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(recovery))
	for _, r := range requests {
		conn.Text(r)
	}
	err = accepted(len(requests), func() (string, error) {
		_, data, err := conn.Read()
		return string(data), err
	})
	conn.Ending(time.Duration(n%7) * time.Second)
	if n%2 == 0 {
		conn.Text(strings.Replace(requests[0], "phx_join", "phx_leave", 1))
		conn.Send(wsclient.Close, nil)
	}
	return err
}

// poll sends each request to another edge, and abandons its session.
func (v *visitors) poll(n int, requests []string) error {
	var session struct {
		Token    string
		Status   int
		Messages []string
	}
	request := func(method, body string) error {
		n++
		session.Messages = nil
		return v.call(method, v.fleet.edges[n%3].address+":4000/socket/longpoll?vsn=2.0.0&token="+url.QueryEscape(session.Token), body, &session)
	}
	if err := request(http.MethodGet, ""); err != nil {
		return err
	}
	if err := request(http.MethodPost, strings.Join(requests, "\n")); err != nil {
		return err
	}
	return accepted(len(requests), func() (string, error) {
		if err := request(http.MethodGet, ""); err != nil || session.Status != http.StatusOK {
			return "", fmt.Errorf("poll: status %d: %w", session.Status, err)
		}
		return strings.Join(session.Messages, "\n"), nil
	})
}

func (v *visitors) call(method, address, body string, into any) error {
	request, _ := http.NewRequest(method, "http://"+address, strings.NewReader(body))
	if strings.Contains(body, "\n") {
		request.Header.Set("Content-Type", "application/x-ndjson")
	}
	response, err := v.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", request.URL.Path, response.Status)
	}
	return json.NewDecoder(response.Body).Decode(into)
}
