package http1

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

var pauses = []time.Duration{0, unwatchedTime, time.Second, 59 * time.Second}

func TestConnectionIsReusedUntilItExpires(t *testing.T) {
	withEachClient(t, func(w *world) {
		server := w.used()
		for _, pause := range pauses {
			time.Sleep(pause) // virtual time
			answer(w.t, server, w.post())
		}
		expect(w.t, untilClosed(server), time.Minute)
	})
}

func TestClosedConnectionIsReplaced(t *testing.T) {
	withEachClient(t, func(w *world) {
		server := w.used()
		for _, pause := range pauses {
			server.Close()
			synctest.Wait()
			time.Sleep(pause) // virtual time
			server = w.used()
		}
	})
}

func TestBytesEndAnIdleConnection(t *testing.T) {
	withEachClient(t, func(w *world) {
		server := w.used()
		time.Sleep(unwatchedTime) // virtual time
		io.WriteString(server, "HTTP/1.1 408 Request Timeout\r\n\r\n")
		expect(w.t, untilClosed(server), 0)
	})
}

func TestLostRequestIsNotRepeated(t *testing.T) {
	withEachClient(t, func(w *world) {
		server := w.used()
		result := w.post()
		receive(server)
		server.Close()
		expect(w.t, <-result, "EOF")
	})
}

func TestCallDoesNotWaitForItsOwnDial(t *testing.T) {
	withEachClient(t, func(w *world) {
		first := w.post()
		server := <-w.dials
		second := w.post()
		synctest.Wait()
		answer(w.t, server, first)
		answer(w.t, server, second)
	})
}

func TestDialOutlastsItsCall(t *testing.T) {
	withEachClient(t, func(w *world) {
		ctx, cancel := context.WithTimeout(w.t.Context(), time.Second)
		defer cancel()
		expect(w.t, <-post(ctx, w.client, request("http://app.test/")), "context deadline exceeded")

		server := <-w.dials
		answer(w.t, server, w.post())
	})
}

func TestCallsWaitAtTheLimit(t *testing.T) {
	withEachClient(t, func(w *world) {
		w.post()
		first := <-w.dials
		w.post()
		<-w.dials

		third := w.post()
		select {
		case <-w.dials:
			w.t.Fatal("a third connection was opened")
		case <-time.After(time.Second):
		}

		first.Close()
		answer(w.t, <-w.dials, third)
	})
}

func TestCancellationClosesTheConnection(t *testing.T) {
	withEachClient(t, func(w *world) {
		for _, sent := range []int{0, 10, len(ok) - 1} {
			ctx, cancel := context.WithTimeout(w.t.Context(), time.Second)
			result := post(ctx, w.client, request("http://app.test/"))
			server := <-w.dials
			receive(server)
			io.WriteString(server, ok[:sent])

			expect(w.t, untilClosed(server), time.Second)
			expect(w.t, <-result == okResult, false)
			cancel()
		}
	})
}

func TestResponseCanPrecedeTheEndOfItsRequest(t *testing.T) {
	withEachClient(t, func(w *world) {
		req := request("http://app.test/")
		req.Body = make([]byte, smallRequest)
		result := post(w.t.Context(), w.client, req)
		server := <-w.dials
		server.Read(make([]byte, 100))
		io.WriteString(server, ok)

		expect(w.t, <-result, okResult)
		synctest.Wait()
		expect(w.t, untilClosed(server), 0)
	})
}

func TestClosingLetsCallsFinish(t *testing.T) {
	withEachClient(t, func(w *world) {
		result := w.post()
		busy := <-w.dials
		idle := w.used()

		w.client.CloseIdleConnections()
		expect(w.t, untilClosed(idle), 0)
		answer(w.t, busy, result)
		expect(w.t, untilClosed(busy), 0)
	})
}

func TestHandshakeHasATimeout(t *testing.T) {
	withEachClient(t, func(w *world) {
		result := post(w.t.Context(), w.client, request("https://app.test/"))
		server := <-w.dials
		expect(w.t, server.address, "app.test:443")
		expect(w.t, untilClosed(server), time.Second)
		expect(w.t, <-result, "net/http: TLS handshake timeout")
	})
}
