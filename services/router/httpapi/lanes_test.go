package httpapi_test

import (
	"crypto/tls"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/grpccall"
	"github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/services/router/httpapi"
)

func messageTo(topic string) string { return `{"topic":"` + topic + `","event":"e"}` }

// raw returns a request with a Host and a Content-Length.
func raw(line, body string, headers ...string) string {
	return strings.Join(append([]string{line, "Host: router", fmt.Sprint("Content-Length: ", len(body))}, headers...), "\r\n") + "\r\n\r\n" + body
}

const publishLine = "POST /v1/publish HTTP/1.1"

func publishTo(topic string, headers ...string) string {
	return raw(publishLine, messageTo(topic), headers...)
}

func padded(size int, headers ...string) string {
	return raw(publishLine, messageTo("t")+strings.Repeat(" ", size-len(messageTo("t"))), headers...)
}

const key = "Authorization: Bearer k"

// requests have the statuses of their responses, from a server without keys. A "+" says that the connection stays open.
var requests = map[string]struct{ text, statuses string }{
	"publish":             {publishTo("t"), "200 +"},
	"with a key":          {publishTo("t", key, "Connection: Keep-Alive"), "200 +"},
	"with a trace":        {publishTo("t", "traceparent: 00-"+traceID+"-b7ad6b7169203331-01", "tracestate: a=b"), "200 +"},
	"batch":               {raw("POST /v1/publish/batch HTTP/1.1", `{"messages":[`+messageTo("t")+`]}`), "200 +"},
	"ordered":             {raw("POST /v1/publish/ordered HTTP/1.1", messageTo("t")+"\n{,}"), "422 +"},
	"slow":                {publishTo("slow"), "200 +"},
	"invalid JSON":        {raw(publishLine, `{"topic":`), "400 +"},
	"no body":             {raw(publishLine, ""), "200 +"},
	"overloaded":          {publishTo("full"), "429 +"},
	"unauthenticated":     {publishTo("stranger"), "401 +"},
	"long error":          {publishTo("long"), "400 +"},
	"panic":               {publishTo("panics"), ""},
	"browser":             {publishTo("t", "Origin: https://example.com"), "403 +"},
	"browser, no origin":  {publishTo("t", "Sec-Fetch-Site: cross-site"), "403 +"},
	"foreign host":        {strings.Replace(publishTo("t"), "router", "example.com", 1), "403 +"},
	"no host":             {strings.Replace(publishTo("t"), "Host: router\r\n", "", 1), "400"},
	"empty host":          {strings.Replace(publishTo("t"), "router", "", 1), "200 +"},
	"invalid host":        {strings.Replace(publishTo("t"), "router", "a b", 1), "400"},
	"two hosts":           {publishTo("t", "Host: other"), "400"},
	"two keys":            {publishTo("t", key, key), "200 +"},
	"two lengths":         {publishTo("t", "Content-Length: 1"), "400"},
	"signed length":       {strings.Replace(publishTo("t"), "Length: ", "Length: +", 1), "400"},
	"space before colon":  {publishTo("t", "A : b"), "400"},
	"control character":   {publishTo("t", "A: \x01"), "400"},
	"not ASCII":           {publishTo("t", "A: é"), "200 +"},
	"folded header":       {publishTo("t", "A: b", " c"), "200 +"},
	"only line feeds":     {strings.ReplaceAll(publishTo("t"), "\r", ""), "200 +"},
	"line end after body": {publishTo("t") + "\r\n", "200 +"},
	"large header":        {publishTo("t", "A: "+strings.Repeat("x", 20<<10)), "200 +"},
	"too large header":    {publishTo("t", "A: "+strings.Repeat("x", 50<<10)), "431"},
	"largest for a lane":  {padded(12 << 10), "200 +"},
	"large head and body": {padded(12<<10, "A: "+strings.Repeat("x", 5<<10)), "200 +"},
	"large body":          {padded(300 << 10), "200 +"},
	"announced too large": {strings.Replace(publishTo("t"), "Length: ", "Length: 999999", 1), "413"},
	"compressed":          {publishTo("t", "Content-Encoding: gzip"), "415"},
	"chunked":             {publishLine + "\r\nHost: router\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n0\r\n\r\n", "200 +"},
	"chunked with length": {raw(publishLine, "2\r\n{}\r\n0\r\n\r\n", "Transfer-Encoding: chunked"), "200 +"},
	"unknown encoding":    {publishTo("t", "Transfer-Encoding: gzip"), "501"},
	"expects 100":         {publishTo("t", "Expect: 100-continue"), "100 200 +"},
	"expects more":        {publishTo("t", "Expect: more"), "417"},
	"timeout":             {publishTo("t", "Grpc-Timeout: 1S"), "200 +"},
	"longest timeout":     {publishTo("t", "Grpc-Timeout: 99999999H"), "200 +"},
	"close":               {publishTo("t", "Connection: close"), "200"},
	"upgrade":             {publishTo("t", "Connection: Upgrade", "Upgrade: h2c"), "200 +"},
	"HTTP/1.0":            {raw("POST /v1/publish HTTP/1.0", "{}"), "200"},
	"HTTP/1.0 kept alive": {raw("POST /v1/publish HTTP/1.0", "{}", "Connection: keep-alive"), "200 +"},
	"HTTP/3":              {raw("POST /v1/publish HTTP/3.0", "{}"), "505"},
	"escaped path":        {raw("POST /v1/%70ublish HTTP/1.1", "{}"), "200 +"},
	"query":               {raw("POST /v1/publish?a=b HTTP/1.1", "{}"), "200 +"},
	"absolute URL":        {raw("POST http://example.com/v1/publish HTTP/1.1", "{}"), "403 +"},
	"other method":        {raw("PUT /v1/publish HTTP/1.1", "{}"), "405 +"},
	"other route":         {raw("POST /v1/disconnect HTTP/1.1", "{}"), "200 +"},
	"no route":            {raw("POST /v1/publishes HTTP/1.1", "{}"), "404 +"},
	"stream":              {raw("POST /v1/subscribe HTTP/1.1", "{}"), "200 +"},
	"not HTTP":            {"hello\r\n\r\n", "400"},
}

