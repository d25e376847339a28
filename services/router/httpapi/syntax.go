package httpapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/pkg/phx"
)

// checkSyntax returns an error with the position if a body is not JSON.
func checkSyntax(text []byte) error {
	if phx.WellFormed(text) {
		return nil
	}
	if !utf8.Valid(text) {
		return errors.New("must be UTF-8")
	}

	err := json.Unmarshal(text, new(json.RawMessage))
	syntax, ok := errors.AsType[*json.SyntaxError](err)
	if !ok {
		return err
	}

	// The decoder stops behind the last byte of a wrong character.
	at := max(int(syntax.Offset)-1, 0)
	for at > 0 && !utf8.RuneStart(text[at]) {
		at--
	}
	before := text[:at]
	line := bytes.Count(before, []byte("\n")) + 1
	column := utf8.RuneCount(before[bytes.LastIndexByte(before, '\n')+1:]) + 1
	return fmt.Errorf("invalid JSON at line %d, column %d: %s", line, column, cause(syntax, before, text[at:]))
}

// cause names the usual mistakes of people and of JSON libraries.
func cause(err *json.SyntaxError, before, rest []byte) string {
	first, _ := utf8.DecodeRune(rest)
	switch {
	case strings.HasSuffix(err.Error(), "exceeded max depth"):
		return "objects and arrays are nested more than 10000 levels deep"
	case strings.HasPrefix(err.Error(), "unexpected end"):
		return "the text ends too early"
	case bytes.HasPrefix(rest, []byte("NaN")) || bytes.HasPrefix(rest, []byte("Infinity")):
		return "JSON has no NaN or Infinity; send null or a string"
	case strings.ContainsRune("}]", first) && bytes.HasSuffix(bytes.TrimSpace(before), []byte(",")):
		return fmt.Sprintf("remove the comma before %c", first)
	case strings.ContainsRune("'“”‘’", first):
		return "strings need straight double quotes"
	case first >= utf8.RuneSelf: // it may be invisible, or look like another one
		return fmt.Sprintf("invalid character %U", first)
	}
	return err.Error()
}

// checkText rejects bytes that are not UTF-8, as gRPC would. The parameters of a URL are copied into a
// request unchecked.
func checkText(m proto.Message) error {
	for field, value := range m.ProtoReflect().Range {
		if text, ok := value.Interface().(string); ok && !utf8.ValidString(text) {
			return status.Errorf(codes.InvalidArgument, "%s: must be UTF-8", field.Name())
		}
	}
	return nil
}
