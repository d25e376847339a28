package grpccall

import (
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/grpc/tap"
)

// This file puts the checks around the calls of an API into one order, for all ways in which
// a call can arrive: at the gRPC port, or as a function call, which the HTTP API makes.
//
// The links of a chain are also options of a gRPC server, so a server with one entrance needs no
// [Chain]. But gRPC does not reveal the interceptor in its own options. A chain therefore accepts
// only the links of this package, and no check can miss an entrance by mistake.

type link struct {
	grpc.ServerOption

	// Both are nil if the link does not concern a function call.
	unary  grpc.UnaryServerInterceptor
	stream grpc.StreamServerInterceptor
}

// Unary returns a link around each unary call.
func Unary(check grpc.UnaryServerInterceptor) grpc.ServerOption {
	return link{ServerOption: grpc.ChainUnaryInterceptor(check), unary: check}
}

// Stream returns a link around each stream.
func Stream(check grpc.StreamServerInterceptor) grpc.ServerOption {
	return link{ServerOption: grpc.ChainStreamInterceptor(check), stream: check}
}

// Tap returns a link that runs before a server reads a request. A function call has its request
// already, so the link must not decide who may call.
func Tap(handle tap.ServerInHandle) grpc.ServerOption {
	return link{ServerOption: grpc.InTapHandle(handle)}
}

// PortOnly returns a link for an option that concerns the protocol of the gRPC port, such as its TLS.
func PortOnly(option grpc.ServerOption) grpc.ServerOption {
	return link{ServerOption: option}
}

// Chain is a list of links. A call passes them from the first to the last.
type Chain struct{ links []link }

// NewChain returns an error for an option that is not a link.
func NewChain(options ...grpc.ServerOption) (Chain, error) {
	var c Chain
	for i, option := range options {
		l, ok := option.(link)
		if !ok {
			return Chain{}, fmt.Errorf("option %d would miss the HTTP API: make it a link of package grpccall", i+1)
		}
		c.links = append(c.links, l)
	}
	return c, nil
}

// Port returns the options of a server that callers reach over gRPC.
func (c Chain) Port() (options []grpc.ServerOption) {
	for _, l := range c.links {
		options = append(options, l)
	}
	return options
}
