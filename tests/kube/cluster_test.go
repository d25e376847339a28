//go:build e2e

package kube

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"

	"github.com/skein-mesh/skein/tests/namespaces"
	"github.com/skein-mesh/skein/tests/process"
)

func TestMain(m *testing.M) { os.Exit(namespaces.Run(m)) }

// Addresses in the range of the Services.
const (
	services   = "10.96.0.0/24"
	apiServer  = "10.96.0.1" // Kubernetes gives the first address to the Service of the API server
	nameserver = "10.96.0.10"
)

// kubeconfig contains the credentials of an administrator.
const kubeconfig = `apiVersion: v1
kind: Config
current-context: test
contexts: [{name: test, context: {cluster: test, user: admin}}]
clusters: [{name: test, cluster: {server: "https://` + apiServer + `", certificate-authority: apiserver.crt}}]
users: [{name: admin, user: {token: admin}}]
`

// cluster is a Kubernetes API with its controllers.
type cluster struct {
	dir    string // with the files kubeconfig and apiserver.crt
	config rest.Config
	api    dynamic.Interface
}

// startCluster starts a cluster without nodes.
func startCluster(t *testing.T) *cluster {
	t.Helper()
	c := &cluster{dir: t.TempDir()}
	namespaces.Switch(t)
	namespaces.IP(t, "addr add "+apiServer+"/32 dev switch")
	namespaces.IP(t, "addr add "+nameserver+"/32 dev switch")
	c.write(t, "kubeconfig", []byte(kubeconfig))
	c.write(t, "tokens", []byte("admin,admin,admin,system:masters\n"))
	key := c.write(t, "accounts.key", newKey(t))

	c.start(t, "etcd", "--data-dir", filepath.Join(c.dir, "etcd"), "--unsafe-no-fsync")
	c.start(t, "kube-apiserver", "--etcd-servers", "http://127.0.0.1:2379", "--advertise-address", namespaces.Gateway, "--secure-port", "443",
		"--watch-cache=false", // it needs a later etcd
		"--cert-dir", c.dir, "--service-cluster-ip-range", services, "--authorization-mode", "RBAC", "--token-auth-file", filepath.Join(c.dir, "tokens"),
		"--service-account-issuer", "https://kubernetes.default.svc", "--service-account-key-file", key, "--service-account-signing-key-file", key)
	authority := filepath.Join(c.dir, "apiserver.crt")
	process.Eventually(t, 5*time.Minute, "the API server is ready", func() bool {
		out, _ := c.command(t, "curl", "--max-time", "10", "--noproxy", "*", "--cacert", authority, "--oauth2-bearer", "admin", "https://"+apiServer+"/readyz").Output()
		return string(out) == "ok"
	})
	c.start(t, "kube-controller-manager", "--kubeconfig", filepath.Join(c.dir, "kubeconfig"), "--root-ca-file", authority, "--leader-elect=false",
		"--horizontal-pod-autoscaler-sync-period=1s", "--kube-api-qps=200",
		"--secure-port=0", "--controllers", "deployment,replicaset,garbagecollector,job,serviceaccount,root-ca-cert-publisher,endpointslice,horizontalpodautoscaling")

	c.config = rest.Config{Host: "https://" + apiServer, BearerToken: "admin", TLSClientConfig: rest.TLSClientConfig{CAFile: authority}, QPS: -1}
	api, err := dynamic.NewForConfig(&c.config)
	if err != nil {
		t.Fatal(err)
	}
	c.api = api
	return c
}

// newKey returns a private key, which signs the tokens of service accounts.
func newKey(t *testing.T) []byte {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der})
}

// write creates a file and returns its path.
func (c *cluster) write(t *testing.T, name string, data []byte) string {
	t.Helper()
	path := filepath.Join(c.dir, name)
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// start starts a program of Kubernetes.
func (c *cluster) start(t *testing.T, program string, args ...string) {
	t.Helper()
	process.New(t, program, tools(), "", append([]string{program}, args...)...).Launch(t)
}

// command prepares a command in the folder of the cluster. skein is in its PATH.
func (c *cluster) command(t *testing.T, name string, args ...string) *exec.Cmd {
	t.Helper()
	path := filepath.Dir(process.Built(t, "skein")) + ":" + os.Getenv("PATH")
	cmd := exec.CommandContext(t.Context(), "env", append([]string{"PATH=" + path, "KUBECACHEDIR=" + c.dir, "KUBECONFIG=" + filepath.Join(c.dir, "kubeconfig"), name}, args...)...)
	cmd.Dir = c.dir
	return cmd
}

// kubectl runs a command in the namespace of the fleet, and returns its output.
func (c *cluster) kubectl(t *testing.T, args ...string) string {
	t.Helper()
	return c.tool(t, "kubectl", "skein", args...)
}

// tool runs kubectl or Helm, and returns its output.
func (c *cluster) tool(t *testing.T, name, namespace string, args ...string) string {
	t.Helper()
	return c.run(t, tools(), append([]string{name, "-n", namespace}, args...)...)
}

// tools returns the script that runs the pinned version of a tool.
func tools() string { return filepath.Join(process.Root(), ".ci/tool") }

// run runs a command that must succeed, and returns its output.
func (c *cluster) run(t *testing.T, name string, args ...string) string {
	t.Helper()
	cmd := c.command(t, name, args...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s%s", name, strings.Join(args, " "), err, out, stderr.String())
	}
	return string(out)
}
