package handlers

import (
	"context"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/skein-mesh/skein/internal/checks"
)

func (w *world) expectNotes(drops, sheds bool) {
	w.t.Helper()
	gotDrops := w.finding(checks.HandlerDropsCalls) != nil
	gotSheds := w.finding(checks.HandlerShedsLoad) != nil
	if gotDrops != drops || gotSheds != sheds {
		w.t.Errorf("doctor has %v, want dropped calls: %t, and overload: %t", w.Findings(), drops, sheds)
	}
}

// One push is in the app while those of two other users fail.
func TestDoctorTellsBrokenConnectionsFromRefusals(t *testing.T) {
	abort := func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }
	cut := func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", "9")
		io.WriteString(w, "{")
	}

	for name, c := range map[string]struct {
		fail  http.HandlerFunc
		drops bool
	}{
		"no response":               {abort, true},
		"half a response":           {cut, true},
		"a proxy has got none":      {respond(502, ""), true},
		"a refusal":                 {respond(503, ""), false},
		"a refusal quotes an error": {respond(503, "POST /db: no response: EOF"), false},
	} {
		t.Run(name, func(t *testing.T) {
			arrived, failed := make(chan struct{}), make(chan struct{})
			w, _ := withWeb(t, func(response http.ResponseWriter, r *http.Request) {
				if body, _ := io.ReadAll(r.Body); !strings.Contains(string(body), "patient") {
					c.fail(response, r)
					return
				}
				close(arrived)
				<-failed
				response.WriteHeader(http.StatusNoContent)
			})

			var patient sync.WaitGroup
			patient.Go(func() { w.edgePush(t.Context(), pushOf(as("patient", 0), "{}")) })
			<-arrived
			for i, user := range []string{"ann", "bob"} {
				_, err := w.edgePush(t.Context(), pushOf(as(user, i+1), "{}"))
				w.expect(err, codes.Unavailable)
			}
			close(failed)
			patient.Wait()

			w.expectNotes(c.drops, !c.drops)
		})
	}
}

func TestDoctorTellsACrashedGRPCInstanceFromAnOutage(t *testing.T) {
	for _, killed := range [][]string{{"one:1"}, {"one:1", "two:1"}} {
		inWorld(t, manyCalls, chat(pair), func(t *testing.T, w *world) {
			for _, address := range []string{"one:1", "two:1"} {
				w.serve(address, &fake{before: func(context.Context, string) error {
					time.Sleep(second / 4) // virtual time
					return nil
				}})
			}
			time.Sleep(detection) // virtual time

			var calls sync.WaitGroup
			for i, user := range []string{"ann", "bob", "cat", "dan"} {
				calls.Go(func() { w.edgePush(t.Context(), pushOf(as(user, i), "{}")) })
			}
			time.Sleep(second / 8) // virtual time
			for _, address := range killed {
				w.kill(address)
			}
			calls.Wait()
			w.expectNotes(len(killed) == 1, false)

			time.Sleep(10 * time.Minute) // virtual time
			w.expectNotes(false, false)
		})
	}
}
