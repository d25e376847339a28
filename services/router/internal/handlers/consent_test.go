package handlers

import (
	"fmt"
	"log/slog"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/telemetry"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
)

// consenting returns a proxy whose handler has one response to all calls.
func consenting(t *testing.T, code int, body string) *world {
	t.Helper()
	server := httptest.NewServer(respond(code, body))
	t.Cleanup(server.Close)
	cfg := Config{Calls: webCalls, Settings: namespace.Settings{
		ConnectHandler: server.URL, ConnectTimeout: time.Minute,
		Namespaces: []namespace.Namespace{{Topics: "room:*", Handler: server.URL, Timeout: time.Minute}},
	}}
	cfg.EventsHandler = server.URL
	w := &world{t: t}
	var err error
	deps := Deps{Meter: telemetry.Nop().Meter, Log: slog.New(slog.NewTextHandler(&w.log, nil))}
	if w.Proxy, err = newWithConfig(cfg, deps); err != nil {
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
			t.Run(fmt.Sprint(response, method), func(t *testing.T) {
				w := consenting(t, response.code, response.body)
				var err error
				if method == "events" {
					_, err = w.HandleEvents(t.Context(), &handlerv1.HandleEventsRequest{})
				} else {
					err = w.call(t.Context(), method, "room:1")
				}

				refused := !response.explicit && method != "leave"
				if (err != nil) != refused {
					t.Fatalf("got %v", err)
				}
				advised := slices.ContainsFunc(w.Findings(), func(f *adminv1.Finding) bool {
					return strings.Contains(f.GetAdvice(), "Respond with {} or status 204")
				})
				logged := strings.Contains(w.log.String(), "such as {}, or with status 204")
				if advised != refused || logged != refused {
					t.Errorf("got the findings %v and the log %s", w.Findings(), w.log.String())
				}
			})
		}
	}
}

func TestAnErrorReplyToAJoinOverGRPCFails(t *testing.T) {
	inWorld(t, 8, chat("passthrough:///chat:1"), func(t *testing.T, w *world) {
		w.serve("chat:1", &fake{join: func(*handlerv1.JoinRequest) *handlerv1.JoinResponse {
			return &handlerv1.JoinResponse{Reply: jsonOf(` {"status": "error", "response": {}}`)}
		}})
		if got := w.fate("join"); got != "fails" {
			t.Errorf("the join %s", got)
		}

		advised := slices.ContainsFunc(w.Findings(), func(f *adminv1.Finding) bool {
			return strings.Contains(f.GetAdvice(), `{"rejection"`)
		})
		if !advised || !strings.Contains(w.log.String(), "return a rejection") {
			t.Errorf("got the findings %v and the log %s", w.Findings(), w.log.String())
		}
	})
}
