package httpapi_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/grpccall"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
	"github.com/skein-mesh/skein/services/router/httpapi"
)

// lineOf returns a message with its event.
func lineOf(event string) string { return fmt.Sprintf(`{"topic":"room:1","event":%q}`, event) }

func TestOrderedBodies(t *testing.T) {
	const pretty = "{\n  \"topic\": \"room:1\",\n  \"event\": \"p\",\n\n  \"payload\": {\"list\": [\n    {}\n  ]}\n}"
	a, b := lineOf("a"), lineOf("b")
	with := func(members string) string { return `{"topic":"room:1","event":"x",` + members + `}` }
	nan := with(`"payload":{"n":NaN}`)
	long := with(`"payload":{"text":"` + strings.Repeat("x", 5<<20) + `"}`)

	for name, c := range map[string]struct {
		body, contentType string
		status            int
		published         string // the events
		refused           []int
	}{
		"lines":                      {body: a + "\n" + b + "\n", status: 200, published: "a b"},
		"no final newline":           {body: a + "\n" + b, status: 200, published: "a b"},
		"CRLF and blank lines":       {body: "\r\n" + a + "\r\n \t\r\n\r\n" + b + "\r\n", status: 200, published: "a b"},
		"indented lines":             {body: a + "\n  " + b, status: 200, published: "a b"},
		"BOM before lines":           {body: "\ufeff" + a + "\n\ufeff" + b, status: 200, published: "a b"},
		"BOM before an array":        {body: "\ufeff[" + a + "," + b + "]", status: 200, published: "a b"},
		"pretty array":               {body: " [\r\n" + pretty + ",\r\n" + a + "\r\n]\r\n", status: 200, published: "p a"},
		"pretty objects":             {body: pretty + "\n" + a + "\n" + pretty, status: 200, published: "p a p"},
		"object without indentation": {body: "{\"topic\":\"t\",\n\"event\":\"a\"}", status: 200, published: "a"},
		"array as NDJSON":            {body: "[" + a + "]", contentType: ndjson, status: 200, published: "a"},
		"brackets in strings":        {body: "[" + lineOf(`]},"\`) + "," + b + "]", status: 200, published: `]},"\ b`},
		"number as a key":            {body: with(`"idempotency_key":7`), status: 200, published: "x"},
		"long line":                  {body: long + "\n" + a, status: 200, published: "x a"},
		"empty":                      {status: 200},
		"blank":                      {body: "\r\n\n", status: 200},
		"empty array":                {body: "[ ]", status: 200},

		"unknown field": {body: a + "\n\n" + with(`"colour":1`) + "\n" + b, status: 422, published: "a b", refused: []int{1}},
		"wrong payload": {body: "[" + with(`"payload":7`) + "," + b + "]", status: 422, published: "b", refused: []int{0}},
		"NaN":           {body: "[" + nan + "," + b + "]", status: 422, published: "b", refused: []int{0}},
		"not UTF-8":     {body: "[{\"topic\":\"\xff\"}," + b + "]", status: 422, published: "b", refused: []int{0}},
		"no objects":    {body: "[null,7,[" + a + "],," + b + "]", status: 422, published: "b", refused: []int{0, 1, 2, 3}},
		"both stages":   {body: "{}\nx\n" + b, status: 422, published: "b", refused: []int{0, 1}},
		"closed early":  {body: a + `,"payload":{}}` + "\n" + b, status: 422, published: "b", refused: []int{0}},
		"cut, indented": {body: a[:9] + "\n  " + a + "\n  " + b, status: 422, published: "a b", refused: []int{0}},
		"batch":         {body: `{"messages":[` + a + `]}`, status: 422, refused: []int{0}},
		"cut last line": {body: a + "\n" + b[:20], status: 422, published: "a", refused: []int{1}},
		"cut lines":     {body: a[:9] + "\ntext\n" + a[:12] + "\n" + b, status: 422, published: "b", refused: []int{0, 1, 2}},
		"array first":   {body: "[INFO] started\n" + b, status: 422, published: "b", refused: []int{0}},
		"bracket first": {body: "[1,\n" + b, contentType: ndjson, status: 422, published: "b", refused: []int{0}},

		"cut array":        {body: "[" + a + "," + b[:20], status: 400},
		"cut pretty array": {body: "[\n" + a + ",\n" + b + "\n", status: 400},
		"text after array": {body: "[" + a + "]x", status: 400},
		"too large":        {body: a + "\n" + long + "\n" + long, status: 413},
		"too many":         {body: a + strings.Repeat("\n1", httpapi.MaxBody/20), status: 413},
	} {
		t.Run(name, func(t *testing.T) {
			q := serveOrdered(t)
			code, response := q.post(t, c.body, "Content-Type", c.contentType)
			if code != c.status || q.events() != c.published || !slices.Equal(response.indexes(), c.refused) {
				t.Errorf("status %d, published %q, response %+v", code, q.events(), response)
			}
			if response.Published != len(strings.Fields(c.published)) || (response.Error.Code == code) == (code == 200) {
				t.Errorf("response %+v", response)
			}
		})
	}
}

