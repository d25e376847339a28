package webhook

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptrace"
	"time"

	"github.com/skein-mesh/skein/services/router/handlers/internal/http1"
)

// generation has the shared connections of one period, in two clients with the same settings.
type generation struct {
	direct   *http1.Client
	standard *http.Transport // for HTTP/2, and for systems on which the direct client cannot run
}

func (p *pool) newGeneration(size int) *generation {
	standard := p.newTransport()
	standard.MaxConnsPerHost = size
	standard.MaxIdleConnsPerHost = size
	standard.IdleConnTimeout = idleTime

	direct := http1.New(http1.Config{
		Dial:          standard.DialContext,
		TLS:           standard.Clone().TLSClientConfig, // Clone fills in the protocols that a transport offers
		HandshakeTime: standard.TLSHandshakeTimeout,
		IdleTime:      standard.IdleConnTimeout,
		MaxConns:      standard.MaxConnsPerHost,
		MaxHead:       standard.MaxResponseHeaderBytes,
		Log:           slog.Default(), // where the lines of a transport go
	})
	return &generation{direct: direct, standard: standard}
}

func (g *generation) closeIdle() {
	g.direct.CloseIdleConnections()
	g.standard.CloseIdleConnections()
}

// sendShared is [pool.send] on a shared connection.
func (p *pool) sendShared(
	ctx context.Context, req http1.Request, progress *Progress, read func(*http.Response),
) (sent bool, _ error) {
	progress.generation = p.current()
	sent, err := p.sendByProtocol(ctx, req, progress, read)

	backendFailed := err != nil && ctx.Err() == nil && !atLimit(err)
	if backendFailed {
		p.reuse.failed(sent && progress.reused.Load(), time.Now())
	}
	return sent, err
}

// sendByProtocol uses the client for the protocol that the backend has chosen last.
func (p *pool) sendByProtocol(
	ctx context.Context, req http1.Request, progress *Progress, read func(*http.Response),
) (sent bool, _ error) {
	if http1.Supported && !p.multiplexed.Load() {
		err := progress.generation.direct.Post(ctx, req, progress.gotConn, read)
		if !errors.Is(err, http1.ErrHTTP2) {
			return progress.connected.Load(), err
		}
		p.multiplexed.Store(true)
	}

	traced := httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn: func(info httptrace.GotConnInfo) { progress.gotConn(info.Reused) },
	})
	resp, err := progress.generation.standard.RoundTrip(standardRequest(traced, req))
	if err != nil {
		return progress.connected.Load() && !unprocessed(err), err
	}

	read(resp)
	_ = resp.Body.Close() // it was only read
	return true, nil
}

// standardRequest returns a request for net/http. With GetBody, that would repeat it without a limit after a reset
// with PROTOCOL_ERROR, although the backend may have processed it.
func standardRequest(ctx context.Context, req http1.Request) *http.Request {
	standard := http.Request{
		Method:        http.MethodPost,
		URL:           req.URL,
		Host:          req.Host,
		Header:        req.Header,
		Body:          io.NopCloser(bytes.NewReader(req.Body)),
		ContentLength: int64(len(req.Body)),
	}
	return standard.WithContext(ctx)
}
