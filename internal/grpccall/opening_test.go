package grpccall

import (
	"testing"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/telemetry/spantest"
)

func TestOnlyAFaultOfTheServerGivesAStreamAnErrorType(t *testing.T) {
	recorder, ctx := spantest.New(t)
	for code, want := range map[codes.Code]string{
		codes.OK:              "rpc.status_code=OK, !error.type",
		codes.Unauthenticated: "rpc.status_code=UNAUTHENTICATED, !error.type",
		codes.Unavailable:     "rpc.status_code=UNAVAILABLE, error.type=UNAVAILABLE",
	} {
		_, span := recorder.Tracer.Begin(ctx, "", "Subscribe", trace.SpanKindServer)
		(&opening{span: span}).end(status.Error(code, "why"))
		recorder.Expect(t, want)
	}
}
