package webhook

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
	"unicode"

	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"golang.org/x/net/http/httpguts"
	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/pkg/version"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	"github.com/skein-mesh/skein/services/router/internal/handlers/pool"
)

//nolint:gochecknoglobals // constant
var userAgent = "skein/" + version.Version

// fields are the headers of one request. A list is cheaper than an [http.Header].
type fields []pool.Field

// with adds a header, or replaces its value. The name is canonical.
func (f fields) with(name, value string) fields {
	for i := range f {
		if f[i].Name == name {
			f[i].Value = value
			return f
		}
	}
	return append(f, pool.Field{Name: name, Value: value})
}

// withTrace makes the current span the parent of the handler's.
func (f fields) withTrace(ctx context.Context) fields {
	if !trace.SpanContextFromContext(ctx).IsValid() {
		return f
	}

	carrier := propagation.HeaderCarrier{}
	propagation.TraceContext{}.Inject(ctx, carrier)
	return f.withAll(Headers(carrier))
}

// withAll adds headers, apart from Host, which is a part of the [pool.Request].
func (f fields) withAll(headers Headers) fields {
	for name, values := range headers {
		if name != "Host" {
			f = f.with(name, values[0])
		}
	}
	return f
}

// withClient adds the chosen cookies and headers of a client, so that the session middleware of the backend finds them.
// One that HTTP does not allow, or that describes the client's own message, is only in the body.
func (f fields) withClient(info *handlerv1.ConnectInfo) fields {
	add := func(name, value string) {
		valid := httpguts.ValidHeaderFieldName(name) && value != "" && !strings.ContainsFunc(value, unicode.IsControl)
		if valid && !describesMessage(name) {
			f = f.with(name, value)
		}
	}
	for name, value := range info.GetHeaders() {
		add(http.CanonicalHeaderKey(name), value)
	}

	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(info.GetCookies())) {
		pairs = append(pairs, name+"="+info.GetCookies()[name])
	}
	add("Cookie", strings.Join(pairs, "; "))
	return f
}

func describesMessage(name string) bool {
	switch name {
	case "Host", "Connection", "Upgrade", "Content-Length", "Transfer-Encoding", "Trailer", "Accept-Encoding":
		return true
	}
	return false
}

// request returns the request for all attempts of a call.
func (c *Conn) request(ctx context.Context, at endpoint, message proto.Message) pool.Request {
	const usualFields = 8
	body := encode(message.ProtoReflect())

	header := make(fields, 0, usualFields).with("User-Agent", userAgent)
	if connect, ok := message.(*handlerv1.ConnectRequest); ok {
		header = header.withClient(connect.GetInfo())
	}
	header = header.with("Content-Type", "application/json")
	header = header.with("Accept", "application/json") // otherwise Laravel and Rails redirect to their login page
	header = header.withTrace(ctx)
	header = header.withAll(at.settings.Headers) // after the headers of the client, which must not replace these
	header = header.withAll(c.basicAuth)

	// A durable call keeps its id when its sender repeats it, so that the backend can recognize the duplicate.
	id := "msg_" + rand.Text()
	if at.Durable {
		id = fmt.Sprintf("msg_%.16x", sha256.Sum256(body))
	}
	header = at.settings.Secrets.sign(header, id, time.Now(), body)

	host := http.Header(at.settings.Headers).Get("Host")
	return pool.Request{URL: c.urls[at.path], Host: host, Header: header, Body: body}
}

// basicAuth returns the header for the user and the password of a URL, or nil.
func basicAuth(user *url.Userinfo) Headers {
	if user == nil {
		return nil
	}

	h := http.Header{}
	password, _ := user.Password()
	(&http.Request{Header: h}).SetBasicAuth(user.Username(), password)
	return Headers(h)
}
