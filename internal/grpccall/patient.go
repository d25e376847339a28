package grpccall

import "context"

type patientKey struct{}

// Patient returns the context for a stream of package pump on which one message may take long.
// Once the server has sent its first message, silence no longer ends the stream. The keepalive of
// gRPC then detects a lost peer, because it counts each frame as a sign of life.
func Patient(ctx context.Context) context.Context { return context.WithValue(ctx, patientKey{}, true) }

// IsPatient reports whether ctx comes from [Patient].
func IsPatient(ctx context.Context) bool { return ctx.Value(patientKey{}) != nil }
