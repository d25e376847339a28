package server

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// visitor connects without a token, joins a topic and pushes, without waiting for replies. ended waits
// until the client has lost its channel.
type visitor func(ctx context.Context, f *changing) (ended func() error, _ error)

const joinAndPush = `["1","1","t:1","phx_join",{}]` + "\n" + `["1","2","t:1","e",{}]`

// lost reports whether frames reject that join, or end its channel.
func lost(frames string) bool {
	return strings.Contains(frames, "phx_error") || strings.Contains(frames, `"1","t:1","phx_reply",{"response":{"reason"`)
}

func overWebSocket(ctx context.Context, f *changing) (func() error, error) {
	s, err := f.connect("")
	if err != nil || s.Conn == nil {
		return nil, fmt.Errorf("no socket: %w", err)
	}
	context.AfterFunc(ctx, func() { s.Close() })
	for frame := range strings.Lines(joinAndPush) {
		if err := s.Text(frame); err != nil {
			return nil, err
		}
	}
	return func() error {
		_ = s.SetDeadline(time.Time{}) // ctx closes the socket
		for {
			if _, frame, err := s.Read(); err != nil || lost(string(frame)) {
				return err
			}
		}
	}, nil
}

func (f *changing) request(ctx context.Context, method, path, body string) (*http.Response, error) {
	r, err := http.NewRequestWithContext(ctx, method, "http://"+f.address+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.Header.Set("Content-Type", "application/x-ndjson")
	r.Close = true
	return new(http.Client).Do(r)
}

func overLongPoll(ctx context.Context, f *changing) (func() error, error) {
	var reply struct {
		Status   int
		Token    string
		Messages []string
	}
	path := "/socket/longpoll?vsn=2.0.0"
	call := func(method, body string) error {
		response, err := f.request(ctx, method, path, body)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		return json.NewDecoder(response.Body).Decode(&reply)
	}
	if err := call(http.MethodGet, ""); err != nil {
		return nil, err
	}
	path += "&token=" + url.QueryEscape(reply.Token)
	return func() error {
		for reply.Status != http.StatusGone && !lost(fmt.Sprint(reply.Messages)) {
			if err := call(http.MethodGet, ""); err != nil {
				return err
			}
		}
		return nil
	}, call(http.MethodPost, joinAndPush)
}

func overStream(ctx context.Context, f *changing) (func() error, error) {
	response, err := f.request(ctx, http.MethodGet, "/socket/sse?topic=t:1", "") // ctx closes its body
	return func() error {
		_, err := io.Copy(io.Discard, response.Body) // a stream ends with its channel
		return err
	}, err
}

// Clients of all transports come and go during reloads. The last one forbids their topic, also for joins in flight.
func TestReloadsBesideTraffic(t *testing.T) {
	const (
		common = `token_secrets: KEYS; connect: open; check_origin: off; sse: true; idle_timeout: 1h; ` +
			`namespaces: [{topics: "t:ada", join: open, push: relay}, {topics: "t:*", `
		visits = 24 // of each transport
	)
	f := startChanging(t, common+"join: open, push: relay}]")
	steady, err := f.connect("")
	if err != nil || !strings.Contains(steady.send("phx_join", "{}"), `"ok"`) {
		t.Fatal("no join:", err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	var clients sync.WaitGroup
	var done atomic.Int64
	visitors := []visitor{overWebSocket, overLongPoll, overStream}
	for _, visit := range visitors {
		clients.Go(func() {
			for i := range visits {
				own, leave := context.WithCancel(ctx)
				ended, err := visit(own, f)
				done.Add(1)
				clients.Go(func() {
					defer leave()
					if err == nil && i%2 == 0 {
						err = ended()
					}
					if err != nil {
						t.Error(err)
					}
				})
			}
		})
	}
	changes := []string{
		"join: open, push: handler, handler: HANDLER}]; events_handler: HANDLER",
		"join: open, push: relay, history: {size: 5}, latest_events: [e]}]; outbox_bytes: 1MiB",
		"join: open, push: relay, sender: from}]; token_issuer: us; sockets_per_ip: 1000",
		"join: open, push: deny}]; compress: true",
	}
	for i := 0; i < len(changes) || done.Load() < int64(len(visitors)*visits*3/4); i++ {
		f.reload(common + changes[i%len(changes)])
	}
	f.reload(common + "join: token, push: relay}]")
	clients.Wait()
	if got := steady.send("e", "{}"); !strings.Contains(got, `"ok"`) || strings.Contains(got, "phx_error") {
		t.Errorf("the channel of the unchanged namespace got %s", got)
	}
}
