package tlsfiles

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"strings"
	"syscall"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/skein-mesh/skein/internal/rawio"
	"github.com/skein-mesh/skein/internal/steps"
)

// ServerCredentials protects a gRPC server with TLS 1.3, or with TLS 1.2 for the libraries and
// proxies that offer nothing newer. With strict, a client without a certificate is rejected
// immediately. Otherwise it can connect, and the server decides about each call. A certificate
// that has expired, or that no known authority signed, is always rejected.
func (f *Files) ServerCredentials(strict bool, refusals *steps.RefusalLog) credentials.TransportCredentials {
	f.serves.Store(true)
	auth := tls.VerifyClientCertIfGiven
	if strict {
		auth = tls.RequireAndVerifyClientCert
	}
	return &transport{files: f, clients: auth, refusals: refusals}
}

// ClientCredentials protects connections to gRPC servers with TLS 1.3.
func (f *Files) ClientCredentials(refusals *steps.RefusalLog) credentials.TransportCredentials {
	return &transport{files: f, name: f.settings.Name, oldest: tls.VersionTLS13, refusals: refusals}
}

// BackendCredentials is [Files.ClientCredentials] for servers outside the fleet. It also
// accepts TLS 1.2, which is all that many proxies support.
func (f *Files) BackendCredentials(refusals *steps.RefusalLog) credentials.TransportCredentials {
	return &transport{files: f, name: f.settings.Name, oldest: tls.VersionTLS12, refusals: refusals}
}

// BackendConfig returns a configuration with the current certificates, for a connection to a
// server outside the fleet.
func (f *Files) BackendConfig() *tls.Config {
	m := f.current()
	config := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: m.authorities.certPool()}
	if f.fleet != nil {
		m = f.fleet.current()
	}
	if m.pair != nil {
		config.Certificates = []tls.Certificate{m.pair.certificate}
	}
	return config
}

// transport creates a new TLS configuration for each handshake. Sessions are not resumed,
// because a resumed handshake does not check certificates.
type transport struct {
	files    *Files
	clients  tls.ClientAuthType
	name     string
	oldest   uint16 // minimum version of TLS for a client
	refusals *steps.RefusalLog
}

// ClientHandshake implements [credentials.TransportCredentials].
func (t *transport) ClientHandshake(ctx context.Context, authority string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	config := t.files.BackendConfig()
	config.MinVersion = max(config.MinVersion, t.oldest)
	secured, info, err := rawio.Credentials(credentials.NewTLS(config)).ClientHandshake(ctx, cmp.Or(t.name, authority), conn)
	if err != nil {
		t.refused(ctx, conn, err, "TLS: server refused")
	}
	return secured, info, err //nolint:wrapcheck // gRPC adds its own text
}

// ServerHandshake implements [credentials.TransportCredentials].
func (t *transport) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	config := &tls.Config{
		MinVersion: tls.VersionTLS12, ClientAuth: t.clients, ClientCAs: t.files.current().authorities.certPool(),
		GetCertificate: t.files.serverCertificate, SessionTicketsDisabled: true,
		// These apply to TLS 1.2. HTTP/2 demands forward secrecy and authenticated encryption.
		CipherSuites: []uint16{
			tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
			tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
			tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256, tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
		},
	}

	secured, info, err := credentials.NewTLS(config).ServerHandshake(conn)
	if err != nil {
		t.refused(context.Background(), conn, err, "TLS: client refused") //nolint:forbidigo // gRPC provides no context
	} else if state, ok := info.(credentials.TLSInfo); ok {
		t.files.reachedAs(state.State.ServerName, conn.LocalAddr())
	}
	return secured, info, err //nolint:wrapcheck // gRPC ignores it
}

// Info implements [credentials.TransportCredentials].
func (t *transport) Info() credentials.ProtocolInfo {
	return credentials.ProtocolInfo{SecurityProtocol: "tls"}
}

// Clone implements [credentials.TransportCredentials].
func (t *transport) Clone() credentials.TransportCredentials {
	clone := *t
	return &clone
}

// OverrideServerName implements [credentials.TransportCredentials].
func (t *transport) OverrideServerName(name string) error {
	t.name = name
	return nil
}

// refused counts a failed handshake. It ignores peers that only closed the connection, as
// load balancers and port scanners do.
func (t *transport) refused(ctx context.Context, conn net.Conn, err error, text string) {
	closedByPeer := errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)
	if closedByPeer || errors.Is(err, context.Canceled) || errors.Is(err, net.ErrClosed) {
		return
	}
	t.refusals.Add(ctx, reasonOf(err), conn.RemoteAddr().String(), text, "error", err)
}

// reasonOf returns why a handshake failed. The side that checks a certificate has the
// original error. The other side only receives a TLS alert.
func reasonOf(err error) steps.Refusal {
	var unknown x509.UnknownAuthorityError
	var invalid x509.CertificateInvalidError
	var host x509.HostnameError
	var plain tls.RecordHeaderError
	switch {
	case errors.As(err, &unknown):
		return steps.RefusedUnknownCA
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return steps.RefusedExpired
	case errors.As(err, &host):
		return steps.RefusedWrongName
	case errors.As(err, &plain):
		return steps.RefusedPlaintext
	}

	for _, untyped := range []struct {
		suffix string
		reason steps.Refusal
	}{
		{"client didn't provide a certificate", steps.RefusedNoCertificate},
		{"remote error: tls: certificate required", steps.RefusedNoCertificate},
		{"remote error: tls: unknown certificate authority", steps.RefusedUnknownCA},
		{"remote error: tls: expired certificate", steps.RefusedExpired},
	} {
		if strings.HasSuffix(err.Error(), untyped.suffix) {
			return untyped.reason
		}
	}
	return steps.RefusedHandshake
}

// Plaintext returns credentials without encryption. Unless allowed is set, they reject
// connections to other machines.
func Plaintext(allowed bool, refusals *steps.RefusalLog) credentials.TransportCredentials {
	return &plaintext{rawio.Credentials(insecure.NewCredentials()), allowed, refusals}
}

type plaintext struct {
	credentials.TransportCredentials

	allowed  bool
	refusals *steps.RefusalLog
}

// ErrPlaintext means that a connection to another machine would not be encrypted.
var ErrPlaintext = errors.New("remote address without TLS; " +
	"set tls-cert, tls-key and tls-ca, or set insecure if you trust the network")

// ClientHandshake implements [credentials.TransportCredentials].
func (p *plaintext) ClientHandshake(ctx context.Context, authority string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	if a, ok := conn.RemoteAddr().(*net.TCPAddr); ok && !a.IP.IsLoopback() && !p.allowed {
		p.refusals.Add(ctx, steps.RefusedPlaintext, a.String(), "connection without TLS rejected", "error", ErrPlaintext)
		return nil, nil, ErrPlaintext
	}
	return p.TransportCredentials.ClientHandshake(ctx, authority, conn) //nolint:wrapcheck // the error of the wrapped credentials is sufficient
}

// Clone implements [credentials.TransportCredentials].
func (p *plaintext) Clone() credentials.TransportCredentials {
	return &plaintext{p.TransportCredentials.Clone(), p.allowed, p.refusals}
}
