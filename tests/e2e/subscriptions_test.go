//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	backend "github.com/skein-mesh/skein/client"
	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/redistest"
)

// All subscribers print a line for each message, and these texts.
const (
	listening = "Listening"
	mayBeLost = "may be lost"
)

// orderLine is a message of order:*. Its event is a number that increases in each topic.
type orderLine struct{ Topic, Event string }

func printOrder(out io.Writer, topic, event string) {
	fmt.Fprintf(out, "{\"topic\": %q, \"event\": %q}\n", topic, event)
}

// ordersIn returns the events in the output of a subscriber, by topic.
func ordersIn(out *process.Output) map[string][]string {
	events := map[string][]string{}
	for text := range strings.Lines(out.String()) {
		var line orderLine
		if json.Unmarshal([]byte(text), &line) == nil {
			events[line.Topic] = append(events[line.Topic], line.Event)
		}
	}
	return events
}

func subscribeWithGo(ctx context.Context, c *backend.Client, out io.Writer) {
	for m, err := range c.Subscribe(ctx, backend.Subscription{
		Topics:        []string{"order:*"},
		OnSubscribed:  func(router string) { fmt.Fprintln(out, listening, router) },
		OnInterrupted: func(err error) { fmt.Fprintln(out, mayBeLost, err) },
	}) {
		if err != nil {
			fmt.Fprintln(out, mayBeLost, err)
		}
		printOrder(out, m.Topic, m.Event)
	}
}

// subscribeOverHTTP follows docs/subscribing.md, at one router after the other.
func subscribeOverHTTP(ctx context.Context, addresses []string, out io.Writer) {
	token, news := "", listening
	for i := 0; wait.Sleep(ctx, 100*time.Millisecond); i++ {
		body := strings.NewReader(fmt.Sprintf(`{"topics": [{"pattern": "order:*"}], "resume_token": %q}`, token))
		url := "http://" + addresses[i%len(addresses)] + "/v1/subscribe"
		request, _ := http.NewRequestWithContext(ctx, http.MethodPost, url, body)
		response, err := new(http.Transport).RoundTrip(request)
		if err != nil {
			continue
		}
		for lines := json.NewDecoder(response.Body); ; {
			var line struct {
				Result *struct {
					Subscribed *struct{ Continued bool }
					Message    *orderLine
					Token      string `json:"resume_token"`
				}
			}
			if lines.Decode(&line) != nil || line.Result == nil {
				break
			}
			if s := line.Result.Subscribed; s != nil && !s.Continued {
				fmt.Fprintln(out, news)
				news = mayBeLost
			} else if m := line.Result.Message; m != nil {
				printOrder(out, m.Topic, m.Event)
			}
			token = line.Result.Token
		}
		response.Body.Close()
	}
}

// publishOrders publishes to topics with and without a history until ctx ends. It returns the acknowledged events.
func publishOrders(ctx context.Context, c *backend.Client) map[string][]string {
	acked := map[string][]string{}
	for n := 0; n < 5000 && wait.Sleep(ctx, 20*time.Millisecond); n++ {
		var batch []backend.Message
		for _, topic := range []string{fmt.Sprint("order:", n%7), fmt.Sprint("order:plain:", n%5), fmt.Sprint("order:n", n)} {
			batch = append(batch, backend.Message{Topic: topic, Event: fmt.Sprint(n)})
		}
		results, _ := c.PublishBatch(context.WithoutCancel(ctx), batch) // each result has its error
		for i, result := range results {
			if result.Err == nil {
				acked[batch[i].Topic] = append(acked[batch[i].Topic], batch[i].Event)
			}
		}
	}
	return acked
}

// wrongOrders describes a topic whose acknowledged events have not arrived once and in order.
func wrongOrders(out *process.Output, acked map[string][]string) string {
	received := ordersIn(out)
	for topic, want := range acked {
		got := slices.DeleteFunc(received[topic], func(event string) bool { return !slices.Contains(want, event) })
		if !slices.Equal(got, want) {
			return fmt.Sprintf("%s: got %v, want %v", topic, got, want)
		}
	}
	return ""
}

