package cluster

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	backend "github.com/skein-mesh/skein/client"
	"github.com/skein-mesh/skein/cmd/skein/verify"
)

// TestEvidenceOfAPipeline takes the steps of skein/deploy: skein verify for each way to publish, and then the canary.
// No counter of an edge shows these flaws reliably, so verify must find them.
func TestEvidenceOfAPipeline(t *testing.T) {
	usual := func(*operator) {}
	for _, c := range []struct {
		name    string
		mistake flaw
		prepare func(*operator)
		failure string // empty for a pass
	}{
		{"healthy", flawless, usual, ""},
		{"lost broadcasts", lostBroadcasts, usual, "acknowledged messages were lost"},
		{"garbled replies with short visits", garbledReplies, shortVisits, "join"},
	} {
		t.Run(c.name, func(t *testing.T) {
			inShop(t, ordinaryTopics, c.mistake, func(o *operator) {
				c.prepare(o)
				for _, via := range []string{"socket", "grpc"} {
					got := o.verifyGreen(via)
					o.note("skein verify --via %s: %s", via, got)
					if (got == "") != (c.failure == "") || !strings.Contains(got, c.failure) {
						o.fail("got the failure %q, want %q", got, c.failure)
					}
				}

				if c.failure == "" {
					o.wantCanary("")
				}
			})
		})
	}
}

// verifyGreen sends messages through the green edge, and returns why that has failed, or "".
func (o *operator) verifyGreen(via string) (failure string) {
	green, mistake := o.edgesOf("green")[0].clients, o.flaws["green"]
	options := verify.Default()
	options.Subscribers, options.Duration, options.Via, options.Prefix = 2, 3*time.Second, []string{via}, "room:verify-"
	deps := verify.Deps{
		Started: func() {}, Progress: func(verify.Progress) {},
		Backend: func(context.Context) (*backend.Client, error) {
			dial := []grpc.DialOption{grpc.WithContextDialer(o.network.from(operatorHost))}
			return backend.New([]string{"passthrough:///" + o.routers[0].grpc}, backend.Options{Dial: dial})
		},
		Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
			conn, err := o.network.dial(ctx, operatorHost, green)
			if err != nil {
				return nil, err
			}
			return &flawedConn{Conn: conn, flaw: mistake, wire: bufio.NewReader(conn)}, nil
		},
	}

	ended := make(chan string, 1)
	go func() {
		result, err := verify.Run(o.t.Context(), options, deps)
		switch {
		case err != nil:
			ended <- err.Error()
		case !result.OK:
			ended <- result.Summary
		default:
			ended <- ""
		}
	}()
	for len(ended) == 0 {
		o.wait(1)
	}
	return <-ended
}

// flawedConn is a client's end of a WebSocket. It imitates the flaw of its edge in the frames that arrive.
type flawedConn struct {
	net.Conn

	flaw     flaw
	wire     *bufio.Reader
	upgraded bool
	arrived  bytes.Buffer
}

func (c *flawedConn) Read(b []byte) (int, error) {
	for c.arrived.Len() == 0 {
		if err := c.receive(); err != nil {
			return 0, err
		}
	}
	return c.arrived.Read(b)
}

// receive reads one line of the handshake, or one frame.
func (c *flawedConn) receive() error {
	if !c.upgraded {
		line, err := c.wire.ReadString('\n')
		c.arrived.WriteString(line)
		c.upgraded = line == "\r\n"
		return err
	}

	var frame bytes.Buffer
	_, payload, err := readFrame(io.TeeReader(c.wire, &frame))
	isBroadcast := bytes.HasPrefix(payload, []byte("[null,null,"))
	switch {
	case c.flaw == lostBroadcasts && isBroadcast:
	case c.flaw == garbledReplies:
		c.arrived.Write(bytes.ReplaceAll(frame.Bytes(), []byte("phx_reply"), []byte("phx_replx")))
	default:
		c.arrived.Write(frame.Bytes())
	}
	return err
}
