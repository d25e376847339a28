//go:build e2e

package deploy

import (
	"encoding/json"
	"strings"
	"testing"
)

// routeOf returns a route of the chart as JSON, or "null" if the values create none.
func routeOf(t *testing.T, kind, values string) string {
	t.Helper()
	all := objects(t, helm(t, "template", "deploy/helm/skein", "--no-hooks", "--values", yamlFile(t, values)))

	text, err := json.Marshal(all[kind+" skein"])
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// TestRoutes checks the forms of both routes. tests/kube runs those of the guide.
func TestRoutes(t *testing.T) {
	t.Parallel()
	const route = "httpRoute: {enabled: true, parentRefs: [{name: public}]"

	for _, c := range []struct{ kind, values, has, lacks string }{
		{"HTTPRoute", "{}", "null", "spec"},
		{"Ingress", "{}", "null", "spec"},
		{"HTTPRoute", route + "}", `"backendRefs":[{"name":"skein-edge","port":80}]`, "hostnames"},
		{"HTTPRoute", route + "}\nhaproxy: {enabled: true}", `"name":"skein-haproxy"`, "skein-edge"},
		{"HTTPRoute", route + "}", `"timeouts":{"request":"0s"}`, "annotations"},
		{"HTTPRoute", route + `, requestTimeout: ""}`, `"value":"/"`, "timeouts"},
		{"HTTPRoute", route + `, hostnames: ["*.example.com"]}`, `"hostnames":["*.example.com"]`, "null"},
		{"Ingress", "ingress: {enabled: true}", `proxy-read-timeout":"3600"`, "host"},
		{"Ingress", "ingress: {enabled: true, tlsSecret: s}", `"tls":[{"secretName":"s"}]`, "ingressClassName"},
		{"Ingress", `ingress: {enabled: true, hostnames: [a, "*.b"], tlsSecret: s}`, `"hosts":["a","*.b"]`, "null"},
		{
			"Ingress", `ingress: {enabled: true, annotations: {nginx.ingress.kubernetes.io/proxy-read-timeout: "200"}}`,
			`proxy-read-timeout":"200","nginx.ingress.kubernetes.io/proxy-send-timeout":"3600"`, "null",
		},
	} {
		if got := routeOf(t, c.kind, c.values); !strings.Contains(got, c.has) || strings.Contains(got, c.lacks) {
			t.Errorf("%s\ngives %s\nwant %s, and not %s", c.values, got, c.has, c.lacks)
		}
	}
}

func TestServicesDeclareTheProtocolOfTheRoute(t *testing.T) {
	t.Parallel()
	const declaration = `"appProtocol":"kubernetes.io/ws"`

	for field, want := range map[string]bool{"": false, "appProtocol: kubernetes.io/ws": true} {
		values := "haproxy: {enabled: true}\nhttpRoute: {enabled: true, parentRefs: [{name: public}], " + field + "}"
		all := objects(t, helm(t, "template", "deploy/helm/skein", "--no-hooks", "--values", yamlFile(t, values)))
		for _, name := range []string{"Service skein-edge", "Service skein-haproxy"} {
			text, err := json.Marshal(all[name])
			if err != nil || strings.Contains(string(text), declaration) != want {
				t.Errorf("%s\ngives %s (%v)\nwant %s: %t", values, text, err, declaration, want)
			}
		}
	}
}

func TestRoutesThatCannotWorkAreRefused(t *testing.T) {
	t.Parallel()
	const ingress = "ingress: {enabled: true}\n"

	for values, want := range map[string]string{
		"httpRoute: {enabled: true}":                                      "httpRoute needs your Gateway",
		"httpRoute: {requestTimeout: 1d}":                                 "requestTimeout",
		"ingress: {paths: [socket]}":                                      "paths",
		"ingress: {annotations: {timeout: 60}}":                           "annotations",
		ingress + "edge: {settings: {proxy_protocol: true}}":              "send no PROXY header",
		ingress + "edge: {settings: {public_tls_cert: /a.crt}}":           "send plain HTTP",
		ingress + "edgeGroups: {green: {settings: {proxy-protocol: on}}}": "send no PROXY header",
	} {
		if got := refusal(t, values, withRules); !strings.Contains(got, want) {
			t.Errorf("%s\nis refused with %q, want %q", values, got, want)
		}
	}
}
