//go:build e2e

package deploy

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/skein-mesh/skein/internal/conf"
)

// yamlFile creates a file with a text, or with any other value as JSON.
func yamlFile(t *testing.T, value any) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "values.yaml")
	if err := os.WriteFile(path, []byte(asText(t, value)), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func asText(t *testing.T, value any) string {
	t.Helper()
	if text, ok := value.(string); ok {
		return text
	}
	text, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// render returns the objects of the chart. Helm rejects a variable that is given twice.
func render(t *testing.T, values any) fleet {
	t.Helper()
	var f fleet
	f.decode(t, strings.TrimPrefix(helm(t, "template", "skein", "deploy/helm/skein", "--values", yamlFile(t, values)), "---\n"))
	for name, d := range f.deployments {
		seen := map[string]bool{}
		for _, e := range d.Spec.Template.Spec.Containers[0].Env {
			if seen[e.Name] {
				t.Errorf("%s has %s twice", name, e.Name)
			}
			seen[e.Name] = true
		}
	}
	return f
}

// samples has values for each type of option.
var samples = map[string][]any{
	"bool":     {true, false},
	"number":   {0.0000001, 20000000, 0},
	"size":     {30000000, "1.5MiB", 0},
	"duration": {"1m31s", "1500ms", 0},
	"text":     {"a: \"b\", 'c' # {{ ü }} <&>\\n\n  " + strings.Repeat("  long", 30), "off", "007", 12345678, "debug"},
	"list":     {[]any{"https://a.example", "cn=a,ou=b", "[::1]:80", 12345678, "*"}, []any{"chat"}, []any{}, "a,b"},
	"table": {
		json.RawMessage(`[{"topics": "user:{sub}", "push": "handler", "handler": "http://app/?a=1&b=2", "handler_calls": 8,
			"history": {"size": 1000000}},
			{"topics": "*", "join": "open", "push": "deny"}]`),
		json.RawMessage(`[{"name": "no", "file": "/key", "scopes": ["publish", "inspect"]}]`),
		json.RawMessage(`[{"path": "/live", "check_origin": ["//a.example", "//b.example"], "compress": false}]`),
	},
}

// sampleSettings returns a value for each option of a program: the nth sample that it accepts.
func sampleSettings(t *testing.T, program string, n int) map[string]any {
	t.Helper()
	settings := map[string]any{}
	conf.Flags(programs()[program]).VisitAll(func(f *pflag.Flag) {
		if f.Hidden || f.Name == "config" {
			return
		}
		accepted := slices.DeleteFunc(slices.Clone(samples[f.Value.Type()]), func(v any) bool { return f.Value.Set(asText(t, v)) != nil })
		if f.Name == "token-audience" { // the chart rejects an empty one beside token-jwks
			accepted = slices.DeleteFunc(accepted, func(v any) bool { return asText(t, v) == "[]" })
		}
		if len(accepted) == 0 {
			t.Errorf("%s: add a sample for the %s %s", program, f.Value.Type(), f.Name)
			return
		}
		settings[f.Name] = accepted[n%len(accepted)]
	})
	return settings
}

// TestEveryOptionPassesThroughTheChart checks that settings have the same effect in the chart
// as in the file of a program. Together they are invalid, so the errors must be equal, too.
func TestEveryOptionPassesThroughTheChart(t *testing.T) {
	t.Parallel()
	for n := range 4 {
		values, files := map[string]any{}, map[string]string{}
		for name := range programs() {
			settings, keys := sampleSettings(t, name, n), map[string]any{}
			for option, value := range settings {
				keys[strings.ReplaceAll(option, "-", "_")] = value
			}
			values[strings.TrimPrefix(name, "skein-")], files[name] = map[string]any{"settings": settings}, yamlFile(t, keys)
		}
		f := render(t, values)
		for name, got := range programs() {
			env, want := f.environment(name), programs()[name]
			gotErr := f.load(t, name, got, env)
			wantErr := conf.Load(want, conf.Source{Args: []string{"--config", files[name]}, Getenv: func(string) string { return "" }})
			if !reflect.DeepEqual(got, want) || reflect.DeepEqual(got, programs()[name]) {
				t.Errorf("%s, sample %d:\nchart: %+v\nfile:  %+v", name, n, got, want)
			}
			if a, b := problems(gotErr), problems(wantErr); !slices.Equal(a, b) {
				t.Errorf("%s, sample %d:\nchart: %q\nfile:  %q", name, n, a, b)
			}
		}
	}
}

// The samples lack such a value, because a program warns of it in a variable, but not in a file.
func TestChartKeepsSpacesAroundAValue(t *testing.T) {
	t.Parallel()
	f := render(t, `edge: {settings: {cluster: " a  "}}`)
	if got := f.environment("skein-edge")["SKEIN_CLUSTER"]; got != " a  " {
		t.Errorf("got %q, want %q", got, " a  ")
	}
}

func problems(err error) []string { return slices.Sorted(strings.SplitSeq(fmt.Sprint(err), "\n")) }

func TestLaterValuesReplaceEarlierOnes(t *testing.T) {
	t.Parallel()
	f := render(t, `
reload: {enabled: false}
settings: {compress: true, trace-ratio: 1, subprotocols: [a], group: blue, log-format: json}
edge:
  settings: {compress: false, trace_ratio: 0, subprotocols: [], group: "", drain-delay: 1m, drain-wait: 1500ms, advertise: "$(POD_IP):80"}
  env: [{name: SKEIN_LOG_FORMAT, value: text}, {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}]
router:
  settings: {http: ":8443"}
  secrets: [redis.example]
  volumes: [{name: ca, configMap: {name: ca}}]
  volumeMounts: [{name: ca, mountPath: /ca}, {name: more, mountPath: /more}]
  pod: {serviceAccountName: own, terminationGracePeriodSeconds: 7, volumes: [{name: more, emptyDir: {}}]}
haproxy: {enabled: true, trustedProxies: [10.0.0.0/8, "::1"], pod: {securityContext: {runAsUser: 7}}}
`)
	env, edge, router := f.environment("skein-edge"), f.deployments["skein-edge"].Spec, f.deployments["skein-router"].Spec.Template.Spec
	for _, c := range []struct {
		got  []any
		want string
	}{
		{[]any{env["SKEIN_COMPRESS"], env["SKEIN_TRACE_RATIO"], env["SKEIN_SUBPROTOCOLS"], env["SKEIN_GROUP"]}, "[false 0 [] ]"},
		{[]any{env["SKEIN_LOG_FORMAT"], env["SKEIN_ADVERTISE"], f.environment("skein-router")["SKEIN_TRACE_RATIO"]}, "[text 10.0.0.9:80 1]"},
		{[]any{env["SKEIN_DRAIN_DELAY"], edge.MinReadySeconds, *edge.Template.Spec.TerminationGracePeriodSeconds}, "[1m 94 139]"},
		{[]any{router.ServiceAccountName, *router.TerminationGracePeriodSeconds, len(router.Volumes), len(router.Containers[0].VolumeMounts)}, "[own 7 4 4]"},
		{[]any{portOf(f.deployments["skein-router"], of[*corev1.Service](f.objects)["skein-router"].Spec.Ports[1].TargetPort.StrVal)}, "[8443]"},
		{[]any{f.environment("skein-haproxy")["TRUSTED_PROXIES"], *f.deployments["skein-haproxy"].Spec.Template.Spec.SecurityContext.RunAsUser}, "[10.0.0.0/8 ::1 7]"},
	} {
		if fmt.Sprint(c.got) != c.want {
			t.Errorf("got %v, want %s", c.got, c.want)
		}
	}
}

func TestEdgesReceiveTheNameOfTheCluster(t *testing.T) {
	t.Parallel()
	for values, want := range map[string]string{
		`{}`:                                  "", // routers may read a name from a file
		`settings: {cluster: blue}`:           "blue",
		`router: {settings: {cluster: blue}}`: "blue",
		`router: {env: [{name: SKEIN_CLUSTER, value: blue}]}`:                    "blue",
		`router: {env: [{name: SKEIN_CLUSTER, value: "$(ONLY_OF_ROUTERS)"}]}`:    "",
		`{router: {settings: {cluster: blue}}, edge: {settings: {cluster: ""}}}`: "",
	} {
		f := render(t, values)
		if got := f.environment("skein-edge")["SKEIN_CLUSTER"]; got != want {
			t.Errorf("%s: edges have the cluster %q, want %q", values, got, want)
		}
		for name := range programs() {
			from := f.deployments[name].Spec.Template.Spec.Containers[0].EnvFrom
			if len(from) != 1 || from[0].ConfigMapRef.Name != "skein-cluster" || !*from[0].ConfigMapRef.Optional {
				t.Errorf("%s does not read the optional ConfigMap with the name: %v", name, from)
			}
		}
	}
}

func TestHAProxySendsThePROXYProtocolIfEdgesExpectIt(t *testing.T) {
	t.Parallel()
	for _, on := range []bool{false, true} {
		setting := fmt.Sprint("haproxy.enabled=true,edge.settings.proxy_protocol=", on)
		out, err := exec.CommandContext(t.Context(), root+"/.ci/tool", "helm", "template", "deploy/helm/skein", withRules, "--set", setting).CombinedOutput()
		if err != nil || strings.Contains(string(out), "name: PROXY_PROTOCOL") != on {
			t.Errorf("%s: %v", setting, err)
		}
	}
}

func TestChartNamesUnusableSettings(t *testing.T) {
	t.Parallel()
	for setting, want := range map[string]string{
		"router.settings.grpc=:7000":                               "must keep the port 5000",
		"edge.settings.agent=:7000,haproxy.enabled=true":           "must keep the port 4002",
		"edge.settings.drain-delay=45":                             "write it like 45s",
		"edge.settings.public-tls-cert=a.crt,haproxy.enabled=true": "sends plain HTTP",
		"edgeGroups.blue.enabled=false":                            "leaves no edges",
		"edgeGroups.red.enabled=true":                              "red",
		"edgeGroups.green.settings.proxy_protocol=true":            "a group cannot choose",
		"edgeGroups.green.enabled=true,autoscaling.enabled=true":   "set minReplicas",
		"edgeGroups.green.replicas=1,edge.env[0].name=SKEIN_GROUP": "remove SKEIN_GROUP",
		"settings.token.audience=chat":                             "audience",
	} {
		out, err := exec.CommandContext(t.Context(), root+"/.ci/tool", "helm", "template", "deploy/helm/skein", withRules, "--set", setting).CombinedOutput()
		if err == nil || !strings.Contains(string(out), want) {
			t.Errorf("%s: %v: %.500s", setting, err, out)
		}
	}
}

func TestPoliciesAdmitBackendsAndEnvoy(t *testing.T) {
	t.Parallel()
	f := build(t, nil)
	for _, c := range []struct {
		namespace, pod, to, port string
		want                     bool
	}{
		{"backends", "backend", "skein-router", "api", true},
		{"backends", "other", "skein-router", "api", false},
		{"other", "backend", "skein-router", "api", false},
		{"balancers", "other", "skein-presence", "grpc", true},
		{"balancers", "other", "skein-router", "grpc", false},
	} {
		if admits(f.policies[c.to], labels.Set{"skein-mesh.io/" + c.namespace: "true"}, labels.Set{"skein-mesh.io/" + c.pod: "true"}, c.port) != c.want {
			t.Errorf("%+v", c)
		}
	}
}
