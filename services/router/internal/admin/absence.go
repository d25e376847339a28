package admin

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

// ConfirmOff implements skein.admin.v1.
func (s *Server) ConfirmOff(_ context.Context, req *adminv1.ConfirmOffRequest) (*adminv1.ConfirmOffResponse, error) {
	confirmed, absent, err := s.exchange.Absence.ConfirmOff(req.GetRouters(), req.GetAll())
	if err != nil {
		return nil, status.Error(codes.FailedPrecondition, err.Error())
	}
	return &adminv1.ConfirmOffResponse{Confirmed: confirmed, Absent: absent}, nil
}
