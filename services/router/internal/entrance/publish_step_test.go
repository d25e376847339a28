package entrance

import (
	"context"
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/skein-mesh/skein/internal/steps"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

func TestEachMessageOfABatchCountsOnce(t *testing.T) {
	counter := new(steps.Counter)
	req := &routerv1.PublishBatchRequest{Messages: []*routerv1.PublishRequest{{Topic: "room:1"}, {Topic: "room:2"}}}
	resp := &routerv1.PublishBatchResponse{Results: []*routerv1.PublishResult{
		{}, {Error: &routerv1.PublishError{Code: int32(codes.InvalidArgument), Message: "too large"}},
	}}
	respond := func(context.Context, any) (any, error) { return resp, nil }
	if _, err := NewPublishStep(counter, nil).Results(t.Context(), req, nil, respond); err != nil {
		t.Fatal(err)
	}
	report := counter.Report()
	if report.GetWorked() != 1 || report.GetTopic() != "room:1" || len(report.GetFailures()) != 1 {
		t.Fatalf("got %v, want one success in room:1, and one failure", report)
	}
	failure := report.GetFailures()[0]
	if failure.GetReason() != "InvalidArgument" || failure.GetExample() != `topic "room:2": too large` {
		t.Errorf("got %v, want the error of room:2", failure)
	}
}
