package grpccall_test

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
	"unicode/utf8"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/skein-mesh/skein/internal/grpccall"
)

// sent returns the size of an error in the headers of gRPC.
func sent(s *status.Status) int {
	var message strings.Builder
	for _, b := range []byte(s.Message()) {
		if b >= 0x20 && b <= 0x7e && b != '%' {
			message.WriteByte(b)
		} else {
			fmt.Fprintf(&message, "%%%02X", b)
		}
	}
	details, _ := proto.Marshal(s.Proto())
	return message.Len() + len(base64.StdEncoding.EncodeToString(details))
}

func TestAnErrorFitsAndKeepsWhatClientsNeed(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		unit := rapid.SampledFrom([]string{"x", "%", "é", "語", "😀", "\n", "a😀"}).Draw(t, "unit")
		value := strings.Repeat(unit, rapid.IntRange(0, 3000).Draw(t, "length"))
		fields := new(errdetails.BadRequest)
		for i := range rapid.IntRange(1, 100).Draw(t, "fields") {
			fields.FieldViolations = append(fields.FieldViolations,
				&errdetails.BadRequest_FieldViolation{Field: fmt.Sprint("f", i), Description: value})
		}
		whole, err := status.New(codes.NotFound, "topic "+value+": unknown").
			WithDetails(fields, &errdetails.ErrorInfo{Reason: "NOT_PUBLISHED"})
		if err != nil {
			t.Fatal(err)
		}
		s := grpccall.LimitStatus(whole)
		text, details := s.Message(), fmt.Sprint(s.Details())
		switch {
		case sent(whole) <= grpccall.MaxErrorBytes && s != whole:
			t.Errorf("an error of %d bytes has changed", sent(whole))
		case sent(s) > grpccall.MaxErrorBytes || s.Code() != codes.NotFound:
			t.Errorf("got %s in %d bytes", s.Code(), sent(s))
		case !utf8.ValidString(text) || !strings.HasPrefix(text, "topic ") || !strings.HasSuffix(text, ": unknown"):
			t.Errorf("got the message %q", text)
		case !strings.Contains(details, "NOT_PUBLISHED") || !strings.Contains(details, `"f0"`):
			t.Errorf("got the details %s", details)
		}
	})
}

func TestBytesThatAreNoTextCountAsTheyAreSent(t *testing.T) {
	// gRPC sends each of them as an encoded U+FFFD, in nine bytes.
	s := grpccall.LimitStatus(status.New(codes.Internal, strings.Repeat("\xffx", 500)))
	if !utf8.ValidString(s.Message()) || sent(s) > grpccall.MaxErrorBytes {
		t.Errorf("got %q", s.Message())
	}
}
