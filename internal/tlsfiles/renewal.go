package tlsfiles

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"
)

// A renewal must pass each check that the certificates in use pass. So it cannot break what
// works, and it needs no knowledge of unusual setups, such as one authority for each direction.

// renew reads the files, and returns the certificates to use from now on. It replaces the
// pair and the authorities together if it can, and otherwise one of them. p and a are the candidates: each is reset to
// the old pointer if it is unchanged or rejected, so a comparison of pointers shows what is new.
func (f *Files) renew(old *material, now time.Time) *material {
	p, pairErr := readPair(f.settings)
	samePair := pairErr == nil && p != nil && p.equal(old.pair)
	if pairErr == nil && !samePair {
		pairErr = f.checkPair(p, old.pair, now)
	}
	if pairErr != nil || samePair {
		p = old.pair
	}

	a, authoritiesErr := readAuthorities(f.settings.CA)
	sameAuthorities := authoritiesErr == nil && a != nil && a.equal(old.authorities)
	if authoritiesErr == nil && !sameAuthorities {
		authoritiesErr = f.checkAuthorities(a, old.authorities, now)
	}
	if authoritiesErr != nil || sameAuthorities {
		a = old.authorities
	}

	var err error
	if p != old.pair || a != old.authorities {
		err = f.checkChain(p, a, now)
	}
	breaksChain := err != nil && f.checkChain(old.pair, old.authorities, now) == nil
	if breaksChain {
		// The new pair stays only if the old authorities trust it. The new authorities stay only if they trust the
		// pair that remains.
		if p != old.pair && f.checkChain(p, old.authorities, now) != nil {
			p, pairErr = old.pair, err
		}
		if f.checkChain(p, a, now) != nil {
			a, authoritiesErr = old.authorities, fmt.Errorf("%s lacks the authority of the certificate in use; keep it until %s is replaced", f.settings.CA, f.settings.Cert)
		}
	}

	return &material{pair: p, authorities: a, pairProblem: textOf(pairErr), authoritiesProblem: textOf(authoritiesErr)}
}

func (p *pair) equal(other *pair) bool {
	return p.cutOff == other.cutOff && slices.EqualFunc(p.chain, other.chain, (*x509.Certificate).Equal)
}

func (a *authorities) equal(other *authorities) bool {
	return a.cutOff == other.cutOff && slices.EqualFunc(a.all, other.all, (*x509.Certificate).Equal)
}

func textOf(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// checkPair returns why next must not replace old.
func (f *Files) checkPair(next, old *pair, now time.Time) error {
	if next == nil || f.checkTime(old.chain[:1], now) != nil {
		return nil //nolint:nilerr // there is no certificate, or the old one is not valid now and so not worth keeping
	}

	for _, check := range []func(*pair) error{
		func(p *pair) error { return checkComplete(f.settings.Cert, p.cutOff) },
		func(p *pair) error { return f.checkTime(p.chain[:1], now) },
		func(p *pair) error { return f.checkTime(p.chain[1:], now) },
		f.checkUsage,
	} {
		if err := check(next); err != nil && check(old) == nil {
			return err
		}
	}

	aloneOutsideFleet := f.role != inFleet && len(next.chain) == 1
	sameIssuer := bytes.Equal(next.chain[0].RawIssuer, old.chain[0].RawIssuer)
	hadIntermediate := len(old.chain) > 1 && !bytes.Equal(old.chain[1].RawIssuer, old.chain[1].RawSubject)
	if aloneOutsideFleet && sameIssuer && hadIntermediate {
		return fmt.Errorf("%s lacks the intermediate certificate of %q; use the file with the full chain", f.settings.Cert, next.chain[0].Issuer)
	}

	if f.role == toPublic || f.serves.Load() {
		return f.checkNames(next.chain[0], old.chain[0])
	}
	return nil
}

// checkAuthorities returns why next must not replace old.
func (f *Files) checkAuthorities(next, old *authorities, now time.Time) error {
	if next == nil {
		return nil
	}

	valid := func(c *x509.Certificate) bool { return !now.Before(c.NotBefore) && !now.After(c.NotAfter) }
	if !slices.ContainsFunc(next.all, valid) && slices.ContainsFunc(old.all, valid) {
		return fmt.Errorf("%s has no authority that is valid now", f.settings.CA)
	}
	return checkComplete(f.settings.CA, next.cutOff && !old.cutOff)
}

func checkComplete(file string, cutOff bool) error {
	if cutOff {
		return fmt.Errorf("%s ends in the middle of a certificate", file)
	}
	return nil
}

func (f *Files) checkTime(chain []*x509.Certificate, now time.Time) error {
	for _, c := range chain {
		switch {
		case now.Before(c.NotBefore):
			return fmt.Errorf("%s: the certificate %q is not valid before %s", f.settings.Cert, c.Subject, c.NotBefore.UTC().Format(time.RFC3339))
		case now.After(c.NotAfter):
			return fmt.Errorf("%s: the certificate %q expired at %s", f.settings.Cert, c.Subject, c.NotAfter.UTC().Format(time.RFC3339))
		}
	}
	return nil
}

// checkUsage returns an error if p is not made for each side that this process takes.
func (f *Files) checkUsage(p *pair) error {
	if p == nil {
		return nil
	}

	for _, use := range []struct {
		needed bool
		usage  x509.ExtKeyUsage
		name   string
	}{
		{f.role != toPublic, x509.ExtKeyUsageClientAuth, "client authentication (extended key usage clientAuth)"},
		{f.role == toPublic || f.serves.Load(), x509.ExtKeyUsageServerAuth, "server authentication (extended key usage serverAuth)"},
	} {
		for _, c := range p.chain {
			restricted := len(c.ExtKeyUsage)+len(c.UnknownExtKeyUsage) > 0 && !slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageAny)
			if use.needed && restricted && !slices.Contains(c.ExtKeyUsage, use.usage) {
				return fmt.Errorf("%s: the certificate %q does not allow %s", f.settings.Cert, c.Subject, use.name)
			}
		}
	}
	return nil
}

