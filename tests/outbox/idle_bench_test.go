//go:build e2e

package outbox

import (
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"
)

// countingProxy returns an address that leads to target. It counts the bytes that it sends there and receives.
func countingProxy(tb testing.TB, target string, sent, received *atomic.Int64) string {
	listen := address()
	listener, err := net.Listen("tcp", listen)
	must(tb, err)
	tb.Cleanup(func() { listener.Close() })
	pass := func(to, from net.Conn, count *atomic.Int64) {
		defer to.Close()
		io.Copy(writerFunc(func(b []byte) (int, error) {
			count.Add(int64(len(b)))
			return to.Write(b)
		}), from)
	}
	go func() {
		for near, err := listener.Accept(); err == nil; near, err = listener.Accept() {
			far, err := net.Dial("tcp", target)
			if err != nil {
				near.Close()
				continue
			}
			go pass(far, near, sent)
			go pass(near, far, received)
		}
	}()
	return listen
}

// BenchmarkIdleReader measures the traffic of a reader with an empty table, without the headers of TCP and TLS.
func BenchmarkIdleReader(b *testing.B) {
	for _, poll := range []time.Duration{250 * time.Millisecond, time.Second} {
		b.Run("poll="+poll.String(), func(b *testing.B) {
			d, r := newDatabase(b), newRouter(b)
			var sent, received atomic.Int64
			proxy := countingProxy(b, d.address, &sent, &received)
			d.reader(r.grpc, "--database", readerURL(proxy), "--poll", poll.String()).ready()
			time.Sleep(50 * poll) //nolint:forbidigo // until then, the reader polls more often
			sent.Store(0)
			received.Store(0)
			for b.Loop() {
				time.Sleep(15 * time.Second) //nolint:forbidigo // the period that is measured
			}
			months := b.Elapsed().Hours() / (30 * 24)
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(float64(sent.Load())/1e9/months, "GB-sent/month")
			b.ReportMetric(float64(received.Load())/1e9/months, "GB-received/month")
		})
	}
}
