package client

import (
	"strings"

	"google.golang.org/grpc/status"
)

// explainWrongPort adds the cause to the error that gRPC returns if it reads an HTTP/1 response as its first frame.
// gRPC keeps only the text of that error. All other errors stay as they are.
func explainWrongPort(err error, address string) error {
	if err == nil || !strings.Contains(err.Error(), "frame too large") {
		return err
	}

	explained := status.Convert(err).Proto()
	explained.Message = address + " is the wrong port, because it does not speak gRPC; " +
		"use the address in the router's option grpc, whose default port is 5000: " + explained.GetMessage()
	return status.ErrorProto(explained)
}
