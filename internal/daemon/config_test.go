package daemon

import (
	"fmt"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/internal/apikey"
	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/tlsfiles"
)

func TestOtherMachinesNeedProtection(t *testing.T) {
	files := tlsfiles.TLS{Cert: "c", Key: "k", CA: "a"}
	for name, test := range map[string]struct {
		change func(*Config)
		want   string // part of the error; "" if the configuration is valid
	}{
		"loopback":             {func(*Config) {}, ""},
		"everywhere":           {func(c *Config) { c.GRPC = "0.0.0.0:5000" }, "grpc: 0.0.0.0:5000: not a loopback address"},
		"everywhere, TLS":      {func(c *Config) { c.GRPC, c.TLS = "0.0.0.0:5000", files }, ""},
		"everywhere, insecure": {func(c *Config) { c.GRPC, c.Insecure, c.Auth = "0.0.0.0:5000", true, "none" }, ""},
		"half of TLS":          {func(c *Config) { c.TLS = tlsfiles.TLS{CA: "a"} }, "tls-key: is missing"},
		"unexpanded variable":  {func(c *Config) { c.GRPCAdvertise = "%{POD_IP}:5000" }, `grpc-advertise: address "%{POD_IP}:5000"`},
		"bad keys":             {func(c *Config) { c.APIKeys = []apikey.Key{{}} }, "api-keys: key 1"},
	} {
		t.Run(name, func(t *testing.T) {
			c := Default("127.0.0.1:5000", "127.0.0.1:5001", 7946)
			test.change(&c)
			err := c.Validate()
			if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
				t.Errorf("got %v, want %q", err, test.want)
			}
		})
	}
}

func TestAFleetWithoutTLSStatesWhoMayCall(t *testing.T) {
	words := strings.NewReplacer(
		"KEYS", `--api-keys=[{"name":"a","file":"a","scopes":["admin"]}]`, "TLS", "--tls-cert=c --tls-key=k --tls-ca=a",
		"GOSSIP", "--gossip-keys=AAAAAAAAAAAAAAAAAAAAAA==",
	)
	for flags, want := range map[string]struct{ problem, warning string }{
		"--api-keys=[]":  {},
		"GOSSIP":         {},
		"TLS KEYS":       {},
		"TLS --insecure": {},
		"KEYS":           {problem: "fleet-auth: the rule is missing"},
		"KEYS GOSSIP":    {problem: "fleet-auth: the rule is missing"},
		"--insecure":     {problem: "fleet-auth: the rule is missing"},
		"--insecure GOSSIP --fleet-auth=required":      {problem: "api-keys: the list is missing"},
		"--insecure KEYS --fleet-auth=required":        {problem: "needs a gossip key"},
		"--insecure KEYS GOSSIP --fleet-auth=required": {},
		"--insecure --api-keys=[] --fleet-auth=none":   {},
		"KEYS --fleet-auth=none":                       {warning: "to optional, and then to required"},
		"GOSSIP --fleet-auth=optional":                 {warning: "change it to required"},
		"TLS --insecure --gossip=:7946":                {problem: "anybody could join the fleet"},
		"TLS --gossip=:7946 GOSSIP --fleet-auth=none":  {warning: "is none"},
	} {
		c := Default("127.0.0.1:5000", "127.0.0.1:5001", 7946)
		args := strings.Fields(words.Replace(flags))
		err := conf.Load(&c, conf.Source{Args: args, Getenv: func(string) string { return "" }})
		if (err == nil) != (want.problem == "") || !strings.Contains(fmt.Sprint(err), want.problem) {
			t.Errorf("%s: got %v, want %q", flags, err, want.problem)
		}

		got := c.Warnings()
		if (got == nil) != (want.warning == "") || !strings.Contains(fmt.Sprint(got), want.warning) {
			t.Errorf("%s: got the warnings %v, want %q", flags, got, want.warning)
		}
	}
}
