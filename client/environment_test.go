package client_test

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/skein-mesh/skein/client"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// inFolderWithSecrets changes to a new folder with the files of a backend.
func inFolderWithSecrets(t *testing.T, own tls.Certificate) {
	t.Helper()
	private, err := x509.MarshalPKCS8PrivateKey(own.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}

	t.Chdir(t.TempDir())
	for name, text := range map[string][]byte{
		"ca.crt":  pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: own.Certificate[0]}),
		"own.key": pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}),
		"keys":    []byte("old\r\nsecret\r\n\r\n"),
		"empty":   []byte("\n"),
	} {
		if err := os.WriteFile(name, text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// setVariables leaves only the given variables, whose names lack the prefix SKEIN_.
func setVariables(t *testing.T, variables string) {
	t.Helper()
	for _, entry := range os.Environ() {
		if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "SKEIN_") {
			t.Setenv(name, "")
		}
	}
	for entry := range strings.FieldsSeq(variables) {
		name, value, _ := strings.Cut(entry, "=")
		t.Setenv("SKEIN_"+name, value)
	}
}

func TestFromEnvPublishesWithTheVariablesOfCompose(t *testing.T) {
	own, _ := certificate(t)
	inFolderWithSecrets(t, own)
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer(grpc.Creds(credentials.NewServerTLSFromCert(&own)))
	routerv1.RegisterRouterServiceServer(server, guarded())
	done := make(chan error, 1)
	go func() { done <- server.Serve(listener) }()
	defer func() {
		server.Stop()
		<-done
	}()

	setVariables(t, "TLS_CA=ca.crt TLS_SERVER_NAME=router API_KEY_FILE=keys ROUTER="+listener.Addr().String())
	c, err := client.FromEnv()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Publish(t.Context(), "room:1", "e", nil); err != nil {
		t.Error(err)
	}
}

func TestFromEnvPassesItsOptionsOn(t *testing.T) {
	own, _ := certificate(t)
	inFolderWithSecrets(t, own)
	setVariables(t, "TLS_CA=ca.crt TLS_CERT=ca.crt TLS_KEY=own.key API_KEY=secret INSECURE=true FAILURE_TIMEOUT=15s")

	var got client.Options
	c, err := client.FromEnv(func(o *client.Options) { got = *o })
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if len(got.TLS.Certificates) != 1 || got.APIKey != "secret" || !got.Insecure || got.FailureTimeout != 15*time.Second {
		t.Errorf("got the options %+v", got)
	}
}

func TestFromEnvNamesTheWrongVariable(t *testing.T) {
	own, _ := certificate(t)
	inFolderWithSecrets(t, own)
	for variables, want := range map[string]string{
		"ROUTER=,":                                   "SKEIN_ROUTER is",
		"ROUTER=https://127.0.0.1:5002":              "set it to gRPC addresses",
		"ROUTER=127.0.0.1:1,r2:1 API_KEY=secret":     "r2:1; set SKEIN_TLS_CA, or SKEIN_INSECURE",
		"API_KEY=secret API_KEY_FILE=keys":           "both set",
		"API_KEY_FILE=secret":                        "SKEIN_API_KEY_FILE: no such file",
		"API_KEY_FILE=empty":                         "empty is empty",
		"TLS_SERVER_NAME=router":                     "SKEIN_TLS_SERVER_NAME is set without SKEIN_TLS_CA",
		"TLS_CERT=ca.crt TLS_KEY=own.key":            "SKEIN_TLS_CERT is set without SKEIN_TLS_CA",
		"TLS_CA=keys":                                "SKEIN_TLS_CA: the file has no certificate",
		"TLS_CA=ca.crt TLS_KEY=own.key":              "set both, or neither",
		"TLS_CA=ca.crt TLS_CERT=ca.crt TLS_KEY=keys": "not a certificate and its key",
		"INSECURE=perhaps":                           "true or false",
		"FAILURE_TIMEOUT=15":                         "from 3s to 20s",
		"FAILURE_TIMEOUT=1m":                         "from 3s to 20s",
	} {
		setVariables(t, variables)
		_, err := client.FromEnv()
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: got %v, want %q", variables, err, want)
		}
	}
}
