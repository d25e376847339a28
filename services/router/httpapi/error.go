package httpapi

import (
	"cmp"
	"encoding/json"
	"net/http"
	"strings"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"google.golang.org/genproto/googleapis/rpc/code"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/skein-mesh/skein/internal/grpccall"
	"github.com/skein-mesh/skein/internal/steps"
)

// httpError is an error with another HTTP status than that of its gRPC code.
type httpError struct {
	status int
	error
}

// errorResponse is an error in the JSON form of Google's APIs.
type errorResponse struct {
	Error errorBody `json:"error"`
}

type errorBody struct {
	Code    int               `json:"code"`   // of HTTP
	Status  string            `json:"status"` // of gRPC, such as INVALID_ARGUMENT
	Message string            `json:"message"`
	Details []json.RawMessage `json:"details,omitempty"`
}

// newErrorResponse returns the response for a gRPC status. If httpStatus is 0, it is
// derived from the gRPC code.
func newErrorResponse(s *status.Status, httpStatus int) *errorResponse {
	s = grpccall.LimitStatus(s)
	body := errorBody{
		Code:    cmp.Or(httpStatus, runtime.HTTPStatusFromCode(s.Code())),
		Status:  code.Code(s.Code()).String(), //nolint:gosec // gRPC has 17 codes
		Message: s.Message(),
	}
	for _, detail := range s.Proto().GetDetails() {
		if text, err := protojson.Marshal(detail); err == nil { // fails for types that this program does not contain
			body.Details = append(body.Details, text)
		}
	}
	return &errorResponse{body}
}

// fail responds to a request with an error, and counts it if it was meant as a step of a message.
func (s *screen) fail(w http.ResponseWriter, r *http.Request, err error) {
	httpStatus := 0
	if e, ok := err.(httpError); ok { //nolint:errorlint // httpError is never wrapped
		httpStatus, err = e.status, e.error
	}

	switch path := strings.ToLower(r.URL.Path); {
	case strings.Contains(path, "publish") || strings.Contains(path, "broadcast"):
		code := status.Code(err)
		if !s.knows(r) { // Anybody can send a malformed request, so it proves no mistake of the backend.
			code = codes.Unauthenticated
		}
		s.steps.At(steps.Publish).Failed(code.String(), status.Convert(err).Message)
	case r.URL.Query().Has("vsn"):
		s.steps.At(steps.Connect).Failed("wrong_port", func() string { return "the client arrived at the port of the API for backends" })
	}

	response := newErrorResponse(status.Convert(err), httpStatus)
	if status.Code(err) == codes.Unauthenticated {
		w.Header().Set("WWW-Authenticate", "Bearer")
	}
	respond(w, response.Error.Code, append(marshal(response), '\n'))
}

// printable shortens a text of the request for an error message.
func printable(s string) string {
	const limit = 64
	if len(s) > limit {
		s = s[:limit] + "..."
	}
	return s
}
