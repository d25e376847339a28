package client_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/client"
)

func withPresences() map[string]*fake {
	fakes := counting(new(atomic.Int64))
	fakes["a"].presence = presences{}
	return fakes
}

func TestOnlyReadsOvertakeTheCheck(t *testing.T) {
	const trip = 100 * time.Millisecond
	for name, c := range map[string]struct {
		call func(context.Context, *client.Client) error
		want time.Duration
		code codes.Code
	}{
		"online": {want: trip, call: func(ctx context.Context, c *client.Client) error {
			_, err := c.Online(ctx, "ada")
			return err
		}},
		"count": {want: trip, call: func(ctx context.Context, c *client.Client) error {
			_, err := c.CountPresences(ctx, "t")
			return err
		}},
		"a list of two pages": {want: 2 * trip, call: func(ctx context.Context, c *client.Client) error {
			_, err := c.ListPresences(ctx, "t")
			return err
		}},
		"a rejection": {want: trip, code: codes.Unimplemented, call: func(ctx context.Context, c *client.Client) error {
			_, err := c.History(ctx, client.HistoryQuery{Topic: "t"})
			return err
		}},
		"a publish with a key": {want: 2 * trip, call: func(ctx context.Context, c *client.Client) error {
			_, err := c.PublishMessage(ctx, client.Message{Topic: "t", Event: "e", IdempotencyKey: "k"})
			return err
		}},
	} {
		withFakes(t, withPresences(), func(t *testing.T, n *network) {
			w := watch(t, n, client.Options{})
			defer w.Close()
			w.delay = trip
			w.publish(t)
			time.Sleep(time.Minute) // virtual time

			began := time.Now()
			err := c.call(t.Context(), w.Client)
			if took := time.Since(began); took != c.want || status.Code(err) != c.code || w.checks.Load() != 1 {
				t.Errorf("%s: got %v after %s and %d checks, want %s after %s and one",
					name, err, took, w.checks.Load(), c.code, c.want)
			}
		})
	}
}

func TestAReadOutlastsAForgottenConnection(t *testing.T) {
	for fate, wait := range map[string]time.Duration{"reset": 0, "dropped": 250 * time.Millisecond} {
		withFakes(t, withPresences(), func(t *testing.T, n *network) {
			w := watch(t, n, client.Options{Timeout: time.Second})
			defer w.Close()
			w.publish(t)
			time.Sleep(time.Minute) // virtual time
			w.connections()[0].fate.Store(&fate)

			began := time.Now()
			_, err := w.Online(t.Context(), "ada")
			if took := time.Since(began); err != nil || took > wait {
				t.Errorf("%s: got %v after %s, want a result after %s", fate, err, took, wait)
			}
		})
	}
}

func TestAReadOfALostRouterFailsAsUnsent(t *testing.T) {
	withFakes(t, withPresences(), func(t *testing.T, n *network) {
		w := watch(t, n, client.Options{Timeout: time.Second})
		defer w.Close()
		w.publish(t)
		time.Sleep(time.Minute) // virtual time
		w.connections()[0].fate.Store(new("dropped"))
		n.listen("a") // nothing accepts its connections

		_, err := w.Online(t.Context(), "ada")
		if !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, client.ErrUncertain) {
			t.Errorf("got %v, want a timeout without ErrUncertain", err)
		}
	})
}
