package client

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/internal/failure"
)

// FromEnv returns a client for the fleet that these environment variables describe. The command line and
// the files for Docker Compose use the same names. An empty variable counts as missing.
//
//	SKEIN_ROUTER           gRPC addresses of routers, separated by commas; the default is 127.0.0.1:5000
//	SKEIN_API_KEY          the API key
//	SKEIN_API_KEY_FILE     a file whose last line is the API key, instead of SKEIN_API_KEY
//	SKEIN_TLS_CA           a file with the CA certificates of the fleet; it turns TLS on
//	SKEIN_TLS_SERVER_NAME  the name in the certificates of the routers, if it is not their host
//	SKEIN_TLS_CERT         a file with a client certificate, for operators
//	SKEIN_TLS_KEY          a file with its private key
//	SKEIN_INSECURE         true to send the API key to other machines without TLS
//	SKEIN_FAILURE_TIMEOUT  failure_timeout of the fleet, such as 15s
//
// FromEnv reads the files once. The functions in adjust can then set further options:
//
//	c, err := client.FromEnv(func(o *client.Options) { o.Batch = true })
func FromEnv(adjust ...func(*Options)) (*Client, error) {
	addresses, addressErr := addressesFromEnv()
	key, keyErr := keyFromEnv()
	secure, tlsErr := tlsFromEnv()
	insecure, insecureErr := insecureFromEnv()
	patience, patienceErr := failureTimeoutFromEnv()
	if err := errors.Join(addressErr, keyErr, tlsErr, insecureErr, patienceErr); err != nil {
		return nil, fmt.Errorf("client: %w", err)
	}

	o := Options{TLS: secure, APIKey: key, Insecure: insecure, FailureTimeout: patience}
	// Otherwise gRPC first looks up a TXT record, which can take 20 s for the name of a container.
	o.Dial = []grpc.DialOption{grpc.WithDisableServiceConfig()}
	for _, change := range adjust {
		change(&o)
	}

	remote := slices.IndexFunc(addresses, func(address string) bool { return !loopback(address) })
	exposesKey := o.APIKey != "" && o.TLS == nil && !o.Insecure && remote >= 0
	if exposesKey {
		return nil, fmt.Errorf("client: API key without TLS to the remote address %s; "+
			"set SKEIN_TLS_CA, or SKEIN_INSECURE=true if you trust the network", addresses[remote])
	}
	return New(addresses, o)
}

func addressesFromEnv() ([]string, error) {
	list := cmp.Or(os.Getenv("SKEIN_ROUTER"), "127.0.0.1:5000")
	addresses := strings.Fields(strings.ReplaceAll(list, ",", " "))

	hasURL := strings.Contains(list, "http://") || strings.Contains(list, "https://")
	if hasURL || len(addresses) == 0 {
		return nil, fmt.Errorf("SKEIN_ROUTER is %q; set it to gRPC addresses, such as r1:5000,r2:5000", list)
	}
	return addresses, nil
}

func keyFromEnv() (string, error) {
	key, path := os.Getenv("SKEIN_API_KEY"), os.Getenv("SKEIN_API_KEY_FILE")
	if path == "" {
		return key, nil
	}
	if key != "" {
		return "", errors.New("SKEIN_API_KEY and SKEIN_API_KEY_FILE are both set; remove one of them")
	}

	text, err := readVariableFile("SKEIN_API_KEY_FILE")
	if err != nil {
		return "", err
	}
	lines := strings.Split(strings.TrimSpace(strings.TrimPrefix(string(text), "\uFEFF")), "\n")
	newest := lines[len(lines)-1] // during a rotation, the file has several keys
	if newest == "" {
		return "", fmt.Errorf("SKEIN_API_KEY_FILE: %s is empty; write the API key into it", path)
	}
	return newest, nil
}

func tlsFromEnv() (*tls.Config, error) {
	if os.Getenv("SKEIN_TLS_CA") == "" {
		for _, name := range []string{"SKEIN_TLS_SERVER_NAME", "SKEIN_TLS_CERT", "SKEIN_TLS_KEY"} {
			if os.Getenv(name) != "" {
				return nil, fmt.Errorf("%s is set without SKEIN_TLS_CA; set that to the fleet's ca.crt", name)
			}
		}
		return nil, nil //nolint:nilnil // Options takes nil for no encryption
	}

	authorities, err := readVariableFile("SKEIN_TLS_CA")
	if err != nil {
		return nil, err
	}
	config := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: os.Getenv("SKEIN_TLS_SERVER_NAME")}
	found := config.RootCAs.AppendCertsFromPEM(authorities)
	if !found {
		return nil, errors.New("SKEIN_TLS_CA: the file has no certificate as PEM; name the fleet's ca.crt")
	}

	config.Certificates, err = certificatesFromEnv()
	return config, err
}

func certificatesFromEnv() ([]tls.Certificate, error) {
	hasCertificate, hasKey := os.Getenv("SKEIN_TLS_CERT") != "", os.Getenv("SKEIN_TLS_KEY") != ""
	if hasCertificate != hasKey {
		return nil, errors.New("only one of SKEIN_TLS_CERT and SKEIN_TLS_KEY is set; set both, or neither")
	}
	if !hasCertificate {
		return nil, nil
	}

	certificate, certificateErr := readVariableFile("SKEIN_TLS_CERT")
	key, keyErr := readVariableFile("SKEIN_TLS_KEY")
	if err := errors.Join(certificateErr, keyErr); err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(certificate, key)
	if err != nil {
		return nil, fmt.Errorf("SKEIN_TLS_CERT and SKEIN_TLS_KEY are not a certificate and its key: %w", err)
	}
	return []tls.Certificate{pair}, nil
}

// readVariableFile reads the file that a variable names. Its error omits the path, which may be a pasted secret.
func readVariableFile(name string) ([]byte, error) {
	text, err := os.ReadFile(os.Getenv(name)) //nolint:gosec // the operator names the file
	if err != nil {
		return nil, fmt.Errorf("%s: %w; set it to the path of a readable file", name, errors.Unwrap(err))
	}
	return text, nil
}

func insecureFromEnv() (bool, error) {
	text := cmp.Or(os.Getenv("SKEIN_INSECURE"), "false")
	insecure, err := strconv.ParseBool(text)
	if err != nil {
		return false, fmt.Errorf("SKEIN_INSECURE is %q; set it to true or false", text)
	}
	return insecure, nil
}

func failureTimeoutFromEnv() (time.Duration, error) {
	text := cmp.Or(os.Getenv("SKEIN_FAILURE_TIMEOUT"), failure.Default.String())
	timeout, err := time.ParseDuration(text)
	if err != nil || timeout < failure.Default || timeout > failure.Max {
		return 0, fmt.Errorf("SKEIN_FAILURE_TIMEOUT is %q; set it to failure_timeout of the fleet, from %s to %s",
			text, failure.Default, failure.Max)
	}
	return timeout, nil
}
