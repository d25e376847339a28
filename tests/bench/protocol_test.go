//go:build bench && linux

package bench

import (
	"bytes"
	"context"
	"fmt"
	"net/http"

	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/tests/wsclient"
)

// protocol has all that a [generator] does differently for each product.
type protocol interface {
	// path is that of the WebSocket.
	path() string
	// joins returns the requests that subscribe a new socket. With resume, deliveries must have a position.
	joins(topic string, resume bool) []string
	// push returns the n-th message of a client, counted from 1.
	push(n int, topic, payload string) string
	// publish returns the request of a backend.
	publish(topic, payload, key string) (path, body string, header http.Header)
	// invoke publishes over gRPC.
	invoke(ctx context.Context, conn *grpc.ClientConn, topic, payload, key string) error
	// read returns the topic of a delivery, or tells that a request was accepted. It answers pings.
	read(socket *wsclient.Conn, message []byte) (topic []byte, accepted bool, err error)
}

// phoenix is the protocol of Skein.
type phoenix struct{}

func (phoenix) path() string { return wsclient.Path }

func (phoenix) joins(topic string, resume bool) []string {
	params := "{}"
	if resume {
		params = `{"_skein":{"since":null}}`
	}
	return []string{fmt.Sprintf(`["1","0",%q,"phx_join",%s]`, topic, params)}
}

func (phoenix) push(n int, topic, payload string) string {
	return fmt.Sprintf(`["1","%d",%q,"bench",%s]`, n, topic, payload)
}

func (phoenix) publish(topic, payload, key string) (path, body string, header http.Header) {
	body = fmt.Sprintf(`{"topic":%q,"event":"bench","payload":%s}`, topic, payload)
	return "/v1/publish", body, http.Header{"Authorization": {"Bearer " + key}}
}

func (phoenix) read(_ *wsclient.Conn, message []byte) (topic []byte, accepted bool, err error) {
	fields := bytes.SplitN(message, []byte(","), 5) // join_ref, ref, topic, event and payload
	switch {
	case len(fields) == 5 && string(fields[3]) == `"bench"`:
		return bytes.Trim(fields[2], `"`), false, nil
	case len(fields) == 5 && string(fields[3]) == `"phx_reply"` && bytes.Contains(fields[4], []byte(`"status":"ok"`)):
		return nil, true, nil
	}
	return nil, false, fmt.Errorf("received %s", message)
}
