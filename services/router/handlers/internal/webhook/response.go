package webhook

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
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
)

// Only a few calls read more than smallResponse bytes at the same time. Otherwise a backend
// with endless responses would cost the maximum size for each concurrent call.
const (
	smallResponse  = 64 << 10
	largeResponses = 8
)

// receive reads a response into a message, or returns the error that it means.
func (c *Conn) receive(ctx context.Context, at endpoint, resp *http.Response, into proto.Message) error {
	success := resp.StatusCode/100 == 2
	body, err := io.ReadAll(io.LimitReader(resp.Body, smallResponse))
	if err == nil && success && len(body) == smallResponse {
		body, err = c.readLarge(ctx, io.MultiReader(bytes.NewReader(body), resp.Body))
	}
	size := int64(len(body))
	body = bytes.TrimSpace(bytes.TrimPrefix(body, []byte("\ufeff"))) // PHP sends the byte order mark of a source file
	switch {
	case at.optional && resp.StatusCode == http.StatusNotFound:
		return nil
	case !success:
		return c.failure(ctx, at, resp, body)
	case err != nil:
		return interrupted(ctx, "POST "+at.path+": the response did not end", err)
	case size > c.cfg.MaxResponse:
		return InvalidError{"body", fmt.Sprintf("must be at most %d bytes", c.cfg.MaxResponse)}
	case isPage(body):
		return InvalidError{"body", fmt.Sprintf("must be JSON, but POST %s returned %s", at.path, summary(body))}
	case !decides(into), len(body) == 0, string(body) == http.StatusText(resp.StatusCode): // the last one is sendStatus of Express
		return nil
	case !utf8.Valid(body):
		return InvalidError{"body", "must be UTF-8"}
	}
	return readMessage("", body, into.ProtoReflect())
}

// decides reports whether a response has any fields.
func decides(resp proto.Message) bool { return resp.ProtoReflect().Descriptor().Fields().Len() > 0 }

// readLarge reads up to one byte more than a response may have.
func (c *Conn) readLarge(ctx context.Context, body io.Reader) ([]byte, error) {
	select {
	case c.large <- struct{}{}:
		defer func() { <-c.large }()
		return io.ReadAll(io.LimitReader(body, c.cfg.MaxResponse+1))
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// interrupted returns the status of a call whose connection failed, or whose time was over.
func interrupted(ctx context.Context, what string, err error) error {
	if ctx.Err() != nil {
		return status.Error(status.FromContextError(ctx.Err()).Code(), what+" in time")
	}
	return status.Errorf(codes.Unavailable, "%s: %v", what, err)
}

// failure returns the status that a gRPC backend would use instead of an HTTP status.
func (c *Conn) failure(ctx context.Context, at endpoint, resp *http.Response, body []byte) error {
	code, detail := codes.Internal, summary(body)
	switch resp.StatusCode {
	case http.StatusUnauthorized:
		return status.Error(codes.Unauthenticated, reason(body))
	case http.StatusForbidden:
		if bytes.Contains(body, []byte("CSRF")) { // the status is the same as for a decision of the application
			c.csrf.Do(func() {
				c.cfg.Log.WarnContext(ctx, "handler requires a CSRF token, exempt its routes from this check")
			})
		}
		return status.Error(codes.PermissionDenied, reason(body))
	case http.StatusTooManyRequests:
		code = codes.ResourceExhausted
	case http.StatusBadGateway, http.StatusServiceUnavailable:
		code = codes.Unavailable
	case http.StatusRequestTimeout, http.StatusGatewayTimeout:
		code = codes.DeadlineExceeded
	}
	if resp.StatusCode/100 == 3 {
		to, _, _ := strings.Cut(resp.Header.Get("Location"), "?")
		detail = fmt.Sprintf("a redirect to %.100s; redirects are not followed, so serve this path directly", to)
	}
	return status.Errorf(code, "POST %s returned status %d with %s", at.path, resp.StatusCode, detail)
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
