package grpccall

import (
	"context"
	"encoding/base64"
	"fmt"
	"strings"
	"unicode/utf8"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
)

// This file keeps the errors of the API small, however large their request was. gRPC sends an error in
// headers, and proxies and libraries replace one that exceeds their limit by an error of their own.

// Sizes in bytes, as they are sent.
const (
	// MaxErrorBytes applies to the message and the details together. nginx has the lowest limit, with 4 KiB for all
	// headers.
	MaxErrorBytes = 3 << 10

	maxMessage = 800 // of an error that is too large; the details contain it again
	maxField   = 300 // for the name or the description of an invalid field
)

// LimitStatus returns s if it has at most [MaxErrorBytes] bytes. Otherwise the middle of its message is left out,
// and so are the details and invalid fields that do not fit. The code always stays.
func LimitStatus(s *status.Status) *status.Status {
	whole := s.Proto()
	if whole == nil {
		return s
	}
	if utf8.ValidString(whole.GetMessage()) && size(whole) <= MaxErrorBytes {
		return s
	}

	short := &spb.Status{Code: whole.GetCode(), Message: shorten(whole.GetMessage(), maxMessage)}
	fields := new(errdetails.BadRequest)
	for _, detail := range whole.GetDetails() { // Clients act on the other details, so those come first.
		listsFields := detail.UnmarshalTo(fields) == nil
		if !listsFields && fits(short, detail) {
			short.Details = append(short.Details, detail)
		}
	}

	if detail := firstFields(short, fields); detail != nil {
		short.Details = append(short.Details, detail)
	}
	return status.FromProto(short)
}

// firstFields returns a detail with as many invalid fields as s has room for, or nil for none.
func firstFields(s *spb.Status, all *errdetails.BadRequest) (detail *anypb.Any) {
	kept := new(errdetails.BadRequest)
	for _, v := range all.GetFieldViolations() {
		kept.FieldViolations = append(kept.FieldViolations, &errdetails.BadRequest_FieldViolation{
			Field: shorten(v.GetField(), maxField), Description: shorten(v.GetDescription(), maxField),
		})

		longer, err := anypb.New(kept)
		if err != nil || !fits(s, longer) {
			break
		}
		detail = longer
	}
	return detail
}

func fits(s *spb.Status, detail *anypb.Any) bool {
	larger := &spb.Status{Code: s.GetCode(), Message: s.GetMessage(), Details: append(s.GetDetails(), detail)}
	return size(larger) <= MaxErrorBytes
}

// size returns the length of the headers grpc-message and grpc-status-details-bin.
func size(s *spb.Status) (bytes int) {
	for _, b := range []byte(s.GetMessage()) {
		bytes += width(b)
	}
	if len(s.GetDetails()) > 0 {
		bytes += base64.StdEncoding.EncodedLen(proto.Size(s))
	}
	return bytes
}

// width returns the length of a byte after percent-encoding.
func width(b byte) int {
	if b < ' ' || b > '~' || b == '%' {
		return len("%FF")
	}
	return 1
}

// shorten keeps both ends of a text, because the reason can precede or follow the value that it quotes.
func shorten(text string, limit int) string {
	text = strings.ToValidUTF8(text, "\uFFFD")
	if size(&spb.Status{Message: text}) <= limit {
		return text
	}

	const note = " [%d bytes omitted] "
	room := limit - len(fmt.Sprintf(note, len(text)))

	head, tail := 0, len(text)
	for used := 0; used+width(text[head]) <= room*2/3; head++ {
		used += width(text[head])
	}
	for used := 0; used+width(text[tail-1]) <= room/3; tail-- {
		used += width(text[tail-1])
	}
	return strings.ToValidUTF8(text[:head]+fmt.Sprintf(note, tail-head)+text[tail:], "")
}

func limitError(err error) error {
	s, ok := status.FromError(err)
	if !ok { // as gRPC converts it
		s = status.FromContextError(err)
	}

	if short := LimitStatus(s); short != s {
		return short.Err()
	}
	return err
}

// LimitUnaryErrors is a [grpc.UnaryServerInterceptor] that applies [LimitStatus].
func LimitUnaryErrors(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	resp, err := handle(ctx, req)
	return resp, limitError(err)
}

// LimitStreamErrors is a [grpc.StreamServerInterceptor] that applies [LimitStatus].
func LimitStreamErrors(
	service any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler,
) error {
	return limitError(handle(service, stream))
}
