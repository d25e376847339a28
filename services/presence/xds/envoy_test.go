//go:build e2e

package xds_test

import (
	"encoding/json"
	"os"
	"regexp"
	"testing"

	bootstrapv3 "github.com/envoyproxy/go-control-plane/envoy/config/bootstrap/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/router/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/resource_monitors/downstream_connections/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/retry/host/previous_hosts/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/upstreams/http/v3"
	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/skein-mesh/skein/services/presence/xds"
)

// TestExampleForEnvoy checks the example against Envoy's API, with and without TLS.
func TestExampleForEnvoy(t *testing.T) {
	text, err := os.ReadFile("../../../deploy/envoy/envoy.yaml")
	if err != nil {
		t.Fatal(err)
	}
	withTLS := regexp.MustCompile(`(?m)^#(    )`).ReplaceAll(text, []byte("$1"))
	for name, text := range map[string][]byte{"plain": text, "TLS": withTLS} {
		var values map[string]any
		if err := yaml.Unmarshal(text, &values); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		converted, err := json.Marshal(values)
		if err != nil {
			t.Fatal(err)
		}
		var config bootstrapv3.Bootstrap
		if err := protojson.Unmarshal(converted, &config); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if err := protorange.Range(config.ProtoReflect(), func(at protopath.Values) error {
			if m, ok := at.Index(-1).Value.Interface().(protoreflect.Message); ok {
				if rules, ok := m.Interface().(interface{ ValidateAll() error }); ok {
					return rules.ValidateAll()
				}
			}
			return nil
		}); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		clusters := config.GetStaticResources().GetClusters()
		if got := clusters[0].GetEdsClusterConfig().GetServiceName(); got != xds.Cluster {
			t.Errorf("%s: the example requests the cluster %q", name, got)
		}
		if encrypted := clusters[1].GetTransportSocket() != nil; encrypted != (name == "TLS") {
			t.Errorf("%s: encrypted: %t", name, encrypted)
		}
	}
}