// After 422, a consumer would acknowledge the valid messages in these bodies.
func TestOrderedFailsAsAWholeUnlessLineBreaksSeparateTheMessages(t *testing.T) {
	a := lineOf("a")
	for name, body := range map[string]string{
		"a valid line inside": `{"payload":{"x":NaN,"log":[` + "\n" + a + "\n]}}",
		"no line breaks":      a + a + a,
		"carriage returns":    a + "\r" + a + "\r",
		"commas":              a + ", " + a,
		"escaped line breaks": a + `\n` + a,
		"two joined files":    a + "\n" + a + "\ufeff" + a + "\n" + a,
		"cut inside a list":   a + "\n{\n  \"payload\": {\"list\": [\n    " + lineOf("inner") + "\n" + a,
		"invalid in lines":    "{\r\n\"n\": NaN\r\n}\r\n" + a,
	} {
		q := serveOrdered(t)
		code, response := q.post(t, body)
		explained := strings.Contains(response.Error.Message, "each message needs its own line")
		if code != http.StatusBadRequest || !explained || response.Refused != nil || q.events() != "" {
			t.Errorf("%s: status %d, published %q, response %+v", name, code, q.events(), response)
		}
	}
}

func TestOrderedRejectsCompressedBodies(t *testing.T) {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, _ = w.Write([]byte(lineOf("packed")))
	_ = w.Close()

	q := serveOrdered(t)
	compressed, _ := q.post(t, packed.String(), "Content-Encoding", "gzip")
	plain, _ := q.post(t, lineOf("plain"), "Content-Encoding", "identity")
	if compressed != http.StatusUnsupportedMediaType || plain != http.StatusOK || q.events() != "plain" {
		t.Errorf("statuses %d and %d, published %q", compressed, plain, q.events())
	}
}

func TestOrderedPublishesNothingOfAnInterruptedUpload(t *testing.T) {
	q := serveOrdered(t)
	response := q.upload(t, lineOf("a")+"\n", 1000)
	if !strings.HasPrefix(response, "HTTP/1.1 400") || q.events() != "" {
		t.Errorf("published %q, response %s", q.events(), response)
	}
}

func TestOrderedListsEveryRefusalOfALongRequest(t *testing.T) {
	q := serveOrdered(t)
	code, response := q.post(t, strings.Repeat("broken\n"+lineOf("a")+"\n", 2500))
	if code != 422 || response.Published != 2500 || len(response.Refused) != 2500 || len(response.Cursors) != 5000 {
		t.Fatalf("status %d, %d published, %d refused", code, response.Published, len(response.Refused))
	}

	first, last := response.Refused[0], response.Refused[2499]
	if first.Error.Code != 422 || last.Index != 4998 || last.Error.Code != 0 || response.Cursors[4999] != "s:a:2500" {
		t.Errorf("first %+v, last %+v, last cursor %q", first, last, response.Cursors[4999])
	}
	if lines := strings.Count(q.log.String(), "message refused"); lines < 20 || lines > 200 {
		t.Errorf("%d lines in the log", lines)
	}
	if got := q.counts(t); !maps.Equal(got, map[string]int64{"invalid": 2500}) {
		t.Errorf("counted %v", got)
	}
}

