package outbox

import (
	"encoding/pem"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/rawio"
)

func TestTLSParametersOfOtherClientsKeepTheirMeaning(t *testing.T) {
	for query, want := range map[string]string{
		"ssl=true":                             "sslmode=verify-full",
		"ssl=1":                                "sslmode=verify-full",
		"ssl":                                  "sslmode=verify-full",
		"ssl=no-verify":                        "sslmode=require",
		"sslrootcert=ca":                       "sslrootcert=ca&sslmode=verify-ca",
		"sslrootcert=ca&ssl=true":              "sslrootcert=ca&sslmode=verify-full",
		"sslrootcert=ca&service=app":           "sslrootcert=ca&service=app&sslmode=verify-full",
		"sslmode=disable&sslmode=verify-full":  "sslmode=verify-full",
		"ssl=true&sslfactory=" + nonValidating: "sslfactory=" + nonValidating + "&sslmode=require",
		"ssl=verify-full":                      "sslmode=verify-full",
		"ssl=false&max=1":                      "max=1&sslmode=disable",
		"ssl=true&sslmode=verify-ca":           "sslmode=verify-ca",
		"sslmode=no-verify":                    "sslmode=require",
		"sslmode=require&sslaccept=strict":     "sslaccept=strict&sslmode=verify-full",
		"user=ada@server&sslmode=verify-full":  "user=ada@server&sslmode=verify-full",
	} {
		got, err := libpqForm("postgresql+asyncpg://db/app?" + query)
		if err != nil || got != "postgres://db/app?"+want {
			t.Errorf("%s: got %q and %v, want %s", query, got, err, want)
		}
	}
}

func TestMalformedModeDoesNotBecomeTheDefault(t *testing.T) {
	for _, query := range []string{"sslmode=verify-full;max=1", "sslmode=verify-full%", "ssl=true;", "ssl=true?max=1"} {
		if _, err := parseURL("postgres://db/app?" + query); err == nil {
			t.Errorf("%s is accepted", query)
		}
	}
}

func TestSchemaCanBeAppendedToAnyURL(t *testing.T) {
	for query, wantsCheck := range map[string]bool{
		"":                                   false,
		"?":                                  false,
		"?schema=public":                     false,
		"?pgbouncer=true&":                   false,
		"?password=why?":                     false,
		"?ssl=true":                          true,
		"?schema=public&sslmode=verify-full": true,
	} {
		e, err := parseURL("postgres://db/app" + query + "?schema=skein")
		if err != nil {
			t.Fatalf("%s: %v", query, err)
		}

		checks := !e.ConnConfig.TLSConfig.InsecureSkipVerify
		if e.schema != `"skein"` || checks != wantsCheck {
			t.Errorf("%s: got the schema %s and the check %t, want skein and %t", query, e.schema, checks, wantsCheck)
		}
	}
}

func TestSecondQuestionMarkIsNamed(t *testing.T) {
	_, err := parseURL("postgres://db/app?password=s3cr3t?sslmode=require")
	if err == nil || !strings.Contains(err.Error(), "second ?") || strings.Contains(err.Error(), "s3cr3t") {
		t.Errorf("got %v, want an error about the second ? without the password", err)
	}
}

func TestPasswordInAnotherValueIsRejected(t *testing.T) {
	for _, text := range []string{
		"host=db;username=ada;password=s3cr3t;database=app",
		"host=db dbname=app;Pwd=s3cr3t",
		"host=db user=ada,password=s3cr3t",
		"host=db timezone=UTC;password=s3cr3t",
		"jdbc:postgresql://db/app;user=ada;password=s3cr3t",
		"postgres://ada@db/app&password=s3cr3t",
	} {
		if _, err := parseURL(text); err == nil || strings.Contains(err.Error(), "s3cr3t") {
			t.Errorf("%s: %v", text, err)
		}
	}
	if _, err := parseURL("postgres://ada:password=x@db/app"); err != nil {
		t.Errorf("a password can have any text: %v", err)
	}
}

func TestOnlySeveralHostsShortenTheTimeoutOfTheURL(t *testing.T) {
	for hosts, want := range map[string]time.Duration{"a": 10 * time.Second, "a,b": connectTimeout, "a:1,a:2": connectTimeout} {
		e, err := parseURL("postgres://" + hosts + "/app?connect_timeout=10")
		if err != nil {
			t.Fatal(err)
		}
		if got := e.ConnConfig.ConnectTimeout; got != want {
			t.Errorf("%s: got %s, want %s", hosts, got, want)
		}
	}
}

func TestPrismaNamesTheAuthorityWithSSLCert(t *testing.T) {
	server, file := httptest.NewTLSServer(nil), t.TempDir()+"/ca.pem"
	defer server.Close()
	if err := os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	e, err := parseURL("postgresql://db/app?sslaccept=strict&sslcert=" + file)
	if err != nil {
		t.Fatal(err)
	}
	if c := e.ConnConfig.TLSConfig; c.RootCAs == nil || c.InsecureSkipVerify {
		t.Error("the certificate of the server is not checked with the file")
	}
}

func TestConnectionsUseTheTunedSystemCalls(t *testing.T) {
	server := httptest.NewServer(nil)
	defer server.Close()
	address := server.Listener.Addr().String()
	e, err := parseURL("postgres://" + address + "/app?connect_timeout=30")
	if err != nil {
		t.Fatal(err)
	}
	conn, err := e.ConnConfig.DialFunc(t.Context(), "tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if rawio.Wrap(conn) != conn {
		t.Errorf("got an ordinary %T", conn)
	}
}
