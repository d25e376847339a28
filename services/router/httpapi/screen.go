package httpapi

import (
	"bytes"
	"context"
	"net/http"
	"time"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/grpccall"
	"github.com/skein-mesh/skein/internal/hostcheck"
	"github.com/skein-mesh/skein/internal/steps"
)

// screen rejects requests of browsers. It reads the complete body before the gRPC call
// starts, and rejects bodies that are too large or too slow. The limits are lower for
// callers without a valid API key, because the interceptors reject their calls anyway.
type screen struct {
	next   http.Handler
	refuse func(http.ResponseWriter, *http.Request, error) // responds in place of next
	access Access
	steps  *steps.Recent
	hosts  hostcheck.Names     // allowed Host headers if no API keys are configured
	local  bool                // without API keys, only this machine is trusted
	budget *grpccall.Budget    // for the bodies of known callers
	large  *semaphore.Weighted // bytes of the large requests that are being handled
}

// A call copies its request several times. So requests above largeBody bytes wait until
// those in progress have at most largeBodies bytes.
const (
	largeBody   = grpccall.MediumRequest
	largeBodies = 2 * MaxBody
)

// ServeHTTP implements [http.Handler].
func (s *screen) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")

	if err := s.checkCaller(r); err != nil {
		if r.Close || r.ContentLength < 0 || r.ContentLength > unknownBody {
			rejectBody(w, r, unknownTime, func() { s.fail(w, r, err) })
		} else { // net/http reads a small body, and keeps the connection
			s.fail(w, r, err)
		}
		return
	}

	known := s.knows(r)
	began := time.Now()
	limit, within := int64(MaxBody), bodyTime
	claim := &grpccall.Claim{Of: s.budget}
	defer claim.Release()
	if !known {
		claim.Of = nil
		limit, within = unknownBody, unknownTime
	}

	body, err := readBody(w, r, claim, limit, within)
	switch {
	case err != nil && known:
		claim.Release()
		rejectBody(w, r, within, func() { s.refuse(w, since(r, began), err) })
		return
	case err != nil:
		// An unknown API key is the more useful error, so the request goes on to the interceptors, which reject it.
		// NoBody shows the dispatcher that the body was dropped, see errBodyDropped.
		empty := r.Clone(r.Context())
		empty.Body = http.NoBody
		rejectBody(w, r, within, func() { s.next.ServeHTTP(w, empty) })
		return
	}

	memory := &share{claim: claim, large: s.large}
	defer memory.leaveLarge()
	if err := memory.enterLarge(r.Context(), int64(len(body))); err != nil {
		s.refuse(w, since(r, began), err)
		return
	}

	responding := func() {
		memory.leaveLarge()
		keepForResponse(w, claim)
	}
	r.Body = wholeBody{bytes.NewBuffer(body)}
	if known && r.URL.Path != publishPath { // a publish has no lists for growClaim, so it saves this copy
		r = r.WithContext(context.WithValue(r.Context(), shareKey{}, memory))
	}
	s.next.ServeHTTP(announcingWriter{w, responding}, since(r, began))
}

// keepForResponse lets a claim last until its response is sent, which can be far larger than the request. A caller
// then has as much time to read it as it had to send its request. A stream has no end, so it returns its claim at once.
func keepForResponse(w http.ResponseWriter, claim *grpccall.Claim) {
	switch {
	case claim.Empty():
	case w.Header().Get("Content-Length") == "":
		claim.Release()
	default:
		// This fails only in a lane, which needs no deadline, because it sends the response after the claim has ended.
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(bodyTime))
	}
}

// errBodyDropped is for a caller whose large body was dropped because its API key was unknown. If a reload adds the key
// just then, the request must not pass for an empty one.
var errBodyDropped = grpccall.NotPublished.Status(codes.Unavailable, "the API keys changed during the request; send it again").Err()

// checkCaller rejects browsers, and callers that may not be local if no API key is needed.
func (s *screen) checkCaller(r *http.Request) error {
	if fromPage(r) {
		return status.Error(codes.PermissionDenied, "requests from browsers are rejected; call this API from a backend")
	}
	if err := hostcheck.Unproxied(r.Header); err != nil && s.local && s.access.Open() {
		return status.Errorf(codes.Unauthenticated, "%v; %s", err, hostcheck.NeedsKey)
	}
	if err := s.hosts.Check(r.Host); err != nil && s.access.Open() {
		return status.Error(codes.PermissionDenied, err.Error())
	}
	return nil
}

func (s *screen) knows(r *http.Request) bool {
	return s.access.Open() || s.access.Knows(r.Header.Get("Authorization"))
}

// announcingWriter calls responding before each write, which can wait for the client.
type announcingWriter struct {
	http.ResponseWriter

	responding func()
}

// Write implements [http.ResponseWriter].
func (w announcingWriter) Write(text []byte) (int, error) {
	w.responding()
	return w.ResponseWriter.Write(text)
}

// Unwrap is called by [http.ResponseController].
func (w announcingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// fromPage reports whether a web page sent the request. Otherwise any web site could
// publish through a router that runs on the machine of its visitor. Sec-Fetch-Site is
// "none" if the user entered the address.
func fromPage(r *http.Request) bool {
	site := r.Header.Get("Sec-Fetch-Site")
	causedBySite := site != "" && site != "none"
	return r.Header.Get("Origin") != "" || causedBySite
}
