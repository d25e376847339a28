package longpoll

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"mime"
	"net/http"
	"strings"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/edge/internal/transport"
)

// Headers that phoenix.js sends.
const (
	tokenHeader = "X-Phoenix-Longpoll-Token"
	authHeader  = "X-Phoenix-Authtoken"
)

// tokenParam is the query parameter of the session token. A client may have its own
// parameter with this name. It precedes the session token.
const tokenParam = "token"

// Handler serves <mount>/longpoll. A session is valid only for its own mount.
func (s *Server) Handler(mount string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Access-Control-Allow-Origin", "*") // Admit checks the origin
		h.Set("Cache-Control", "no-store")
		if s.leaving() {
			h.Set("Connection", "close") // so that the next request can reach another edge
		}

		q := request{server: s, w: w, r: r, mount: mount}
		switch r.Method {
		case http.MethodGet:
			q.get()
		case http.MethodPost:
			q.post()
		case http.MethodOptions:
			preflight(w, r)
		default:
			q.refuse(http.StatusBadRequest)
		}
	})
}

// leaving reports whether new sessions are rejected.
func (s *Server) leaving() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.refusing || s.over
}

// preflight allows all requested headers, like Phoenix. This is safe, because the
// origin is checked when a session begins, and browsers do not send the session token
// automatically.
func preflight(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Access-Control-Allow-Headers", strings.Join(r.Header.Values("Access-Control-Request-Headers"), ", "))
	h.Set("Access-Control-Allow-Methods", "get, post, options")
	h.Set("Access-Control-Max-Age", "3600")
	w.WriteHeader(http.StatusOK)
}

// request is one HTTP request.
type request struct {
	server *Server
	w      http.ResponseWriter
	r      *http.Request
	mount  string
}

// get waits for messages, or opens a session.
func (q request) get() {
	t, found := q.token()
	if !found {
		q.open()
		return
	}

	response := q.server.call(q.r.Context(), t, &meshv1.PollRequest{Mount: q.mount, Renews: true})
	if response.GetStatus() == http.StatusGone {
		q.open()
		return
	}

	q.count(outcomeOf(response.GetStatus(), false))
	if next, err := parseSecret(response.GetSession()); err == nil {
		t.secret = next
	}

	body := pollBody{Messages: []any{}, Status: response.GetStatus(), Token: t.String()}
	for _, m := range response.GetMessages() {
		encoded, err := q.server.element(m)
		if err != nil {
			q.server.count.dropped[dropBinary].Add(1)
			continue
		}
		body.Messages = append(body.Messages, encoded)
	}
	q.writePoll(body)
}

// post passes the messages of a client to its session.
func (q request) post() {
	t, found := q.token()
	if !found {
		q.respondToPost(status(http.StatusGone))
		return
	}
	checked := q.check(t)
	if checked.GetStatus() != http.StatusOK {
		q.respondToPost(checked)
		return
	}

	messages, err := q.messages()
	switch {
	case errors.Is(err, transport.ErrBodyTooLarge), errors.Is(err, errBatch):
		q.respondToPost(status(http.StatusRequestEntityTooLarge))
	case errors.Is(err, transport.ErrBodyEncoded):
		q.refuse(http.StatusUnsupportedMediaType)
	case err != nil: // the client has disconnected or violated HTTP
		q.refuse(http.StatusBadRequest)
	default:
		req := &meshv1.PollRequest{Mount: q.mount, Publish: true, Messages: messages}
		response := q.server.call(q.r.Context(), t, req)
		q.respondToPost(response)
	}
}

// uncheckedBody is the maximum size of a body that is forwarded before its token is
// checked. For small bodies, the check would cost as much as the request.
const uncheckedBody = 16 << 10

// check returns status 200 unless the session of t does not exist. Without this check,
// a client with an invalid token could make this edge read large bodies and make
// routers forward them.
func (q request) check(t token) *meshv1.PollResponse {
	size := q.r.ContentLength
	small := size >= 0 && size <= uncheckedBody
	switch {
	case q.server.isLocal(t) && q.server.session(t.secret, q.mount) == nil:
		return status(http.StatusGone)
	case q.server.isLocal(t), small:
		return status(http.StatusOK)
	}
	// A POST without messages asks the other edge whether the session exists.
	return q.server.call(q.r.Context(), t, &meshv1.PollRequest{Mount: q.mount, Publish: true})
}

func (q request) messages() ([]*meshv1.PollMessage, error) {
	body, err := transport.ReadBody(q.r, q.server.settings().bodyBytes)
	if err != nil {
		return nil, err
	}
	kind, _, _ := mime.ParseMediaType(q.r.Header.Get("Content-Type")) // only ndjson matters, so errors are ignored
	return parseBody(kind, body)
}

// token returns the session token of the request. The header has priority over the last
// query parameter.
func (q request) token() (token, bool) {
	for _, text := range append(q.r.Header.Values(tokenHeader), last(q.r.URL.Query()[tokenParam])...) {
		if t, err := parseToken(text); err == nil {
			q.server.checkStamp(q.r.Context(), t)
			return t, true
		}
	}
	return token{}, false
}

func last(values []string) []string { return values[max(len(values)-1, 0):] }

// call sends the request to its session, on this edge or another one.
func (s *Server) call(ctx context.Context, t token, req *meshv1.PollRequest) *meshv1.PollResponse {
	if s.isLocal(t) {
		return s.serve(ctx, t.secret, req)
	}
	req.Edge, req.Session = t.edge, t.secret.String()
	return s.forward(ctx, req)
}

// pollBody is the response to a GET. Phoenix sorts the keys.
type pollBody struct {
	Messages []any  `json:"messages"`
	Status   uint32 `json:"status"`
	Token    string `json:"token"`
}

func (q request) writePoll(body pollBody) {
	var buf bytes.Buffer
	e := json.NewEncoder(&buf)
	e.SetEscapeHTML(false)
	if err := e.Encode(body); err != nil { // never happens with these types
		q.w.WriteHeader(http.StatusInternalServerError)
		return
	}

	q.write(bytes.TrimSuffix(buf.Bytes(), []byte("\n")))
}

// writeStatus sends a response that contains only a status.
func (q request) writeStatus(status uint32) {
	q.write(fmt.Appendf(nil, `{"status":%d}`, status))
}

func (q request) respondToPost(response *meshv1.PollResponse) {
	q.count(outcomeOf(response.GetStatus(), true))
	q.writeStatus(response.GetStatus())
}

// refuse sends an HTTP status without a body.
func (q request) refuse(status int) {
	if status == http.StatusServiceUnavailable {
		q.count(outcomeDraining)
	} else {
		q.count(outcomeRefused)
	}
	q.w.WriteHeader(status)
}

func (q request) count(o outcome) { q.server.count.requests[o].Add(1) }

// write sends a JSON body. Errors are ignored, because the client has disconnected.
func (q request) write(body []byte) {
	q.w.Header().Set("Content-Type", "application/json; charset=utf-8")
	_, _ = q.w.Write(body)
}
