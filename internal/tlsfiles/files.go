// Package tlsfiles protects connections with certificates from files. When the files
// change, new handshakes use the new certificates, and existing connections continue.
// Files may be replaced one after the other in any order. Until they match, the previous
// certificates are used. They also remain if the new ones fail a check that they pass; see
// renewal.go.
//
// There is no background goroutine. A handshake asks a [filewatch.Watcher] whether the files have changed.
package tlsfiles

import (
	"crypto/tls"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/internal/filewatch"
)

// Files provides the certificates in files. All methods may be called concurrently.
type Files struct {
	// Static after construction.
	settings TLS
	log      *slog.Logger
	role     role

	// fleet is nil except after [LoadBackend]. Then settings has only the authorities of the backends, and fleet has
	// the certificate that this process presents to them.
	fleet *Files

	loaded atomic.Pointer[material]
	serves atomic.Bool // a server uses the certificate
	dialed names       // the host names and addresses under which peers have reached this server

	// checking is held by the goroutine that checks the files. Handshakes use the loaded
	// certificates meanwhile. It guards the fields below.
	checking sync.Mutex
	watcher  filewatch.Watcher
}

// role says who verifies the certificate.
type role int

const (
	inFleet  role = iota // peers with the same authorities
	toPublic             // browsers, with the authorities of their system
	toServer             // a server outside the fleet, with unknown authorities
)

// material contains the certificates in use. It is immutable.
type material struct {
	pair        *pair        // nil for none
	authorities *authorities // nil for none

	// Why the content of the files is not in use; empty if it is.
	pairProblem, authoritiesProblem string
}

// Load reads the files of a service or of a client. Settings must be valid and
// enabled.
func Load(s TLS, log *slog.Logger) (*Files, error) { return load(s, inFleet, log) }

// LoadClient reads the files for connections to a server outside the fleet, such as Redis.
// Without s.CA, the authorities of the system are trusted.
func LoadClient(s TLS, log *slog.Logger) (*Files, error) { return load(s, toServer, log) }

// LoadBackend reads the authorities for connections to backends. If a backend requests a client certificate, it
// receives the one that the settings of the fleet name.
func LoadBackend(fleet TLS, authorities string, log *slog.Logger) (*Files, error) {
	f, err := LoadClient(TLS{CA: authorities}, log)
	if err != nil || fleet.Cert == "" {
		return f, err
	}
	f.fleet, err = Load(fleet, slog.New(slog.DiscardHandler)) // the process reports on these files already
	return f, err
}

func load(s TLS, r role, log *slog.Logger) (*Files, error) {
	f := &Files{settings: s, log: log, role: r}
	f.watcher.ChangedNow(f.paths()...) // This comes first, so that a change during the reading is noticed later.

	p, pairErr := readPair(s)
	a, authoritiesErr := readAuthorities(s.CA)
	if err := errors.Join(pairErr, authoritiesErr); err != nil {
		return nil, err
	}

	f.loaded.Store(&material{pair: p, authorities: a})
	if err := f.checkUsage(p); err != nil {
		log.Warn("TLS: peers will reject the certificate", "error", err)
	}
	return f, nil
}

// current returns the last valid certificates. It first reloads changed files, unless another goroutine is doing so.
func (f *Files) current() *material {
	if f.checking.TryLock() {
		defer f.checking.Unlock()
		changed := f.watcher.Changed(f.paths()...)
		if changed {
			f.reload()
		}
	}
	return f.loaded.Load()
}

// Reload reads the files at once if they have changed. [Files.Expiries] reports those that
// were rejected.
func (f *Files) Reload() {
	if f.fleet != nil {
		f.fleet.Reload()
	}

	f.checking.Lock()
	defer f.checking.Unlock()
	changed := f.watcher.ChangedNow(f.paths()...)
	if changed {
		f.reload()
	}
}

func (f *Files) reload() {
	before := f.loaded.Load()
	m := f.renew(before, time.Now())
	f.loaded.Store(m)

	accepted := m.pairProblem == "" && m.authoritiesProblem == ""
	if !accepted {
		f.watcher.Forget() // A rejected certificate can become valid without a change.
	}
	for _, problem := range []string{m.pairProblem, m.authoritiesProblem} {
		if problem != "" && problem != before.pairProblem && problem != before.authoritiesProblem {
			f.log.Warn("TLS: changed files cannot be used, keeping the previous certificates", "error", problem)
		}
	}

	repaired := accepted && before.pairProblem+before.authoritiesProblem != ""
	if m.pair != before.pair || m.authorities != before.authorities || repaired {
		args := []any{"cert", f.settings.Cert, "ca", f.settings.CA}
		if m.pair != nil {
			args = append(args, "expires", m.pair.chain[0].NotAfter)
		}
		f.log.Info("TLS: new certificates are in use", args...)
	}
}

func (f *Files) paths() []string { return []string{f.settings.Cert, f.settings.Key, f.settings.CA} }

var errNone = errors.New("no certificate")

// serverCertificate is a [tls.Config.GetCertificate].
func (f *Files) serverCertificate(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	if m := f.current(); m.pair != nil {
		return &m.pair.certificate, nil
	}
	return nil, errNone
}
