//go:build e2e

package deploy

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"
)

// storedCluster serves the Deployments of the edges as a real API server has stored them, without their pod templates.
// The chart of 0.12.0 has started green beside five blue edges, and has set replicas in spite of autoscaling. The
// result is the path of a kubeconfig.
func storedCluster(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile("testdata/edges-0.12.0.json")
	if err != nil {
		t.Fatal(err)
	}
	var deployments []map[string]any
	if err := json.Unmarshal(text, &deployments); err != nil {
		t.Fatal(err)
	}

	const path = "/apis/apps/v1/namespaces/default/deployments"
	responses := map[string]any{
		"/api/v1":              resourceList("v1", "Secret", "secrets"),
		"/apis/apps/v1":        resourceList("apps/v1", "Deployment", "deployments"),
		"/apis/autoscaling/v2": resourceList("autoscaling/v2", "HorizontalPodAutoscaler", "horizontalpodautoscalers"),
		path:                   map[string]any{"apiVersion": "apps/v1", "kind": "DeploymentList", "items": deployments},
	}
	for _, item := range deployments {
		object := map[string]any{"apiVersion": "apps/v1", "kind": "Deployment"} // the items of a list lack these
		maps.Copy(object, item)
		responses[fmt.Sprint(path, "/", item["metadata"].(map[string]any)["name"])] = object
	}

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		response, found := responses[r.URL.Path]
		if !found {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		json.NewEncoder(w).Encode(response)
	}))
	t.Cleanup(server.Close)

	return yamlFile(t, fmt.Sprintf(`
current-context: stored
contexts: [{name: stored, context: {cluster: stored}}]
clusters: [{name: stored, cluster: {server: %q}}]
`, server.URL))
}

func resourceList(groupVersion, kind, name string) map[string]any {
	resource := map[string]any{"kind": kind, "name": name, "namespaced": true}
	return map[string]any{"kind": "APIResourceList", "groupVersion": groupVersion, "resources": []any{resource}}
}

// A manifest without the field replicas would leave one edge.
func TestStoredDeploymentsKeepTheirReplicas(t *testing.T) {
	t.Parallel()
	kubeconfig := storedCluster(t)

	for groups, want := range map[string]map[string]string{
		"edgeGroups.green.enabled=true": {
			"Deployment skein-edge": "replicas", "HorizontalPodAutoscaler skein-edge": "minReplicas",
			"Deployment skein-edge-green": "replicas", "HorizontalPodAutoscaler skein-edge-green": "minReplicas",
		},
		"edgeGroups.green.enabled=true,edgeGroups.blue.enabled=false": {"Deployment skein-edge-green": "replicas"},
		"edgeGroups.green.enabled=false":                              {"Deployment skein-edge": "replicas"},
	} {
		// Helm 3 can look up objects without validating the manifests, which would need a whole API server.
		all := objects(t, kubeTool(t, "helm-3", "template", "skein", "deploy/helm/skein", "--dry-run=server",
			"--kubeconfig="+kubeconfig, "--namespace=default", "--values=deploy/helm/application.yaml",
			"--set=autoscaling.enabled=true,"+groups))

		for name, field := range want {
			object, _ := all[name].(map[string]any)
			spec, _ := object["spec"].(map[string]any)
			if got := fmt.Sprint(spec[field]); got != "5" {
				t.Errorf("%s: %s has %s %s, want 5", groups, name, field, got)
			}
		}
	}
}
