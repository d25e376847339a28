package httpapi

import (
	"context"
	"fmt"
	"mime"
	"net/http"
	"slices"
	"time"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// lastWriteTime is how long a caller may take to read the error that its Grpc-Timeout causes.
const lastWriteTime = time.Second

// framing separates the messages of a stream.
type framing struct{ contentType, before, after string }

// framingOf returns server-sent events for a caller that asks for them, and otherwise one message on each line.
func framingOf(r *http.Request) framing {
	sent, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")) // a missing or invalid type asks for nothing
	if slices.Contains(r.Header["Accept"], eventStream) || sent == eventStream {
		return framing{eventStream, "data: ", "\n\n"}
	}
	return framing{linesType, "", "\n"}
}

// stream serves a method with several responses. It returns only the error of an unreadable request, because it
// writes later errors as the last message of the stream.
func (d *dispatcher) stream(ctx context.Context, w http.ResponseWriter, r *http.Request, to route) error {
	req := to.streamRequest.ProtoReflect().New().Interface()
	if _, err := decodeBody(r, req); err != nil {
		return err
	}

	// The service cannot see its context end while it waits for a caller that does not read.
	if deadline, set := ctx.Deadline(); set {
		_ = http.NewResponseController(w).SetWriteDeadline(deadline.Add(lastWriteTime)) // a closed connection fails the write
	}

	f := framingOf(r)
	begun := false
	err := d.functions.Stream(ctx, to.method, req, func(resp proto.Message) error {
		if !begun { // proxies must pass each message on at once, and must not compress it
			w.Header().Set("Content-Type", f.contentType)
			w.Header().Set("Cache-Control", "no-store, no-transform")
			w.Header().Set("X-Accel-Buffering", "no") // for nginx
			begun = true
		}

		if _, err := fmt.Fprintf(w, `%s{"result":%s}%s`, f.before, encode(resp), f.after); err != nil {
			return err
		}
		return http.NewResponseController(w).Flush()
	})
	if err == nil {
		return nil
	}

	failure := newErrorResponse(status.Convert(err), 0)
	if !begun {
		w.Header().Set("Content-Type", jsonType)
		w.WriteHeader(failure.Error.Code)
	}
	fmt.Fprintf(w, "%s%s%s", f.before, marshal(failure), f.after)
	return nil
}
