package grpccall

import "strings"

// Hint explains the error of a gRPC call whose address is probably that of something else. It returns "" for all
// other errors. gRPC keeps only the text of an error of its transport.
func Hint(err error) string {
	if err == nil {
		return ""
	}

	const ports = "the option grpc has the right port, by default 5000 at routers and 6000 at presence instances"
	switch text := err.Error(); {
	case strings.Contains(text, "too many colons"):
		return "write the address as HOST:PORT, without a scheme such as http://"
	case strings.Contains(text, "frame too large"):
		return "this port speaks HTTP, not gRPC; " + ports
	case strings.Contains(text, "unknown service skein.mesh.v1.MeshService"):
		return "this port speaks gRPC, but is not that of a router; " + ports
	case strings.Contains(text, "server preface"):
		return "this port may need TLS, or may not speak gRPC, like that of gossip; " + ports
	}
	return ""
}
