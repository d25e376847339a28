package handlers

import "github.com/skein-mesh/skein/pkg/tlsfiles"

// Certificates describes the files with the authorities of backends.
func (p *Proxy) Certificates() []tlsfiles.Expiry {
	if p.certificates == nil {
		return nil
	}
	return p.certificates()
}