func TestOrderedAsksForARetry(t *testing.T) {
	for name, c := range map[string]struct {
		body, reason string
		published    int
	}{
		"overloaded":         {lineOf("overloaded"), "NOT_PUBLISHED", 0},
		"uncertain":          {lineOf("overloaded") + "\n" + lineOf("uncertain"), "MAYBE_PUBLISHED", 0},
		"after a success":    {lineOf("a") + "\n" + lineOf("overloaded"), "MAYBE_PUBLISHED", 1},
		"beside a refusal":   {"broken\n" + lineOf("overloaded"), "NOT_PUBLISHED", 0},
		"before other parts": {lineOf("overloaded") + strings.Repeat("\n"+lineOf("a"), 2500), "MAYBE_PUBLISHED", 999},
	} {
		t.Run(name, func(t *testing.T) {
			q := serveOrdered(t)
			code, response := q.post(t, c.body)
			if code != 503 || response.Error.Details[0].Reason != c.reason || len(strings.Fields(q.events())) != c.published {
				t.Errorf("status %d, %+v, published %.50q", code, response, q.events())
			}
			if got := q.counts(t); len(got) > 0 {
				t.Errorf("counted %v, although the caller sends them again", got)
			}
		})
	}
}

func TestOrderedKeepsTheReasonOfAStoppingRouterOnlyBeforeTheFirstPublish(t *testing.T) {
	for before, reason := range []string{"NOT_PUBLISHED", "MAYBE_PUBLISHED"} {
		q := serveOrdered(t)
		q.onCall = func(_ context.Context, earlier int) error {
			if earlier < before {
				return nil
			}
			return grpccall.NotPublished.Status(codes.Unavailable, "stopping").Err()
		}
		code, response := q.post(t, strings.Repeat(lineOf("a")+"\n", 1500))
		if code != 503 || response.Error.Details[0].Reason != reason {
			t.Errorf("after %d parts: status %d, %+v", before, code, response.Error)
		}
	}
}

func TestOrderedWithAKeyForSomeTopics(t *testing.T) {
	const secret = `{"topic":"secret:1","event":"s","idempotency_key":18}`
	q := serveOrdered(t)
	q.allow(t, "publish", "room:*")

	code, response := q.post(t, lineOf("a")+"\n"+secret+"\nbroken\n"+lineOf("b"))
	if code != 403 || q.events() != "a b" || !slices.Equal(response.indexes(), []int{1, 2}) {
		t.Errorf("status %d, published %q, %+v", code, q.events(), response)
	}
	if got := q.counts(t); !maps.Equal(got, map[string]int64{"invalid": 1, "forbidden": 1}) {
		t.Errorf("counted %v", got)
	}
	if want := `caller="key feed" topic=secret:1 idempotency_key=18 index=1`; !strings.Contains(q.log.String(), want) {
		t.Errorf("the log lacks %s:\n%s", want, q.log.String())
	}

	// No reload can cure a message without a topic.
	for body, want := range map[string]int{secret: 403, `{"event":"e"}`: 422, "broken": 422, "": 200} {
		if code, _ := q.post(t, body); code != want || q.events() != "a b" {
			t.Errorf("%q: status %d, published %q", body, code, q.events())
		}
	}

	q.allow(t, "publish", "room:*", "secret:*")
	if code, _ := q.post(t, secret); code != 200 || q.events() != "a b s" {
		t.Errorf("after the reload: status %d, published %q", code, q.events())
	}
}

func TestOrderedLetsNoMessageOvertakeAForbiddenOneDuringAReload(t *testing.T) {
	q := serveOrdered(t)
	q.allow(t, "publish", "other")
	q.onCall = func(context.Context, int) error {
		q.allow(t, "publish")
		return nil
	}
	code, response := q.post(t, strings.Repeat(lineOf("a")+"\n", 1500))
	if code != 403 || len(response.Refused) != 1500 || q.events() != "" {
		t.Errorf("status %d, %d refused, published %.50q", code, len(response.Refused), q.events())
	}
}

func TestOrderedAsksForARetryIfTheKeyLosesItsScopeHalfway(t *testing.T) {
	q := serveOrdered(t)
	q.onCall = func(context.Context, int) error {
		q.allow(t, "subscribe")
		return nil
	}
	if code, response := q.post(t, strings.Repeat(lineOf("a")+"\n", 1500)); code != 503 {
		t.Errorf("status %d, %+v", code, response.Error)
	}
}