// startSubscribers starts the subscribers that are programs.
func startSubscribers(t *testing.T, f *fleet, stubs string) map[string]*process.Output {
	t.Helper()
	root, all := process.Root(), strings.Join(f.grpc(), ",")
	python := []string{"python3", root + "/tests/e2e/testdata/subscriber.py", root + "/docs/subscribing.md", "ipv4:" + all}
	outputs := map[string]*process.Output{}
	for _, p := range []*process.Process{
		newProcess(t, "tail", "skein", "", "tail", "order:*", "-o", "json", "--router", f.routers[0].grpc),
		process.New(t, "Node", "node", "", root+"/tests/e2e/testdata/subscriber.mjs", all),
		process.New(t, "Python", tool(), "", slices.Concat(python, []string{"round_robin", "0"})...),
		process.New(t, "slow Python", tool(), "", slices.Concat(python, []string{"pick_first", "0.008"})...),
	} {
		p.With("PYTHONPATH=" + stubs).AsGroup().Launch(t)
		outputs[p.ID] = p.Output
	}
	return outputs
}

func TestSubscribersMissNothingWhileAllRoutersRestart(t *testing.T) {
	t.Parallel()
	stubs := t.TempDir()
	generate := exec.CommandContext(t.Context(), tool(), "python3", "-m", "grpc_tools.protoc",
		"-I", filepath.Join(process.Root(), "proto"), "--python_out", stubs, "--grpc_python_out", stubs,
		"skein/router/v1/router.proto", "skein/payload/v1/payload.proto")
	if out, err := generate.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, store := range []string{"memory", "Redis"} {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			flags := []string{"--namespaces", `[{topics: "order:plain:*", join: open, push: relay}, ` +
				`{topics: "order:*", join: open, push: relay, history: {size: 1000}}]`}
			if store == "Redis" {
				flags = append(flags, "--history-store", "redis://"+redistest.Start(t).Host+":6379")
			}
			restartUnderSubscribers(t, stubs, flags)
		})
	}
}

func restartUnderSubscribers(t *testing.T, stubs string, flags []string) {
	t.Helper()
	web := process.Addresses(t, 3)
	f := plan{routers: 3, routerFlags: flags, flags: func(id string) []string {
		if n := slices.Index([]string{"router-1", "router-2", "router-3"}, id); n >= 0 {
			return []string{"--http", web[n], process.OpenAPI}
		}
		return nil
	}}.start(t)
	c, err := backend.New(f.grpc(), backend.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	outputs := startSubscribers(t, f, stubs)
	outputs["Go"], outputs["HTTP"] = &process.Output{}, &process.Output{}
	running.Go(func() { subscribeWithGo(ctx, c, outputs["Go"]) })
	running.Go(func() { subscribeOverHTTP(ctx, web, outputs["HTTP"]) })
	for name, out := range outputs {
		process.Eventually(t, process.Patience, name+" subscribes", func() bool {
			return strings.Contains(out.String(), listening)
		})
	}

	publishing, enough := context.WithCancel(ctx)
	defer enough()
	published := make(chan map[string][]string, 1)
	running.Go(func() { published <- publishOrders(publishing, c) })
	for _, r := range f.routers {
		r.Restart(t)
	}
	enough()
	acked := <-published
	if len(acked) < 20 {
		t.Fatalf("%d topics have acknowledged messages, want at least 20", len(acked))
	}
	patience, stop := context.WithTimeout(ctx, 2*process.Patience)
	defer stop()
	for name, out := range outputs {
		wrong := wrongOrders(out, acked)
		for wrong != "" && wait.Sleep(patience, 200*time.Millisecond) {
			wrong = wrongOrders(out, acked)
		}
		if notices := strings.Count(out.String(), mayBeLost); wrong != "" || notices > 0 {
			t.Errorf("%s: got %d notices of a loss, want none; wrong messages: %q", name, notices, wrong)
		}
	}
	t.Logf("%d subscribers followed %d topics", len(outputs), len(acked))
}
