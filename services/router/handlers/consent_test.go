package handlers

import (
	"fmt"
	"log/slog"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/pkg/namespace"
	"github.com/skein-mesh/skein/pkg/telemetry"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
)

// consenting returns a proxy whose handler has one response to all calls.
func consenting(t *testing.T, strict bool, code int, body string) *world {
	t.Helper()
	server := httptest.NewServer(respond(code, body))
	t.Cleanup(server.Close)
	cfg := Config{Calls: webCalls, MinCalls: webCalls, Settings: namespace.Settings{
		Strict: strict, ConnectHandler: server.URL, ConnectTimeout: time.Minute,
		Namespaces: []namespace.Namespace{{Topics: "room:*", Handler: server.URL, Timeout: time.Minute}},
	}}
	cfg.EventsHandler = server.URL
	w := &world{t: t}
	var err error
	deps := Deps{Meter: telemetry.Nop().Meter, Log: slog.New(slog.NewTextHandler(&w.log, nil))}
	if w.Proxy, err = New(cfg, deps); err != nil {
		t.Fatal(err)
	}
	return w
}

func TestOnlyAnObjectOrStatus204IsExplicitConsent(t *testing.T) {
	for _, response := range []struct {
		code     int
		body     string
		explicit bool
	}{
		{200, "{}", true}, {201, "\ufeff {}\n", true}, {204, "", true},
		{200, "", false}, {202, " \n", false}, {200, "null", false}, {200, "[]", false}, {200, "OK", false},
	} {
		for _, method := range append(slices.Clone(methods), "events") {
			for _, strict := range []bool{false, true} {
				t.Run(fmt.Sprint(response, method, strict), func(t *testing.T) {
					w, loose := consenting(t, strict, response.code, response.body), !response.explicit && method != "leave"
					for range 2 {
						var err error
						if method == "events" {
							_, err = w.HandleEvents(t.Context(), &handlerv1.HandleEventsRequest{})
						} else {
							err = w.call(t.Context(), method, "room:1")
						}
						if (err != nil) != (strict && loose) || err != nil && !strings.Contains(err.Error(), "strict") {
							t.Fatalf("got %v", err)
						}
					}
					found := slices.ContainsFunc(w.Findings(), func(f *adminv1.Finding) bool {
						return f.GetCheck() == "loose-consent" && strings.Contains(f.GetAdvice(), "strict: true")
					})
					lines := strings.Count(w.log.String(), "strict: true")
					if want := loose && !strict; found != want || (lines > 0) != want || lines > 1 {
						t.Errorf("finding: %t, log: %s", found, w.log.String())
					}
				})
			}
		}
	}
}