var statusLine = regexp.MustCompile(`HTTP/1\.[01] (\d{3}) `)

// statusesOf leaves out the responses to the requests that have begun the lane.
func statusesOf(received string) string {
	var statuses []string
	for _, match := range statusLine.FindAllStringSubmatch(received, -1) {
		statuses = append(statuses, match[1])
	}
	return strings.Join(statuses[min(2, len(statuses)):], " ")
}

func inOpenLane(steps ...any) script {
	return append(script{publishTo("first"), publishTo("second"), inLane}, steps...)
}

var variants = []variant{{}, {tls: true, keys: true, traces: true}}

func TestLanesRespondLikeNetHTTP(t *testing.T) {
	secure := serverTLS(t)
	for name, r := range requests {
		for _, v := range variants {
			t.Run(fmt.Sprint(name, v), func(t *testing.T) {
				got := statusesOf(v.compare(t, inOpenLane(r.text, 2*time.Second, strings.Repeat(publishTo("later"), 3)), secure))
				if want := strings.Replace(r.statuses, "+", "200 200 200", 1); got != want && !v.keys {
					t.Errorf("got the statuses %q, want %q", got, want)
				}
			})
		}
	}
}

func TestLanesWaitAndEndLikeNetHTTP(t *testing.T) {
	const moment = 10 * time.Millisecond
	secure, request := serverTLS(t), publishTo("t", key)
	head, body, _ := strings.Cut(request, "{")
	body = "{" + body
	for name, c := range map[string]struct {
		steps    script
		statuses string
	}{
		"idle":                      {script{15 * time.Minute, request, inLane, 17 * time.Minute, request}, "200"},
		"body after the head":       {script{head, moment, body, inLane}, "200"},
		"slow body":                 {script{head, 29 * time.Second, body, request, request, inLane}, "200 200 200"},
		"body that never ends":      {script{head + "{"}, "400"},
		"body without a key":        {script{strings.TrimSuffix(publishTo("t"), "}")}, "400"},
		"slow head":                 {script{head[:30], 4 * time.Second, head[30:] + body}, "200"},
		"head that never ends":      {script{head[:len(head)-2]}, ""},
		"first byte":                {script{request[:1], time.Minute, request[1:], inLane}, "200"},
		"waits for 100":             {script{strings.TrimSuffix(publishTo("t", key, "Expect: 100-continue"), body), time.Second, body}, "100 200"},
		"pipeline":                  {script{strings.Repeat(request, 500)}, strings.Repeat(" 200", 500)[1:]},
		"pipeline behind slow":      {script{publishTo("slower") + publishTo("full"), time.Minute, inLane}, "200 429"},
		"request during slow":       {script{publishTo("slower"), 3 * time.Second, request, time.Minute, inLane}, "200 200"},
		"idle after slow":           {script{publishTo("slower"), 15 * time.Minute, request, publishTo("slower")}, "200 200 200"},
		"hangs up while idle":       {script{hangUp}, ""},
		"hangs up in the body":      {script{head, hangUp}, ""},
		"hangs up at once":          {script{publishTo("hangs"), hangUp}, ""},
		"hangs up after more bytes": {script{publishTo("hangs") + "\r\n\r\n", hangUp}, ""},
		"other request behind slow": {script{publishTo("slower"), 3 * time.Second, raw("PUT /v1/publish HTTP/1.1", "{}"), time.Minute}, "200 405"},
		"hangs up later":            {script{request, moment, publishTo("hangs"), time.Minute, hangUp}, "200"},
		"stop while idle":           {script{stopServer, moment, request}, ""},
		"stop after a slow publish": {script{publishTo("slower"), time.Minute, stopServer}, "200"},
		"stop during a publish":     {script{publishTo("slow") + request, stopServer}, "200"},
		"stop before the body":      {script{head, stopServer, 500 * time.Millisecond, body}, "200"},
		"stop during a slow body":   {script{head, time.Second, stopServer, 500 * time.Millisecond, body}, "200"},
		"stop without the body":     {script{head, stopServer}, ""},
		"stop while a call hangs":   {script{publishTo("hangs"), stopServer}, ""},
	} {
		for _, v := range variants {
			t.Run(fmt.Sprint(name, v), func(t *testing.T) {
				if got := statusesOf(v.compare(t, inOpenLane(c.steps...), secure)); got != c.statuses && !v.keys {
					t.Errorf("got the statuses %q, want %q", got, c.statuses)
				}
			})
		}
	}
}