func TestOrderedChecksTheKeyFirst(t *testing.T) {
	q := serveOrdered(t)
	q.allow(t, "subscribe")
	for _, body := range []string{lineOf("a"), "", "broken", "[", strings.Repeat(lineOf("a")+"\n", 5000)} {
		unknown, _ := q.post(t, body, "Authorization", "Bearer unknown")
		noScope, response := q.post(t, body)
		if unknown != 401 || noScope != 403 || response.Refused != nil {
			t.Errorf("%.30q: statuses %d and %d, %+v", body, unknown, noScope, response)
		}
	}
	if q.events() != "" || len(q.counts(t)) > 0 {
		t.Errorf("published %q, counted %v", q.events(), q.counts(t))
	}
}

func TestOrderedTimeout(t *testing.T) {
	q := serveOrdered(t)
	q.onCall = func(ctx context.Context, _ int) error {
		<-ctx.Done()
		return status.FromContextError(ctx.Err()).Err()
	}
	for header, want := range map[string]int{"20m": 504, "0n": 504, "5": 400, "S": 400, "-1S": 400, "1.5S": 400} {
		if code, response := q.post(t, lineOf("a"), "Grpc-Timeout", header); code != want {
			t.Errorf("%s: status %d, %+v", header, code, response.Error)
		}
	}
}

func TestOrderedNeedsPost(t *testing.T) {
	if code, response := serveOrdered(t).call(t, "GET", orderedPath, ""); code != http.StatusMethodNotAllowed {
		t.Error(code, response)
	}
}

func TestOrderedContinuesTheTraceOfItsRequest(t *testing.T) {
	const id = "4bf92f3577b34da6a3ce929d0e0e4736"
	q := serveOrdered(t)
	q.post(t, lineOf("a"), "Traceparent", "00-"+id+"-00f067aa0ba902b7-01")
	if got := q.lastTrace(); got != id {
		t.Errorf("trace %s", got)
	}
}

func TestOpenAPIDescribesTheOrderedResponse(t *testing.T) {
	var document struct {
		Components struct{ Schemas map[string]schema }
	}
	if err := json.Unmarshal(httpapi.OpenAPI, &document); err != nil {
		t.Fatal(err)
	}

	_, text := serveOrdered(t).call(t, "POST", orderedPath, "broken\n"+lineOf("warning"), "Authorization", feedKey)
	var fields map[string]any
	if err := json.Unmarshal([]byte(text), &fields); err != nil {
		t.Fatal(err)
	}
	refused, _ := fields["refused"].([]any)[0].(map[string]any)
	for name, object := range map[string]map[string]any{"OrderedResponse": fields, "RefusedMessage": refused} {
		described := slices.Sorted(maps.Keys(document.Components.Schemas[name].Properties))
		if sent := slices.Sorted(maps.Keys(object)); !slices.Equal(described, sent) {
			t.Errorf("%s has the fields %v, but the response has %v", name, described, sent)
		}
	}
}

// resultFor returns the result that the event of a message asks for, or nil if the message is to be published.
func resultFor(m *routerv1.PublishRequest) *routerv1.PublishResult {
	var err error
	switch m.GetEvent() {
	case "overloaded":
		err = grpccall.NotPublished.Status(codes.ResourceExhausted, "a queue is full").Err()
	case "keyed":
		err = status.Error(codes.FailedPrecondition, "the topic has no history")
	case "uncertain":
		err = status.Error(codes.Unavailable, "the owner failed")
	}
	if m.GetTopic() == "" {
		err = status.Error(codes.InvalidArgument, "topic: is missing")
	}
	if err == nil {
		return nil
	}

	s := status.Convert(err).Proto()
	failure := &routerv1.PublishError{Code: s.GetCode(), Message: s.GetMessage(), Details: s.GetDetails()}
	return &routerv1.PublishResult{Error: failure}
}

// The instrumentation wraps the body of a request.
func TestOrderedRequestWithASpanIsPublished(t *testing.T) {
	q := serveOrdered(t, func(s *httpapi.Server) { s.RecordSpans(sdktrace.NewTracerProvider()) })
	code, text := q.call(t, http.MethodPost, orderedPath, lineOf("a"), "Authorization", feedKey)
	if code != http.StatusOK || q.events() != "a" {
		t.Errorf("got %d, %s", code, text)
	}
}
