// Package tlsfiles protects connections with certificates from files. When the files
// change, new handshakes use the new certificates, and existing connections continue.
// Files may be replaced one after the other in any order. Until they match, the previous
// certificates are used.
//
// There is no background goroutine. A handshake checks the files if the last check was at
// least a second ago.
package tlsfiles

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/internal/keyfile"
)

// checkInterval is the minimum time between two checks of the files.
const checkInterval = time.Second

// Files provides the certificates in files. All methods may be called concurrently.
type Files struct {
	// Static after construction.
	settings TLS
	log      *slog.Logger

	loaded atomic.Pointer[material]

	// checking is held by the goroutine that checks the files. All others use the loaded
	// certificates meanwhile. It guards the fields below.
	checking sync.Mutex
	checked  time.Time
	infos    []os.FileInfo // of the loaded files
	problem  string        // last logged problem
}

// material is the content of the files.
type material struct {
	certificate *tls.Certificate // nil for none
	authorities *x509.CertPool   // nil for none
	expiries    []Expiry
}

// Load reads the files of a service or of a client. Settings must be valid and
// enabled.
func Load(s TLS, log *slog.Logger) (*Files, error) {
	f := &Files{settings: s, log: log}
	f.checking.Lock()
	defer f.checking.Unlock()
	infos, err := f.stat()
	if err != nil {
		return nil, err
	}
	m, err := read(s)
	if err != nil {
		return nil, err
	}
	f.infos, f.checked = infos, time.Now()
	f.loaded.Store(m)
	return f, nil
}

// current returns the last valid certificates.
func (f *Files) current() *material {
	if f.checking.TryLock() {
		defer f.checking.Unlock()
		if now := time.Now(); now.Sub(f.checked) >= checkInterval {
			f.checked = now
			f.reload()
		}
	}
	return f.loaded.Load()
}

// reload reads the files if they changed.
func (f *Files) reload() {
	infos, err := f.stat() // before reading, so that the next check detects a change during the reading
	if err == nil && same(infos, f.infos) {
		f.problem = ""
		return
	}
	var m *material
	if err == nil {
		m, err = read(f.settings)
	}
	if err != nil {
		if text := err.Error(); text != f.problem {
			f.problem = text
			f.log.Warn("TLS: changed files cannot be used, keeping the previous certificates", "error", err)
		}
		return
	}
	f.infos, f.problem = infos, ""
	f.loaded.Store(m)
	args := []any{"cert", f.settings.Cert}
	if m.certificate != nil {
		args = append(args, "expires", m.certificate.Leaf.NotAfter)
	}
	f.log.Info("TLS: new certificates are in use", args...)
}

func (f *Files) stat() ([]os.FileInfo, error) {
	var infos []os.FileInfo
	for _, path := range []string{f.settings.Cert, f.settings.Key, f.settings.CA} {
		if path == "" {
			continue
		}
		info, err := keyfile.Stat(path)
		if err != nil {
			return nil, fmt.Errorf("TLS: %w", err)
		}
		infos = append(infos, info)
	}
	return infos, nil
}

func same(a, b []os.FileInfo) bool {
	for i := range a {
		if !os.SameFile(a[i], b[i]) || a[i].Size() != b[i].Size() || !a[i].ModTime().Equal(b[i].ModTime()) {
			return false
		}
	}
	return true
}

// read reads the files. Errors contain the name of a file, but never a key.
func read(s TLS) (*material, error) {
	m := &material{}
	if s.Cert != "" {
		chain, chainErr := keyfile.PEM(s.Cert)
		key, keyErr := keyfile.PEM(s.Key)
		if err := errors.Join(chainErr, keyErr); err != nil {
			return nil, fmt.Errorf("TLS: %w", err)
		}
		certificate, err := tls.X509KeyPair(chain, key)
		if err != nil {
			return nil, fmt.Errorf("TLS: certificate %s with key %s: %w", s.Cert, s.Key, err)
		}
		m.certificate = &certificate
		expiry, err := expiryOfChain(s.Cert, &certificate)
		if err != nil {
			return nil, err
		}
		m.expiries = append(m.expiries, expiry)
	}
	if s.CA != "" {
		text, err := keyfile.PEM(s.CA)
		if err != nil {
			return nil, fmt.Errorf("TLS: authorities: %w", err)
		}
		m.authorities = x509.NewCertPool()
		if !m.authorities.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("TLS: authorities: %s contains no PEM certificate", s.CA)
		}
		m.expiries = append(m.expiries, expiryOfAuthorities(s.CA, text))
	}
	return m, nil
}

var errNone = errors.New("no certificate")

// serverCertificate is a [tls.Config.GetCertificate].
func (f *Files) serverCertificate(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	if m := f.current(); m.certificate != nil {
		return m.certificate, nil
	}
	return nil, errNone
}
