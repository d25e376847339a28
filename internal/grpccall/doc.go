// Package grpccall has what surrounds a gRPC call on its way to a method and back, also if it arrives over HTTP:
//
//   - intake.go and bounds.go limit the memory of its request, before that is read and decoded.
//   - chain.go runs its checks in one order at all entrances.
//   - addressee.go, origin.go and patient.go have the metadata that services add to their calls of each other. Routers
//     never pass it on, so a backend can neither read nor forge it.
//   - error_size.go, reason.go and forwarded.go prepare its error for the caller.
//
// Package rpc builds the servers and connections that use these parts.
package grpccall
