package redisstore_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/history"
	"github.com/skein-mesh/skein/services/router/history/redisstore"
	"github.com/skein-mesh/skein/tests/redistest"
)

func TestInvalidAddresses(t *testing.T) {
	for address, want := range map[string]string{
		"secret@host":                          "unknown scheme",
		"http://u:secret@host":                 "unknown scheme",
		"redis+://u:secret@host":               "unknown scheme",
		"redis+tcp://u:secret@host":            `"redis+tcp://host": unknown scheme`,
		"redis://u:secret@":                    `invalid host ""`,
		"redis://u:secret@host:port":           `invalid host "host:port"`,
		"redis://u:secret@host:70000":          "invalid host",
		"redis://u:secret@a,b":                 "several hosts",
		"redis://u:sec%ret@host":               "invalid user or password",
		"redis://u:sec/ret@host/one":           `"redis://host/one": invalid database "one"`,
		"redis+sentinel://u:secret@host":       "name of the master",
		"redis+sentinel://u:secret@host/m/one": "invalid database",
		"redis+cluster://u:secret@host/0":      "remove /0",
	} {
		_, err := redisstore.Open(redisstore.Options{Address: address})
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "ret@") {
			t.Errorf("%s: %v", address, err)
		}
	}
}

func TestCluster(t *testing.T) {
	t.Parallel()
	a, b := redistest.Cluster(t)
	store := open(t, redisstore.Options{Address: "redis+cluster://" + a.Host + "," + b.Host + ":6379"})
	// Braces end the hash tag early. The topics that begin with one all have the same slot.
	topic := func(i int) string { return fmt.Sprintf([]string{"}%d{}", "%d}{}"}[i%2], i) }
	// The calls of a round share one timeout, so a large round would measure the machine. This size
	// still gives each queue of the store batches for both servers.
	const topics, round = 500, 25
	results := make(chan error, 2*round)
	for first := 0; first < topics; first += round {
		for i := range 2 * round {
			store.Append(topic(first+i/2), limits, []*meshv1.Publish{publish("a", "key")}, func(_ []history.Appended, err error) { results <- err })
		}
		for range 2 * round {
			if err := <-results; err != nil {
				t.Fatal(err)
			}
		}
	}
	for i := range topics {
		page, err := store.Read(t.Context(), topic(i), limits, &meshv1.ReadHistoryRequest{Latest: 3})
		if err != nil || events(page.GetMessages()) != "1=a " {
			t.Fatalf("topic %d: %v, %v", i, page, err)
		}
	}
	for _, server := range []*redistest.Server{a, b} {
		if keys, err := strconv.Atoi(server.Do(t, "DBSIZE")); err != nil || keys < 100 {
			t.Errorf("%s has only %d keys, %v", server.Host, keys, err)
		}
	}
	waiting := open(t, redisstore.Options{Address: "redis+cluster://" + a.Host, Replicas: 1})
	if a := tryAppend(waiting, limits, publish("b", "")); a.err == nil || !strings.Contains(a.err.Error(), "0 of 1") {
		t.Errorf("without replicas: %+v", a)
	}
	wrong := connect(t, redisstore.Options{Address: a.Address()})
	eventually(t, "the wrong address is reported", func() bool { return strings.Contains(wrong.Problem(), "use redis+cluster://") })
	a.Do(t, "ACL SETUSER blind on >secret ~* +@all -cluster")
	reports(t, connect(t, redisstore.Options{Address: "redis+cluster://blind:secret@" + a.Host}), "allow CLUSTER SLOTS")
}

func TestTLS(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, "--requirepass", "secret")
	address := strings.Replace(s.Address(), "redis://", "rediss://:secret@", 1)
	certificate, key, roots := selfSigned(t, s.Host)
	s.Process.Kill()
	s.Args = append(s.Args, "--port", "0", "--tls-port", "6379", "--tls-auth-clients", "no", "--tls-cert-file", certificate, "--tls-key-file", key)
	s.Run(t)
	add(t, open(t, redisstore.Options{Address: address, TLS: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}}), publish("a", ""))
	unknown := connect(t, redisstore.Options{Address: address})
	eventually(t, "the certificate is rejected", func() bool { return strings.Contains(unknown.Problem(), "x509") })
}

func selfSigned(t *testing.T, host string) (certificate, key string, roots *x509.CertPool) {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{net.ParseIP(host)},
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	if err != nil {
		t.Fatal(err)
	}
	keyDER, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	folder := t.TempDir()
	write := func(name, kind string, bytes []byte) string {
		path := filepath.Join(folder, name)
		if err := os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: bytes}), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	parsed, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	roots = x509.NewCertPool()
	roots.AddCert(parsed)
	return write("cert.pem", "CERTIFICATE", der), write("key.pem", "PRIVATE KEY", keyDER), roots
}
