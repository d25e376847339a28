//go:build e2e

package deploy

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// refusal returns the error of the chart for these values alone, or "" if it renders.
func refusal(t *testing.T, values string, flags ...string) string {
	t.Helper()
	args := append([]string{"helm", "template", "deploy/helm/skein", "-f", yamlFile(t, values)}, flags...)
	cmd := exec.CommandContext(t.Context(), ".ci/tool", args...)
	var stderr strings.Builder
	cmd.Dir = root
	cmd.Stderr = &stderr

	if cmd.Run() == nil {
		return ""
	}
	return stderr.String()
}

// rejection returns the output of a program's check if it rejects a file, or else "".
func rejection(t *testing.T, program, settings string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), process.Built(t, program), "check", "--config", yamlFile(t, settings))

	out, err := cmd.CombinedOutput()
	if err == nil {
		return ""
	}
	return string(out)
}

func TestChartRefusesTheOmissionsThatTheProgramsRefuse(t *testing.T) {
	t.Parallel()
	const jwks = `namespaces: [], token_jwks: "https://id.example/keys"`
	const handler = `namespaces: [], handler_calls: 8, connect_handler: "https://app.example/skein"`
	keys := "namespaces: [], token_secrets: " + process.Root() + "/internal/keyfile/testdata/example-token.txt"
	publicKey := process.Root() + "/cmd/skein/internal/keys/testdata/test-keys-0.1.0/ES256.key.pub"

	for _, c := range []struct{ settings, want string }{
		{`log_level: info`, `{topics: "*", join: open, push: relay}`},
		{`namespaces: []`, ""},
		{`namespaces: [{topics: "a:*", join: open}]`, "`push: deny`"},
		{`namespaces: [{topics: "a:*", push: deny}]`, "`join: open`"},
		{`namespaces: [{topics: "a:{sub}", push: deny}]`, ""},
		{`namespaces: [{topics: ["a:{sub}", b], push: deny}]`, `namespace "b": join is missing`},
		{keys, "`connect: token`"},
		{keys + ", connect: open", ""},
		{"namespaces: [], token_secrets: [], token_keys: []", ""},
		{"namespaces: [], token_keys: " + publicKey, "`connect: token`"},
		{keys + ", mounts: [{path: /socket, connect: token}]", ""},
		{keys + ", mounts: [{path: /a, connect: token}]", "`connect: open`"},
		{keys + ", mounts: [{path: /socket, connect: token}, {path: /a}]", "`connect: open`"},
		{handler, "`connect: handler`"},
		{handler + ", connect: handler", ""},
		{jwks + ", connect: token", "`token_audience: AUDIENCE`"},
		{jwks + ", connect: token, token_audience: []", "`token_audience: AUDIENCE`"},
		{jwks + `, connect: token, token_audience: "*"`, ""},
		{`supabase: true, namespaces: [{topics: "a:*", join: open, push: deny}]`, `{topics: "realtime:*"`},
		{`supabase: true, namespaces: [{topics: "*", join: open, push: deny}]`, ""},
		{`supabase: true, namespaces: [{topics: "realtime:a", join: open, push: deny}]`, ""},
	} {
		file := "{" + c.settings + "}"
		for source, got := range map[string]string{
			"the chart":    refusal(t, "{settings: "+file+"}"),
			"the programs": rejection(t, "skein-edge", file) + rejection(t, "skein-router", file),
		} {
			if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
				t.Errorf("%s: %s printed %q, want %q", file, source, got, c.want)
			}
		}
	}
}

func TestChartWithoutTLSRefusesWhatTheProgramsRefuse(t *testing.T) {
	t.Parallel()
	const common = `namespaces: [], insecure: true, gossip_keys: ["AAAAAAAAAAAAAAAAAAAAAA=="], `

	for settings, want := range map[string]string{
		`api_keys: []`:                       "fleet_auth: required",
		`fleet_auth: required`:               "`api_keys: []`",
		`fleet_auth: required, api_keys: []`: "",
	} {
		file := "{" + common + settings + "}"
		for source, got := range map[string]string{
			"the chart": refusal(t, "{tls: insecure, settings: "+file+"}"),
			"routers":   rejection(t, "skein-router", file),
			"presence":  rejection(t, "skein-presence", file),
		} {
			if (got == "") != (want == "") || !strings.Contains(got, want) {
				t.Errorf("%s: %s printed %q, want %q", file, source, got, want)
			}
		}
	}
}

// Each step of fleet_auth is an upgrade, in which no client should have to reconnect.
func TestFleetAuthDoesNotReplaceEdges(t *testing.T) {
	t.Parallel()
	render := func(auth string) map[string]any {
		args := []string{"template", "skein", "deploy/helm/skein", "--no-hooks", chartValues()["insecure"]}
		return objects(t, helm(t, append(args, "--set=settings.fleet_auth="+auth)...))
	}

	got := changed(render("optional"), render("required"))
	if want := []string{"Deployment skein-presence", "Deployment skein-router"}; !slices.Equal(got, want) {
		t.Errorf("%q have changed, want %q", got, want)
	}
}

