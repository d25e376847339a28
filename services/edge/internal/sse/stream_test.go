package sse

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/transport"
)

// calls has the text of each call of a connection.
type calls struct {
	Conn
	texts []string
}

func (c *calls) Send(f wsframe.Frame) { c.texts = append(c.texts, string(f.Wire())) }

func (c *calls) SendBoth(first, last wsframe.Frame) {
	c.texts = append(c.texts, string(first.Wire())+string(last.Wire()))
}

// The connection can release a waiting value between any two calls.
func TestOneCallSendsAnEventWithItsID(t *testing.T) {
	request, conn := NewRequest(http.Header{}, false, new(Counts)), &calls{}
	if no := request.Parse(http.MethodGet, &transport.Request{Params: url.Values{"topic": {"a"}}}); no.Status != 0 {
		t.Fatal(no)
	}
	s := New(conn, request)
	s.Open(func(transport.Conn) transport.Handler { return transport.NoHandler{} })
	defer s.Closed(phx.EndedLost)
	send := func(joinRef, ref, event, payload string) {
		conn.texts = nil
		s.Send(wsframe.New(wsframe.Text, fmt.Appendf(nil, "%s\n%s\n\"a\"\n%q\n0\r\ndata: {\"payload\":%s}\n\n\r\n", joinRef, ref, event, payload)))
	}
	send(`"1"`, `"1"`, "phx_reply", `{"status":"ok","response":{}}`)
	for _, size := range []int{0, maxCopied, 100 * maxCopied} {
		payload := `{"text":"` + strings.Repeat("x", size) + `"}`
		send("null", `"s:1:2"`, "chat", payload)
		if len(conn.texts) != 1 || !strings.Contains(conn.texts[0], payload+"}\nid: ") || !strings.HasSuffix(conn.texts[0], ":1:2\n\n") {
			t.Errorf("%d bytes: the calls are %.200q", size, conn.texts)
		}
	}
}
