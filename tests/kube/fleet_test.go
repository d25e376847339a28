//go:build e2e

package kube

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	authorizationv1 "k8s.io/api/authorization/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"

	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/traffic"
)

// clients is the number of clients of skein verify.
var clients = flag.Int("clients", 600, "number of clients")

// openTopics lets the clients of the tests use any topic.
const openTopics = `{namespaces: [{topics: "*", join: open, push: relay}]}`

// overlay selects the components under test. The machine may not allow the descriptors that
// HAProxy needs for its default MAXCONN.
const overlay = `namespace: skein
resources: [DEPLOY]
components: [DEPLOY/discovery, DEPLOY/haproxy]
generatorOptions: {disableNameSuffixHash: true}
configMapGenerator:
  - {name: skein-edge-settings, behavior: merge, literals: ['skein.yaml=` + openTopics + `']}
  - {name: skein-router-settings, behavior: merge, literals: ['skein.yaml=` + openTopics + `']}
patches:
  - patch: |-
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: skein-haproxy}
      spec: {template: {spec: {containers: [{name: haproxy, env: [{name: MAXCONN, value: "5000"}]}]}}}
`

// fleet is a fleet in the namespace skein.
type fleet struct {
	*node

	insecure bool // it has no TLS, and an open API
}

// TestFleet installs a fleet like docs/kubernetes.md, and changes it while clients are
// connected.
func TestFleet(t *testing.T) {
	f := prepare(t)
	f.kubectl(t, "apply", "-f", f.write(t, "fleet.yaml", kustomize(t)))
	f.awaitAvailable(t)
	t.Run("accounts", f.testAccounts)
	t.Run("update", f.testUpdate)
	t.Run("unreachable router", f.testUnreachableRouter)
	t.Run("scale down", f.testScaleDown)
}

// prepare starts a cluster with the namespace and the keys of a fleet.
func prepare(t *testing.T) *fleet {
	t.Helper()
	c := startCluster(t)
	f := &fleet{node: startNode(t, c)}
	serveDNS(t, c)
	t.Cleanup(func() {
		if t.Failed() {
			f.logPods(t)
		}
	})
	f.follow(t, "kubectl create namespace skein")
	f.kubectl(t, "label", "namespace", "skein", "pod-security.kubernetes.io/enforce=restricted")
	f.follow(t, "mkdir -p certs")
	return f
}

// awaitAvailable waits until all pods are up to date and available.
func (f *fleet) awaitAvailable(t *testing.T) {
	t.Helper()
	for _, name := range []string{"skein-router", "skein-presence", "skein-edge", "skein-haproxy"} {
		f.kubectl(t, "rollout", "status", "deployment/"+name, "--timeout=5m")
	}
}

// kustomize returns the manifests of the fleet.
func kustomize(t *testing.T) []byte {
	t.Helper()
	dir := t.TempDir()
	deploy, err := filepath.Rel(dir, filepath.Join(process.Root(), "deploy/kubernetes")) // Kustomize does not accept absolute paths
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "kustomization.yaml"), []byte(strings.ReplaceAll(overlay, "DEPLOY", deploy)), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), ".ci/tool", "kustomize", "build", dir)
	cmd.Dir, cmd.Stderr = process.Root(), os.Stderr
	manifests, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	return manifests
}

// follow runs a block of commands of docs/kubernetes.md.
func (f *fleet) follow(t *testing.T, begin string) {
	t.Helper()
	f.run(t, "sh", "-ec", `kubectl() { "$0" kubectl "$@"; }; `+commands(t, "docs/kubernetes.md", begin), tools())
}

// commands returns the first block of commands of a page that begins with a text.
func commands(t *testing.T, name, begin string) string {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(process.Root(), name))
	if err != nil {
		t.Fatal(err)
	}
	block := regexp.MustCompile("(?s)```sh\n(" + regexp.QuoteMeta(begin) + ".*?)```").FindSubmatch(page)
	if block == nil {
		t.Fatalf("%s has no commands that begin with %q", name, begin)
	}
	return string(block[1])
}

