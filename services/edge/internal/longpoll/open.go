package longpoll

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/services/edge/internal/backoff"
	"github.com/skein-mesh/skein/services/edge/internal/transport"
)

// open starts a session and responds with its token, or rejects the client.
func (q request) open() {
	s := q.server
	if leaving := s.leaving(); leaving || s.opts.Full() {
		if !leaving {
			q.report("full", "the edge is at its limit of connections or memory; add edges")
		}
		q.refuse(http.StatusServiceUnavailable)
		return
	}

	hello, ok := q.handshake()
	if !ok {
		q.forbid()
		return
	}

	open, refusal := s.opts.Admit(q.r.Context(), hello)
	if refusal.Status != 0 {
		s.delay(q.r.Context(), refusal.After)
		switch {
		case refusal.RetryAfter > 0:
			q.postpone(refusal)
		case refusal.Status >= http.StatusInternalServerError:
			q.refuse(refusal.Status)
		case refusal.Follows:
			q.count(outcomeRefused)
			q.write(phx.WithMember(backoff.Reason(refusal.Body, 0), "status", []byte("403")))
		default:
			q.forbid()
		}
		return
	}

	c := newConn(s, q.mount, hello)
	withinLimit := s.opts.Addresses.Enter(c.addr)
	if !withinLimit {
		s.opts.Addresses.Leave(c.addr) // Enter has counted the connection anyway.
		q.report("address", "the address has reached sockets-per-ip")
		q.forbid()
		return
	}

	begun := s.begin(c, open)
	if !begun {
		s.opts.Addresses.Leave(c.addr)
		q.refuse(http.StatusServiceUnavailable)
		return
	}

	q.count(outcomeOpened)
	// As in Phoenix, status 410 with a token tells the client that it has a new session.
	q.writePoll(pollBody{Messages: []any{}, Status: http.StatusGone, Token: s.newToken(c.secret).String()})
}

// report gives operators the reason why a client got no session.
func (q request) report(reason, detail string) {
	if q.server.opts.Rejected != nil {
		q.server.opts.Rejected(reason, q.r.RemoteAddr, detail)
	}
}

// begin registers the session and creates its handler. It returns false if the server
// accepts no sessions.
func (s *Server) begin(c *Conn, open func(transport.Conn) transport.Handler) bool {
	c.posts = 1 // The creation counts as a POST, so that Handler.Closed is not called before the handler exists.
	added := s.add(c)
	if !added {
		return false
	}

	defer c.endPost()
	c.core.Open(&s.settings().conns, func() transport.Handler { return open(c) })
	return true
}

// forbid sends status 403 in the body. phoenix.js throws an exception for every other
// status of a rejection.
func (q request) forbid() {
	q.count(outcomeRefused)
	q.writeStatus(http.StatusForbidden)
}

// postpone tells the client when to try again. phoenix.js reads only the status in the body, and
// reconnects after 500.
func (q request) postpone(r backoff.Refusal) {
	q.count(outcomeRefused)

	h := q.w.Header()
	h.Set("Retry-After", backoff.Seconds(r.RetryAfter))
	h.Set("Access-Control-Expose-Headers", "Retry-After")
	h.Set("Content-Type", "application/json; charset=utf-8")
	q.w.WriteHeader(r.Status)
	q.write(phx.WithMember(backoff.Reason(r.Body, r.RetryAfter), "status", []byte("500")))
}

// delay waits before a rejection is sent.
func (s *Server) delay(ctx context.Context, d time.Duration) {
	if d <= 0 {
		return
	}

	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	case <-s.draining:
	}
}

// handshake returns false if the query or the serializer version is not supported.
func (q request) handshake() (*transport.Request, bool) {
	r, err := transport.FromHTTP(q.r)
	if err != nil {
		q.report("malformed", fmt.Sprintf("the long-poll request is invalid (%.300s)", err))
		return nil, false
	}

	version, ok := transport.ParamsVersion(r.Params)
	if !ok {
		q.report("version", "the parameter vsn is neither 1.0.0 nor 2.0.0; check the client library")
		return nil, false
	}

	r.Connection = q.server.opts.NextID()
	r.Transport, r.Version = transport.LongPoll, version
	r.Params, r.AuthToken = q.params(r.Params), r.AllHeaders.Get(authHeader)
	return r, true
}

// params returns the parameters of the client, without the token of an ended session.
// It adds the path parameters of the mount.
func (q request) params(query url.Values) url.Values {
	tokens := query[tokenParam]
	if n := len(tokens); n > 0 {
		if _, err := parseToken(tokens[n-1]); err == nil {
			query[tokenParam] = tokens[:n-1]
		}
	}
	if len(query[tokenParam]) == 0 {
		delete(query, tokenParam)
	}

	for segment := range strings.SplitSeq(q.mount, "/") {
		if name, ok := strings.CutPrefix(segment, ":"); ok {
			query.Set(name, strings.Clone(q.r.PathValue(name)))
		}
	}
	return query
}