// checkChain verifies p as its peers do, if their authorities are known.
func (f *Files) checkChain(p *pair, a *authorities, now time.Time) error {
	if p == nil || f.role == toServer {
		return nil
	}

	options := x509.VerifyOptions{
		Roots: a.certPool(), Intermediates: x509.NewCertPool(), CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	}
	for _, c := range p.chain[1:] {
		options.Intermediates.AddCert(c)
	}
	_, err := p.chain[0].Verify(options)
	if err == nil {
		return nil
	}

	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.Expired {
		err = errors.New("a certificate of the chain has expired or is not valid yet") // without the current time, to be logged once
	}
	if a == nil {
		return fmt.Errorf("%s is not trusted by the authorities of the system: %w", f.settings.Cert, err)
	}
	return fmt.Errorf("%s is not trusted by the authorities in %s: %w", f.settings.Cert, f.settings.CA, err)
}

// checkNames returns an error if next lacks a name that peers are known to use, or all names
// of old. A renewal may drop other names.
func (f *Files) checkNames(next, old *x509.Certificate) error {
	for _, name := range append(f.dialed.list(), f.settings.Name) {
		if name != "" && old.VerifyHostname(name) == nil && next.VerifyHostname(name) != nil {
			return fmt.Errorf("%s is not valid for the name %s, which peers use", f.settings.Cert, name)
		}
	}

	before := namesOf(old)
	if len(before) > 0 && !validForAny(next, before) && !validForAny(old, namesOf(next)) {
		return fmt.Errorf("%s is valid for none of the previous names: %s", f.settings.Cert, strings.Join(before, ", "))
	}
	return nil
}

func namesOf(c *x509.Certificate) []string {
	all := slices.Clone(c.DNSNames)
	for _, ip := range c.IPAddresses {
		all = append(all, ip.String())
	}
	return all
}

func validForAny(c *x509.Certificate, hosts []string) bool {
	return slices.ContainsFunc(hosts, func(host string) bool { return c.VerifyHostname(host) == nil })
}

// maxNames limits the memory of [names] with a wildcard certificate.
const maxNames = 32

// names is a set of host names and addresses.
type names struct {
	mu  sync.Mutex
	all []string
}

func (n *names) list() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.all)
}

// reachedAs records the name that a peer has verified. A peer that dials an IP address sends none.
func (f *Files) reachedAs(name string, local net.Addr) {
	if address, ok := local.(*net.TCPAddr); ok && name == "" {
		name = address.IP.String()
	}
	if p := f.loaded.Load().pair; p == nil || p.chain[0].VerifyHostname(name) != nil {
		return
	}

	f.dialed.mu.Lock()
	defer f.dialed.mu.Unlock()
	if len(f.dialed.all) < maxNames && !slices.Contains(f.dialed.all, name) {
		f.dialed.all = append(f.dialed.all, name)
	}
}
