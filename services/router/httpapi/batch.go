package httpapi

import (
	"fmt"
	"net/http"
	"slices"

	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/grpccall"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// batchFailure returns the error of a request to /v1/publish/batch, or nil if every message was published. As at the
// ordered route, 503 precedes 422, because a caller that skips invalid messages must not skip those that need a retry.
func batchFailure(results []*routerv1.PublishResult) *errorBody {
	failed := 0
	for _, r := range results {
		if r.GetError() != nil {
			failed++
		}
	}
	if failed == 0 {
		return nil
	}

	describe := func(index int) string {
		const text = "%d of %d messages failed, and results has the error of each; message %d: %s"
		return fmt.Sprintf(text, failed, len(results), index, results[index].GetError().GetMessage())
	}

	example := slices.IndexFunc(results, needsRetry)
	if example < 0 {
		example = slices.IndexFunc(results, func(r *routerv1.PublishResult) bool { return r.GetError() != nil })
		invalid := status.New(codes.InvalidArgument, describe(example))
		return &newErrorResponse(invalid, http.StatusUnprocessableEntity).Error
	}

	uncertain := failed < len(results) || slices.ContainsFunc(results, func(r *routerv1.PublishResult) bool {
		return needsRetry(r) && !grpccall.NotPublished.In(statusOf(r.GetError()))
	})
	return &newErrorResponse(unavailable(describe(example), uncertain), 0).Error
}

// needsRetry reports whether a message has failed for another reason than its content.
func needsRetry(r *routerv1.PublishResult) bool {
	code := codes.Code(r.GetError().GetCode()) //nolint:gosec // gRPC has 17 codes
	return r.GetError() != nil && code != codes.InvalidArgument && code != codes.FailedPrecondition
}

func statusOf(e *routerv1.PublishError) *status.Status {
	return status.FromProto(&spb.Status{Code: e.GetCode(), Message: e.GetMessage(), Details: e.GetDetails()})
}

// unavailable returns the error of a request in which a message needs a retry. Its reason concerns the whole request,
// so maybePublished is false only if no client has received any of its messages.
func unavailable(text string, maybePublished bool) *status.Status {
	if maybePublished {
		return grpccall.MaybePublished.Status(codes.Unavailable, text)
	}
	return grpccall.NotPublished.Status(codes.Unavailable, text)
}
