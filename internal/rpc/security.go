package rpc

import (
	"net"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/resolver"

	"github.com/skein-mesh/skein/internal/apikey"
	"github.com/skein-mesh/skein/internal/failure"
	"github.com/skein-mesh/skein/internal/gossipkey"
	"github.com/skein-mesh/skein/internal/grpccall"
	"github.com/skein-mesh/skein/internal/steps"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/internal/tlsfiles"
)

// Security protects the servers and clients of one process. The zero value protects
// nothing, and is for connections within a process; see [Secure].
type Security struct {
	tls      *tlsfiles.Files   // nil for plaintext
	keys     *apikey.Current   // nil in the zero value
	ownKey   string            // see [SecuritySettings]
	insecure bool              // plaintext connections to other machines are allowed
	refusals *steps.RefusalLog // nil in the zero value
	cluster  clusterCheck
	fleet    apikey.Fleet  // zero with TLS
	timeout  time.Duration // see [SecuritySettings]
}

// SecuritySettings contains the options of [Secure]. They must be valid.
type SecuritySettings struct {
	TLS      tlsfiles.TLS
	Keys     apikey.List
	Insecure bool   // plaintext connections to other machines are allowed
	OwnKey   string // API key for the calls of this process without TLS; empty forwards the keys of callers
	Cluster  string // name of the cluster; processes with other names are rejected. Empty calls and accepts all

	// Without TLS, these authenticate the services of the fleet.
	Gossip    gossipkey.Options
	FleetAuth gossipkey.Auth

	// FailureTimeout is the option failure_timeout, for the connections of [Security.Dialer]; 0 for its default.
	FailureTimeout time.Duration
}

// Secure reads the files in the settings.
func Secure(s SecuritySettings, tel *telemetry.Telemetry) (Security, error) {
	refusals, err := steps.NewRefusalLog(tel.Log, tel.Meter)
	if err != nil {
		return Security{}, err
	}

	security := Security{keys: &apikey.Current{}, ownKey: s.OwnKey, insecure: s.Insecure, refusals: refusals, cluster: clusterCheck{s.Cluster, refusals}}
	security.timeout = s.FailureTimeout

	if s.TLS.Enabled() {
		security.tls, err = tlsfiles.Load(s.TLS, tel.Log)
		if err != nil {
			return Security{}, err
		}
		if err := security.tls.Observe(tel.Meter); err != nil {
			return Security{}, err
		}
	} else {
		security.fleet, err = apikey.NewFleet(s.Gossip, s.FleetAuth)
		if err != nil {
			return Security{}, err
		}
	}

	keys, err := loadKeys(s.Keys)
	if err != nil {
		return Security{}, err
	}
	security.keys.Replace(keys)
	return security, nil
}

// Server returns the options of a server whose calls have rules. With TLS and without API
// keys, a client needs a certificate to connect.
func (s Security) Server(rules apikey.Rules) []grpc.ServerOption {
	options := slices.Concat(s.Gate(rules), s.localOnly(), s.cluster.server())
	if s.tls != nil {
		// byKeys requires a client certificate while there are no API keys, and otherwise also accepts clients without.
		creds := byKeys{s.tls.ServerCredentials(true, s.refusals), s.tls.ServerCredentials(false, s.refusals), s.keys}
		options = append(options, grpccall.PortOnly(grpc.Creds(creds)))
	}
	return options
}

// Listen adds TLS to a listener for HTTP, if the process uses TLS. Callers need no
// certificate.
func (s Security) Listen(listener net.Listener) net.Listener {
	if s.tls == nil {
		return listener
	}
	return s.tls.Listen(listener)
}

// Gate returns the options that check calls, without TLS. They are for a server within
// the process that forwards the requests of another protocol. If the process uses TLS,
// these callers need an API key, because they have no certificate.
func (s Security) Gate(rules apikey.Rules) []grpc.ServerOption {
	if s.refusals == nil { // the zero value
		return nil
	}
	gate := s.keys.Gate(rules, s.tls != nil, s.fleet, s.refusals)
	return []grpc.ServerOption{grpccall.Tap(gate.Tap), grpccall.Unary(gate.Unary), grpccall.Stream(gate.Stream)}
}

// Open reports whether calls that [Security.Gate] checks need no API key.
func (s Security) Open() bool {
	if s.refusals == nil { // the zero value
		return true
	}
	return s.tls == nil && s.Keys().Len() == 0
}

// Knows reports whether the value of an Authorization header contains a configured key.
// The gate checks which calls this key may make.
func (s Security) Knows(authorization string) bool {
	key, _ := apikey.Bearer(authorization)
	return s.Keys().Has(key)
}

// Keys returns the current API keys of callers; nil for none. The gate checks which calls a key may
// make.
func (s Security) Keys() *apikey.Keys { return s.keys.Keys() }

// Client returns the options for connections to other servers of the fleet, for [Dial].
func (s Security) Client() []grpc.DialOption { return s.client(s.refusals) }

// client counts rejected peers in refusals, which may be nil.
func (s Security) client(refusals *steps.RefusalLog) []grpc.DialOption {
	s.cluster.refusals = refusals
	switch {
	case s.refusals == nil: // the zero value
		return nil
	case s.tls != nil:
		return append(s.cluster.client(), grpc.WithTransportCredentials(s.tls.ClientCredentials(refusals)))
	}

	options := append(s.cluster.client(), grpc.WithTransportCredentials(tlsfiles.Plaintext(s.insecure, refusals)))
	options = append(options, s.fleet.Send()...)
	if s.ownKey != "" {
		return append(options, apikey.Send(s.ownKey))
	}
	return append(options, apikey.Forward()...) // also without keys, because the other process may get them first
}

// Trusted reports whether other servers of the fleet accept calls that this process makes
// for itself. With API keys but without TLS, they accept only [apikey.Mesh] calls, because
// this process has neither a certificate nor an API key.
func (s Security) Trusted() bool { return s.tls != nil || s.ownKey != "" || s.Open() }

// Certificates returns when the certificates of the process expire; nil without TLS.
func (s Security) Certificates() []tlsfiles.Expiry {
	if s.tls == nil {
		return nil
	}
	return s.tls.Expiries()
}

// Refusals returns the log of rejected peers; nil in the zero value.
func (s Security) Refusals() *steps.RefusalLog { return s.refusals }

// Dialer returns a [Dial] function with the protection of s and with traces.
func (s Security) Dialer(tel *telemetry.Telemetry) func(address string) (*grpc.ClientConn, error) {
	// An idle client would close its resolver, and so lose the metrics of a peer that still runs.
	dns := telemetry.HoldListed(resolver.Get("dns"), tel)
	options := append(s.Client(), Traced(tel), grpc.WithResolvers(dns), grpc.WithIdleTimeout(0))
	options = append(options, grpccall.ConnectionTimes(failure.New(s.timeout))...)
	return func(address string) (*grpc.ClientConn, error) { return Dial(address, options...) }
}

// ProbeDialer is [Security.Dialer] for addresses that may belong to anybody. Failures are normal there, so they
// reach neither the refusals nor the metrics and traces.
func (s Security) ProbeDialer() func(address string) (*grpc.ClientConn, error) {
	options := s.client(nil)
	return func(address string) (*grpc.ClientConn, error) { return Dial(address, options...) }
}