// A connection changes between net/http and lanes at any place of its bytes.
func TestRandomRequestsCutAnywhere(t *testing.T) {
	var harmless []string
	for _, name := range slices.Sorted(maps.Keys(requests)) {
		if r := requests[name]; strings.HasSuffix(r.statuses, "+") && len(r.text) < 30<<10 {
			harmless = append(harmless, r.text)
		}
	}
	for seed := range uint64(100) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random, text := rand.New(rand.NewPCG(seed, 0)), ""
			for i := range 30 {
				if random.IntN(3) == 0 {
					text += harmless[random.IntN(len(harmless))]
				} else {
					text += publishTo(fmt.Sprint(i))
				}
			}
			var steps script
			for text != "" {
				n := min(1+random.IntN(1+len(text)/4+300), len(text))
				steps, text = append(steps, text[:n]), text[n:]
			}
			if got := (variant{}).compare(t, inOpenLane(steps...), nil); len(strings.Fields(statusesOf(got))) < 30 {
				t.Errorf("got only the statuses %s", statusesOf(got))
			}
		})
	}
}

// The programs offer only HTTP/1.1, but a caller of New can pass any listener.
func TestListenerCanOfferHTTP2(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	b := &backend{}
	server, err := httpapi.New(tls.NewListener(listener, serverTLS(t, "h2")), httpapi.Services{Router: b, Presence: presences{backend: b}}, telemetry.Nop(), rpc.Security{}, grpccall.Chain{})
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- server.Run(t.Context()) }()
	t.Cleanup(func() { <-done })
	client := http.Client{Transport: &http.Transport{ForceAttemptHTTP2: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	defer client.CloseIdleConnections()
	for range 4 {
		resp, err := client.Post("https://"+listener.Addr().String()+"/v1/publish", "application/json", strings.NewReader(messageTo("t")))
		if err != nil {
			t.Fatal(err)
		}
		text, _ := io.ReadAll(resp.Body)
		resp.Body.Close()
		if resp.ProtoMajor != 2 || string(text) != `{"owner":"r1"}`+"\n" {
			t.Fatalf("got %s %s", resp.Proto, text)
		}
	}
}
