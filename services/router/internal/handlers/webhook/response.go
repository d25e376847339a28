package webhook

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"io"
	"net/http"
	"regexp"
	"strings"
	"unicode/utf8"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/callstream"
	"github.com/skein-mesh/skein/services/router/internal/handlers/pool"
)

// receive reads a response into a message, or returns the error that it means.
func (c *Conn) receive(ctx context.Context, at endpoint, resp pool.Response, into proto.Message) error {
	success := resp.Success()
	body := bytes.TrimSpace(bytes.TrimPrefix(resp.Body, []byte("\ufeff"))) // PHP sends the byte order mark of a source file
	if !success || isPage(body) {
		body = []byte(c.basicAuth.Hide(at.settings.Headers.Hide(string(body))))
	}
	if decides(into) {
		c.gateway.observe(ctx, c.cfg.Log, resp, body)
	}

	switch {
	case at.Optional && resp.Status == http.StatusNotFound:
		return status.Errorf(codes.Unimplemented, "POST %s returned status 404", at.path)
	case !success:
		return failure(at, resp, body, decides(into))
	case resp.BodyErr != nil:
		return interrupted(ctx, "POST "+at.path+": the response did not end", resp.BodyErr)
	case int64(len(resp.Body)) > c.cfg.MaxResponse:
		return InvalidError{"body", fmt.Sprintf("must be at most %d bytes", c.cfg.MaxResponse)}
	case isPage(body):
		return InvalidError{"body", fmt.Sprintf("must be JSON, but POST %s returned %s", at.path, summary(body))}
	case !decides(into):
		return c.acknowledge(ctx, at, resp.Status, body)
	case mayBeCut(resp, body):
		return status.Errorf(codes.Unavailable, "POST %s: the response may be cut: it has neither Content-Length nor complete JSON; respond with {} or status 204", at.path)
	case emptyForm(resp.Status, body) != "":
		return consent(at, resp.Status, emptyForm(resp.Status, body))
	case !utf8.Valid(body):
		return InvalidError{"body", "must be UTF-8"}
	}
	return decode(body, into.ProtoReflect())
}

// decides reports whether the type of a response has fields. Those of leaves and events have none, so their handlers
// can only acknowledge them.
func decides(resp proto.Message) bool { return resp.ProtoReflect().Descriptor().Fields().Len() > 0 }

// mayBeCut reports whether a body may have ended early. Without a length or chunks, the end of the
// response looks like a failure of the connection, so only complete JSON proves it.
func mayBeCut(resp pool.Response, body []byte) bool {
	if !resp.Unframed {
		return false
	}

	err := json.NewDecoder(bytes.NewReader(body)).Decode(new(json.RawMessage))
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

// failure returns the status that a gRPC backend would use instead of an HTTP status. rejectable
// is false for calls that decide nothing.
func failure(at endpoint, resp pool.Response, body []byte, rejectable bool) error {
	code := codes.Internal
	detail := summary(body)

	// The statuses from 520 are Cloudflare's.
	switch s := resp.Status; {
	case s == http.StatusUnauthorized && rejectable:
		return status.Error(codes.Unauthenticated, reason(body))
	case s == http.StatusForbidden && rejectable:
		return status.Error(codes.PermissionDenied, reason(body))
	case s == http.StatusRequestEntityTooLarge:
		code = codes.OutOfRange
	case s == http.StatusTooManyRequests:
		code = codes.ResourceExhausted
	case s == http.StatusBadGateway, s == http.StatusServiceUnavailable, s >= 520 && s <= 523, s == 530:
		code = codes.Unavailable
	case s == http.StatusRequestTimeout, s == http.StatusGatewayTimeout, s == 524:
		code = codes.DeadlineExceeded
	case s/100 == 3:
		to, _, _ := strings.Cut(resp.Header.Get("Location"), "?")
		advice := "serve this path directly"
		if strings.HasSuffix(to, at.path+"/") {
			advice = "set handler-final-slash"
		}
		detail = fmt.Sprintf("a redirect to %.100s; redirects are not followed, so %s", to, advice)
	}

	failed := status.Newf(code, "POST %s returned status %d with %s", at.path, resp.Status, detail)
	return callstream.WithRetry(failed, retryAfter(resp.Header))
}

func isPage(body []byte) bool { return bytes.HasPrefix(body, []byte("<")) }

var title = regexp.MustCompile(`(?i)<title[^>]*>([^<]+)`)

// summary describes the body of an error for operators.
func summary(body []byte) string {
	if !isPage(body) {
		first, _, _ := bytes.Cut(body, []byte("\n")) // Django sends its traceback as text
		return cmp.Or(reason(body), reason(first), "no message")
	}

	found := title.FindSubmatch(body)
	if found == nil {
		return "an HTML page"
	}
	words := strings.Fields(html.UnescapeString(strings.ToValidUTF8(string(found[1]), "")))
	return fmt.Sprintf("an HTML page (%.100s)", strings.Join(words, " "))
}

// reason returns the message in the body of an error, or "". Clients receive it, so it is
// never a page or a stack trace.
func reason(body []byte) string {
	var members map[string]json.RawMessage
	var text string
	switch {
	case json.Unmarshal(body, &members) == nil:
		// Laravel writes message, Django REST framework and FastAPI write detail, and Rails writes error.
		for _, name := range []string{"rejection", "reason", "message", "detail", "error"} {
			if value := members[name]; text == "" && len(value) <= maxReason {
				text = reason(value)
			}
		}
	case json.Unmarshal(body, &text) == nil:
	case !json.Valid(body) && utf8.Valid(body) && !bytes.ContainsAny(body, "<{\n"):
		text = string(body)
	}

	if len(text) > maxReason {
		return ""
	}
	return text
}

// maxReason is the maximum size of the message of an error, in bytes.
const maxReason = 4096
