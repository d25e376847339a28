package grpccall

import (
	"slices"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Reason is the reason in the google.rpc.ErrorInfo of an error. It tells a program what the code alone does not.
type Reason string

// The reasons of a publish that has failed.
const (
	NotPublished   Reason = "NOT_PUBLISHED"   // a backend can safely repeat its call
	MaybePublished Reason = "MAYBE_PUBLISHED" // clients may have received a message
)

// Status returns a status with this reason.
func (r Reason) Status(code codes.Code, text string) *status.Status {
	s := status.New(code, text)
	if detailed, err := s.WithDetails(&errdetails.ErrorInfo{Reason: string(r), Domain: "skein"}); err == nil {
		s = detailed
	}
	return s
}

// In reports whether a status has this reason.
func (r Reason) In(s *status.Status) bool {
	return slices.ContainsFunc(s.Details(), func(detail any) bool {
		info, _ := detail.(*errdetails.ErrorInfo)
		return info.GetReason() == string(r)
	})
}