func TestChartFindsRulesWhereverUsersPutThem(t *testing.T) {
	t.Parallel()
	const rules = `[{topics: "a:*", join: open, push: deny}]`
	const reference = `{configMapKeyRef: {name: own, key: rules}}`

	for _, c := range []struct{ values, want string }{
		{`edge: {settings: {namespaces: ` + rules + `}}`, ""},
		{`edge: {settings: {namespaces: '` + rules + `'}}`, ""},
		{`edge: {settings: {namespaces: ` + reference + `}}`, ""},
		{`edge: {settings: {namespaces: $(RULES)}}`, ""},
		{`edge: {settings: {config: /own/skein.yaml, token_secrets: /own/key}}`, ""},
		{`edge: {env: [{name: SKEIN_CONFIG, valueFrom: ` + reference + `}]}`, ""},
		{`edge: {env: [{name: SKEIN_NAMESPACES, value: '` + rules + `'}]}`, ""},
		{`edge: {env: [{name: SKEIN_NAMESPACES, valueFrom: ` + reference + `}]}`, ""},
		{`edgeGroups: {blue: {settings: &own {namespaces: ` + rules + `}}, green: {settings: *own}}`, ""},
		{`edgeGroups: {blue: {enabled: false}, green: {settings: {namespaces: ` + rules + `}}}`, ""},
		{`settings: {namespaces: [], http: ":5002"}`, ""}, // TLS keeps callers without a key out

		{`edgeGroups: {blue: {settings: {namespaces: ` + rules + `}}, green: {}}`, "- edge-green: namespaces"},
		{`router: {settings: {namespaces: ` + rules + `}}`, "- edge: namespaces"},
		{`edge: {settings: {demo: true}}`, "- edge: namespaces"},
		{`{settings: {namespaces: ` + rules + `}, edge: {settings: {namespaces: ""}}}`, "- edge: namespaces"},
		{`edge: {env: [{name: SKEIN_NAMESPACES, value: "- topics: a"}]}`, "(?s)join is missing.*push is missing"},
		{
			`{tls: insecure, settings: {token_jwks: "https://id.example", http: ":5002"}}`,
			"(?s)edge: namespaces.*edge: connect.*edge: token_audience.*router, presence: api_keys",
		},
	} {
		got := refusal(t, c.values)
		if (got == "") != (c.want == "") || !regexp.MustCompile(c.want).MatchString(got) {
			t.Errorf("%s: got %q, want %q", c.values, got, c.want)
		}
	}
}

// Pods take all keys of this ConfigMap as variables, which Helm sees only in a cluster.
func TestChartFindsRulesInTheConfigMapOfTheCluster(t *testing.T) {
	t.Parallel()
	const resources = `{"kind": "APIResourceList", "groupVersion": %q,
		"resources": [{"name": %q, "kind": %q, "namespaced": true}]}`
	const configMap = `{"apiVersion": "v1", "kind": "ConfigMap", "data": {%q: "[]"}}`
	responses := map[string]string{
		"/version":      `{"gitVersion": "v1.34.0", "major": "1", "minor": "34"}`,
		"/api":          `{"kind": "APIVersions", "versions": ["v1"]}`,
		"/apis":         `{"kind": "APIGroupList"}`,
		"/api/v1":       fmt.Sprintf(resources, "v1", "configmaps", "ConfigMap"),
		"/apis/apps/v1": fmt.Sprintf(resources, "apps/v1", "deployments", "Deployment"),

		"/api/v1/namespaces/with/configmaps/skein-cluster":    fmt.Sprintf(configMap, "SKEIN_NAMESPACES"),
		"/api/v1/namespaces/without/configmaps/skein-cluster": fmt.Sprintf(configMap, "SKEIN_CLUSTER"),
	}
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		response, found := responses[r.URL.Path]
		if !found {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, response) // Helm reports a lost response
	}))
	defer api.Close()

	// Another omission stops Helm before it needs the rest of the API.
	const values = `settings: {connect_handler: "https://app.example"}`
	for namespace, want := range map[string]string{"with": ":\n- edge: connect", "without": ":\n- edge: namespaces"} {
		got := refusal(t, values, "--dry-run=server", "--kubeconfig=/dev/null", "--kube-apiserver="+api.URL, "-n", namespace)
		if !strings.Contains(got, want) {
			t.Errorf("%s rules: got %q, want %q", namespace, got, want)
		}
	}
}

// An empty list would start, and reject the joins of an application whose overlay has no rules.
func TestEdgesOfTheBaseDoNotStart(t *testing.T) {
	t.Parallel()
	var f fleet
	f.decode(t, kustomize(t, "deploy/kubernetes"))

	err := f.load(t, "skein-edge", programs()["skein-edge"], f.environment("skein-edge"))
	if err == nil || !strings.Contains(err.Error(), "namespaces: the list is missing") {
		t.Errorf("got %v, want an error about the namespaces", err)
	}
}
