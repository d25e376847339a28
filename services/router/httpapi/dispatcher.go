package httpapi

import (
	"bytes"
	"context"
	"math"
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
	openAPIPath = "/openapi.json"
)

// route is what a path of the API leads to.
type route struct {
	method        string        // of gRPC
	get           bool          // the request is in the query of a GET, instead of the body of a POST
	streamRequest proto.Message // has the type of the request; nil unless the response is a stream
}

// routes is indexed by the path. None has a variable.
var routes = map[string]route{ //nolint:gochecknoglobals // a constant table
	publishPath:           {method: routerv1.RouterService_Publish_FullMethodName},
	orderedPath:           {method: routerv1.OutboxService_PublishInOrder_FullMethodName},
	"/v1/publish/batch":   {method: routerv1.RouterService_PublishBatch_FullMethodName},
	"/v1/history":         {method: routerv1.RouterService_History_FullMethodName, get: true},
	"/v1/history/clear":   {method: routerv1.RouterService_ClearHistory_FullMethodName},
	"/v1/disconnect":      {method: routerv1.RouterService_Disconnect_FullMethodName},
	"/v1/channels/close":  {method: routerv1.RouterService_CloseChannels_FullMethodName},
	"/v1/presence/list":   {method: presencev1.PresenceService_List_FullMethodName},
	"/v1/presence/count":  {method: presencev1.PresenceService_Count_FullMethodName},
	"/v1/presence/online": {method: presencev1.PresenceService_IsOnline_FullMethodName},

	"/v1/subscribe":      {method: routerv1.RouterService_Subscribe_FullMethodName, streamRequest: new(routerv1.SubscribeRequest)},
	"/v1/presence/watch": {method: presencev1.PresenceService_Watch_FullMethodName, streamRequest: new(presencev1.WatchRequest)},
}

func (r route) verb() string {
	if r.get {
		return http.MethodGet
	}
	return http.MethodPost
}

// dispatcher serves the requests that have passed the screen.
type dispatcher struct {
	functions *grpccall.Functions
	ordered   *ordered
	screen    *screen
	unrouted  http.Handler // for the paths without a route
}

// unrouted serves [OpenAPI], redirects paths that are not clean, and rejects all others.
func unrouted(s *screen) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+openAPIPath, func(w http.ResponseWriter, _ *http.Request) { respond(w, http.StatusOK, OpenAPI) })
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		const problem = "path %s not found; /openapi.json lists all paths"
		s.fail(w, r, status.Errorf(codes.NotFound, problem, printable(r.URL.Path)))
	})
	return mux
}

// ServeHTTP implements [http.Handler].
func (d *dispatcher) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	to, known := routes[r.URL.Path]
	if !known {
		d.unrouted.ServeHTTP(w, r)
		return
	}

	if err := d.serve(w, r, to); err != nil {
		d.screen.fail(w, r, err)
	}
}

// serve either responds, or returns an error.
func (d *dispatcher) serve(w http.ResponseWriter, r *http.Request, to route) error {
	if r.Method != to.verb() {
		const problem = "%s does not allow the method %s; /openapi.json lists the methods of all paths"
		return httpError{http.StatusMethodNotAllowed, status.Errorf(codes.Unimplemented, problem, r.URL.Path, printable(r.Method))}
	}

	ctx, cancel, err := withTimeout(callerOf(r), r.Header.Get("Grpc-Timeout"))
	if err != nil {
		return err
	}
	defer cancel()

	switch {
	case to.streamRequest != nil:
		return d.stream(ctx, w, r, to)
	case r.URL.Path == orderedPath:
		return d.ordered.serve(ctx, w, r)
	}
	return d.call(ctx, w, r, to)
}

// call serves a unary method.
func (d *dispatcher) call(ctx context.Context, w http.ResponseWriter, r *http.Request, to route) error {
	resp, err := d.functions.Call(ctx, to.method, func(req any) error { return decodeRequest(ctx, r, req) })
	if err != nil {
		return err
	}
	if r.Body == http.NoBody { // the screen has dropped the body, and expected the call to be rejected
		return errBodyDropped
	}

	result, _ := resp.(proto.Message)
	draft := newDraft(result)
	defer draft.release()

	// If a batch has failed, its response also has the member "error", which is inserted after the opening brace.
	batch, _ := resp.(*routerv1.PublishBatchResponse)
	if failure := batchFailure(batch.GetResults()); failure != nil {
		members := draft.line[len("{"):]
		respond(w, failure.Code, slices.Concat([]byte(`{"error":`), marshal(failure), []byte(","), members))
		return nil
	}
	respond(w, http.StatusOK, draft.line)
	return nil
}

// respond sends a JSON text. It states the length, so that a flush completes the response.
func respond(w http.ResponseWriter, code int, text []byte) {
	w.Header().Set("Content-Type", jsonType)
	w.Header().Set("Content-Length", strconv.Itoa(len(text)))
	w.WriteHeader(code)
	// The write fails only if the client has disconnected.
	_, _ = w.Write(text) //nolint:gosec,nolintlint // JSON, which gosec flags only in some runs
}

// decodeRequest fills in the request of a unary call, and waits until there is memory for its lists.
func decodeRequest(ctx context.Context, r *http.Request, empty any) error {
	req, _ := empty.(proto.Message)
	if r.Method == http.MethodGet {
		return decodeQuery(r, req)
	}

	size, err := decodeBody(r, req)
	if err != nil {
		return err
	}
	return growClaim(ctx, func(c *grpccall.Claim) error { return c.CoverLists(ctx, req, size) })
}

// decodeBody leaves the request empty if the body is.
func decodeBody(r *http.Request, req proto.Message) (size int, _ error) {
	text, err := readAll(r.Body)
	if err == nil && len(bytes.TrimSpace(text)) > 0 {
		err = unmarshal(text, req)
	}
	if err != nil {
		return 0, status.Error(codes.InvalidArgument, err.Error())
	}
	return len(text), nil
}

// decodeQuery reads the parameters of the URL into a request.
func decodeQuery(r *http.Request, m proto.Message) error {
	err := r.ParseForm()
	if err == nil {
		err = runtime.PopulateQueryParameters(m, r.Form, new(utilities.DoubleArray))
	}
	if err != nil {
		return status.Error(codes.InvalidArgument, err.Error())
	}
	return checkText(m)
}

// withTimeout applies the header Grpc-Timeout.
func withTimeout(ctx context.Context, header string) (context.Context, context.CancelFunc, error) {
	if header == "" {
		return ctx, func() {}, nil
	}

	units := map[string]string{"H": "h", "M": "m", "S": "s", "m": "ms", "u": "us", "n": "ns"}
	number, unit := header[:len(header)-1], units[header[len(header)-1:]]
	if number == "" || unit == "" || strings.Trim(number, "0123456789") != "" {
		const problem = "Grpc-Timeout: must be a whole number and a unit, such as 5S or 500m, got %q"
		return nil, nil, status.Errorf(codes.InvalidArgument, problem, printable(header))
	}

	timeout, err := time.ParseDuration(number + unit)
	if err != nil { // it exceeds 292 years, as the largest one of gRPC does
		timeout = math.MaxInt64
	}

	ctx, cancel := context.WithTimeout(ctx, timeout)
	return ctx, cancel, nil
}

// callerOf returns the context of a request as a gRPC server would have it.
func callerOf(r *http.Request) context.Context {
	ctx := r.Context()
	key := r.Header["Authorization"]
	if slices.ContainsFunc(key, unfitForMetadata) {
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
