//go:build e2e

package ports

import (
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/internal/apikey"
	"github.com/skein-mesh/skein/internal/tlsfiles"
	"github.com/skein-mesh/skein/internal/tlsfiles/tlstest"
	"github.com/skein-mesh/skein/tests/process"
)

const (
	loopback = "127.0.0.1"
	private  = "192.0.2.1" // calls to this address do not come from loopback, like those of another machine

	sharedKey = "wB0kq1uVd3y7mXo8Zr5TgJ2cLh9NfE4sPaY6iKvQxUM="
)

// setup is a row of the table.
type setup struct {
	command  string // dev or serve; empty for a fleet
	host     string
	auth     string // fleet_auth
	insecure bool
	tls      bool
	apiKeys  bool
}

func setups() map[string]setup {
	return map[string]setup{
		"`skein dev`":                                {command: "dev", host: loopback},
		"`skein serve` with API keys":                {command: "serve", host: loopback, apiKeys: true},
		"`skein serve` with API keys and `insecure`": {command: "serve", host: private, apiKeys: true, insecure: true},
		"`skein serve` with API keys and TLS":        {command: "serve", host: private, apiKeys: true, tls: true},
		"a fleet on loopback without API keys":       {host: loopback},
		"a fleet on loopback with API keys":          {host: loopback, apiKeys: true, auth: "required"},
		"a fleet with TLS and no API keys":           {host: private, tls: true},
		"a fleet with TLS and API keys":              {host: private, tls: true, apiKeys: true},
		"a fleet with `insecure` and API keys":       {host: private, insecure: true, apiKeys: true, auth: "required"},
		"the same fleet with `fleet_auth: optional`": {host: private, insecure: true, apiKeys: true, auth: "optional"},
		"a fleet with `insecure` and `api_keys: []`": {host: private, insecure: true, auth: "required"},
	}
}

// fleet is a setup that runs.
type fleet struct {
	setup

	row       map[string]string
	files     tlsfiles.TLS // zero without TLS
	processes []*process.Process
	opened    []endpoint
}

// endpoint is an open port.
type endpoint struct {
	option, address string
	process         *process.Process
}

func (e endpoint) String() string { return e.process.ID + " " + e.option }

func (s setup) start(t *testing.T, row map[string]string) *fleet {
	t.Helper()
	f := &fleet{setup: s, row: row}
	if s.tls {
		f.files = tlstest.New(t).Files(t, t.TempDir(), tlstest.Leaf{Name: "fleet"})
		f.files.Name = "fleet"
	}

	variables := f.variables(t)
	switch s.command {
	case "dev":
		f.launch(t, variables, "skein dev", map[string]int{
			"listen": 4000, "admin": 4001, "grpc": 5000, "http": 5002, "presence-grpc": 6000,
		})
	case "serve":
		f.launch(t, variables, "skein serve", map[string]int{
			"listen": 4000, "admin": 4001, "grpc": 5000, "http": 5002, "presence-grpc": 6000, "dashboard": 6002,
		})
	default:
		f.launch(t, variables, "skein-router", map[string]int{"grpc": 5000, "admin": 5001, "http": 5002, "gossip": 7946})
		f.launch(t, variables, "skein-presence --join "+s.host+":7946", map[string]int{
			"grpc": 6000, "admin": 6001, "dashboard": 6002, "gossip": 7947,
		})
		f.launch(t, variables, "skein-edge --routers "+s.host+":5000", map[string]int{
			"listen": 4000, "admin": 4001, "agent": 4002,
		})
	}

	for _, p := range f.processes {
		p.AwaitReady(t)
	}
	return f
}

// variables returns the settings of all processes. Clients need a token, which no caller has.
func (f *fleet) variables(t *testing.T) []string {
	t.Helper()
	signer := t.TempDir() + "/token.key"
	create := exec.CommandContext(t.Context(), process.Built(t, "skein"), "keys", "token", "--alg=ES256", "--out", signer)
	if out, err := create.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}

	variables := []string{
		"SKEIN_CONNECT=token", "SKEIN_TOKEN_KEYS=" + signer + ".pub", "SKEIN_SSE=true", "SKEIN_REJECTION_LIMIT=1000",
		`SKEIN_NAMESPACES=[{topics: "realtime:*", dialect: supabase, join: token, push: relay}]`,
		"SKEIN_API_KEYS=[]", "SKEIN_FLEET_AUTH=" + f.auth, fmt.Sprint("SKEIN_INSECURE=", f.insecure),
		"SKEIN_TLS_CERT=" + f.files.Cert, "SKEIN_TLS_KEY=" + f.files.Key, "SKEIN_TLS_CA=" + f.files.CA,
		"SKEIN_TLS_SERVER_NAME=" + f.files.Name, "PORT=",
	}
	if f.auth != "" || f.tls {
		variables = append(variables, "SKEIN_GOSSIP_KEYS="+sharedKey)
	}
	if f.apiKeys {
		const keys = "[{name: narrow, sha256: %q, scopes: [publish]}, {name: all, sha256: %q, scopes: [admin]}]"
		variables = append(variables,
			"SKEIN_API_KEYS="+fmt.Sprintf(keys, apikey.SHA256(narrowKey), apikey.SHA256(adminKey)))
	}
	if f.apiKeys && f.tls { // so that the routes of OpenID Connect exist; nothing listens at the issuer's address
		variables = append(variables,
			"SKEIN_DASHBOARD_URL=https://"+f.host+":6002", "SKEIN_DASHBOARD_OIDC_ISSUER=https://127.0.0.1:1",
			"SKEIN_DASHBOARD_OIDC_CLIENT_ID=skein", "SKEIN_DASHBOARD_OIDC_SCOPES=sre=admin")
	}
	return variables
}

// launch starts a command with a port number for each option.
func (f *fleet) launch(t *testing.T, variables []string, command string, ports map[string]int) {
	t.Helper()
	address := func(option string) string {
		if option == "dashboard" && !f.apiKeys { // without a login, it starts only there
			return fmt.Sprint(loopback, ":", ports[option])
		}
		return fmt.Sprint(f.host, ":", ports[option])
	}

	args := strings.Fields(command)
	for option := range ports {
		args = append(args, "--"+option, address(option))
	}
	p := process.New(t, args[0], process.Built(t, args[0]), address("admin"), args[1:]...).With(variables...)
	p.Launch(t)

	f.processes = append(f.processes, p)
	for _, option := range slices.Sorted(maps.Keys(ports)) {
		f.opened = append(f.opened, endpoint{option, address(option), p})
	}
}

// endpoints returns all ports on which the processes listen.
func (f *fleet) endpoints(t *testing.T) []endpoint {
	t.Helper()
	for _, p := range f.processes {
		for _, socket := range listening(t, p.Cmd.Process.Pid) {
			_, address, _ := strings.Cut(socket, " ")
			if !slices.ContainsFunc(f.opened, func(e endpoint) bool { return e.address == address }) {
				t.Errorf("%s also listens on %s, which this test does not call", p.ID, socket)
			}
		}
	}
	return f.opened
}

func (f *fleet) callers() []caller {
	if f.tls {
		return []caller{stranger, narrow, admin, member, holder}
	}
	return []caller{stranger, narrow, admin, member}
}

// tlsOf returns the files with which a caller connects.
func (f *fleet) tlsOf(c caller) tlsfiles.TLS {
	if c == holder {
		return f.files
	}
	return tlsfiles.TLS{CA: f.files.CA, Name: f.files.Name}
}
