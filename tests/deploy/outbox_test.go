//go:build e2e

package deploy

import (
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/labels"
)

func TestChartRunsTheOutbox(t *testing.T) {
	t.Parallel()
	if plain := helm(t, "template", "skein", "deploy/helm/skein"); strings.Contains(plain, "outbox") {
		t.Error("the chart has an outbox by default")
	}
	f := render(t, "{outbox: {enabled: true, settings: {poll: 100ms}}}")
	pod := f.deployments["skein-outbox"].Spec.Template
	container := pod.Spec.Containers[0]
	if !strings.HasPrefix(container.Image, "skein:") || !slices.Equal(container.Args, []string{"outbox"}) {
		t.Errorf("the pod runs %s %q", container.Image, container.Args)
	}
	env := f.environment("skein-outbox")
	for name, want := range map[string]string{
		"SKEIN_ROUTER": "skein-router:5000", "SKEIN_ADMIN": ":7001", "SKEIN_POLL": "100ms", "SKEIN_TLS_CERT": "/etc/skein/tls/tls.crt",
	} {
		if env[name] != want {
			t.Errorf("%s is %q, want %q", name, env[name], want)
		}
	}
	if managed := helm(t, "template", "skein", "deploy/helm/skein", "--set=tls=cert-manager,outbox.enabled=true"); !strings.Contains(managed, "commonName: skein-outbox") {
		t.Error("the outbox has no certificate")
	}
	if !admits(f.policies["skein-router"], nil, labels.Set(pod.Labels), "grpc") {
		t.Error("routers do not admit the outbox")
	}
}
