package httpapi

import (
	"bytes"
	"context"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"github.com/grpc-ecosystem/grpc-gateway/v2/utilities"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/grpccall"
	presencev1 "github.com/skein-mesh/skein/proto/gen/skein/presence/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

const (
	publishPath = "/v1/publish"
	orderedPath = "/v1/publish/ordered"
	historyPath = "/v1/history"
)

// posted has the unary methods whose request is the body of a POST, by their paths. These need no gateway, which
// would cost more than most calls.
var posted = map[string]string{ //nolint:gochecknoglobals // a constant table
	publishPath:           routerv1.RouterService_Publish_FullMethodName,
	"/v1/publish/batch":   routerv1.RouterService_PublishBatch_FullMethodName,
	"/v1/history/clear":   routerv1.RouterService_ClearHistory_FullMethodName,
	"/v1/disconnect":      routerv1.RouterService_Disconnect_FullMethodName,
	"/v1/channels/close":  routerv1.RouterService_CloseChannels_FullMethodName,
	"/v1/presence/list":   presencev1.PresenceService_List_FullMethodName,
	"/v1/presence/count":  presencev1.PresenceService_Count_FullMethodName,
	"/v1/presence/online": presencev1.PresenceService_IsOnline_FullMethodName,
}

// calls serves the requests that have passed the screen.
type calls struct {
	functions *grpccall.Functions
	gateway   http.Handler
	ordered   http.Handler
	codec     *codec
	screen    *screen
}

// ServeHTTP implements [http.Handler].
func (c *calls) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch method := posted[r.URL.Path]; {
	case r.URL.Path == orderedPath:
		c.ordered.ServeHTTP(w, r)
	case method != "" && r.Method == http.MethodPost:
		c.call(w, r, method)
	case r.URL.Path == historyPath && r.Method == http.MethodGet:
		c.call(w, r, routerv1.RouterService_History_FullMethodName)
	default:
		c.gateway.ServeHTTP(w, r.WithContext(callerOf(r)))
	}
}

func (c *calls) call(w http.ResponseWriter, r *http.Request, method string) {
	resp, err := c.invoke(r, method)
	if err != nil {
		c.screen.fail(w, r, err)
		return
	}

	result, _ := resp.(proto.Message)
	d := newDraft(result)
	defer d.release()
	text := d.line

	batch, _ := resp.(*routerv1.PublishBatchResponse)
	if failure := batchFailure(batch.GetResults()); failure != nil {
		members := text[len("{"):]
		respond(w, failure.Code, slices.Concat([]byte(`{"error":`), marshal(failure), []byte(","), members))
		return
	}
	respond(w, http.StatusOK, text)
}

func (c *calls) invoke(r *http.Request, method string) (any, error) {
	ctx, cancel, err := withTimeout(callerOf(r), r.Header.Get("Grpc-Timeout"))
	if err != nil {
		return nil, err
	}
	defer cancel()

	resp, err := c.functions.Call(ctx, method, func(req any) error { return c.decode(ctx, r, req) })
	if err == nil && r.Body == http.NoBody {
		return nil, errBodyDropped
	}
	return resp, err
}

// respond sends a JSON text. It states the length, so that a flush completes the response.
func respond(w http.ResponseWriter, code int, text []byte) {
	w.Header().Set("Content-Type", jsonType)
	w.Header().Set("Content-Length", strconv.Itoa(len(text)))
	w.WriteHeader(code)
	// The write fails only if the client has disconnected.
	_, _ = w.Write(text) //nolint:gosec,nolintlint // JSON, which gosec flags only in some runs
}

func (c *calls) decode(ctx context.Context, r *http.Request, req any) error {
	if r.Method == http.MethodGet {
		return decodeQuery(r, req)
	}

	text, err := readAll(r.Body)
	if err == nil && len(bytes.TrimSpace(text)) > 0 {
		err = c.codec.Unmarshal(text, req)
	}
	if err != nil {
		return status.Error(codes.InvalidArgument, err.Error())
	}

	return growClaim(ctx, func(c *grpccall.Claim) error { return c.CoverLists(ctx, req, len(text)) })
}

// decodeQuery reads the parameters of the URL into a request.
func decodeQuery(r *http.Request, req any) error {
	m, _ := req.(proto.Message)
	err := r.ParseForm()
	if err == nil {
		err = runtime.PopulateQueryParameters(m, r.Form, new(utilities.DoubleArray))
	}
	if err != nil {
		return status.Error(codes.InvalidArgument, err.Error())
	}
	return checkText(m)
}

// withTimeout applies the header Grpc-Timeout, which the gateway interprets for streams.
func withTimeout(ctx context.Context, header string) (context.Context, context.CancelFunc, error) {
	if header == "" {
		return ctx, func() {}, nil
	}

	units := map[string]string{"H": "h", "M": "m", "S": "s", "m": "ms", "u": "us", "n": "ns"}
	number, unit := header[:len(header)-1], units[header[len(header)-1:]]
	timeout, err := time.ParseDuration(number + unit)
	if err != nil || unit == "" || strings.Trim(number, "0123456789") != "" {
		const problem = "Grpc-Timeout: must be a whole number and a unit, such as 5S or 500m, got %q"
		return nil, nil, status.Errorf(codes.InvalidArgument, problem, printable(header))
	}

	ctx, cancel := context.WithTimeout(ctx, timeout)
	return ctx, cancel, nil
}

// callerOf returns the context of a request as a gRPC server would have it.
func callerOf(r *http.Request) context.Context {
	ctx := r.Context()
	key := r.Header["Authorization"]
	if slices.ContainsFunc(key, unfitForMetadata) { // the gateway drops these too
		key = slices.DeleteFunc(slices.Clone(key), unfitForMetadata)
	}
	if len(key) > 0 {
		ctx = metadata.NewIncomingContext(ctx, metadata.MD{"authorization": key})
	}
	if address, err := netip.ParseAddrPort(r.RemoteAddr); err == nil {
		ctx = peer.NewContext(ctx, &peer.Peer{Addr: net.TCPAddrFromAddrPort(address)})
	}
	return ctx
}

func unfitForMetadata(text string) bool {
	return strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' })
}