func (f *fleet) logPods(t *testing.T) {
	t.Helper()
	for _, name := range []string{"skein-router", "skein-presence", "skein-edge", "skein-haproxy", "skein-check"} {
		for _, p := range f.all(name) {
			t.Logf("%s at %s:\n%s", p.created.Name, p.address, p.output.Tail(15))
		}
	}
}

// access returns the flags of skein for the fleet.
func (f *fleet) access() []string {
	addresses := []string{
		"--router", f.addresses("skein-router", "5000"), "--presence", f.addresses("skein-presence", "6000"),
	}
	if f.insecure {
		return addresses
	}
	return append(addresses, "--tls-server-name", "skein.internal",
		"--tls-cert", f.dir+"/certs/skein-operator.crt", "--tls-key", f.dir+"/certs/skein-operator.key", "--tls-ca", f.dir+"/certs/ca.crt",
	)
}

// skein runs a command of skein, and decodes its output.
func (f *fleet) skein(t *testing.T, into any, args ...string) {
	t.Helper()
	out := f.run(t, "skein", slices.Concat([]string{"-o", "json"}, f.access(), args)...)
	if err := json.Unmarshal([]byte(out), into); err != nil {
		t.Fatalf("%v in %s", err, out)
	}
}

// connect starts skein verify, whose clients connect through HAProxy.
func (f *fleet) connect(t *testing.T) *traffic.Traffic {
	t.Helper()
	return traffic.Start(t, append(f.access(), "--edge", f.addresses("skein-haproxy", "8080"),
		"--subscribers", fmt.Sprint(*clients), "--topics", "2", "--rate", "2")...)
}

// awaitBalance waits until the planner needs no more moves.
func (f *fleet) awaitBalance(t *testing.T) {
	t.Helper()
	process.Eventually(t, 5*time.Minute, "the connections are balanced", func() bool {
		var status struct{ Phase string }
		f.skein(t, &status, "rebalance", "status")
		if status.Phase != "balanced" {
			<-time.After(time.Second) // commands take CPU time from the fleet
		}
		return status.Phase == "balanced"
	})
}

// testAccounts checks that the service accounts can do only what the fleet needs. That it
// started shows that they can do this.
func (f *fleet) testAccounts(t *testing.T) {
	common := f.rights(t, "unknown") // Kubernetes gives some rights to every account
	for account, want := range map[string][]string{
		"skein-edge":     {"list pods"},
		"skein-router":   {"list pods"},
		"skein-presence": {"list pods", "patch pods"},
		"default":        nil, // of HAProxy
	} {
		got := slices.DeleteFunc(f.rights(t, account), func(right string) bool { return slices.Contains(common, right) })
		if !slices.Equal(got, want) {
			t.Errorf("%s may %q, want %q", account, got, want)
		}
	}
}

// rights returns what a service account may do in the namespace of the fleet.
func (f *fleet) rights(t *testing.T, account string) []string {
	t.Helper()
	config := rest.CopyConfig(&f.config)
	config.Impersonate = rest.ImpersonationConfig{
		UserName: "system:serviceaccount:skein:" + account,
		Groups:   []string{"system:serviceaccounts", "system:serviceaccounts:skein", "system:authenticated"},
	}
	api, err := dynamic.NewForConfig(config)
	if err != nil {
		t.Fatal(err)
	}
	review := &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "authorization.k8s.io/v1", "kind": "SelfSubjectRulesReview", "spec": map[string]any{"namespace": "skein"},
	}}
	reviews := schema.GroupVersionResource{Group: "authorization.k8s.io", Version: "v1", Resource: "selfsubjectrulesreviews"}
	response, err := api.Resource(reviews).Create(t.Context(), review, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	var result authorizationv1.SelfSubjectRulesReview
	if err := decode(response, &result); err != nil {
		t.Fatal(err)
	}
	var rights []string
	for _, rule := range result.Status.ResourceRules {
		for _, verb := range rule.Verbs {
			for _, r := range rule.Resources {
				rights = append(rights, verb+" "+r)
			}
		}
	}
	slices.Sort(rights)
	return slices.Compact(rights)
}
