package toolchain

import (
	"go/scanner"
	"go/token"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime/metrics"
	"slices"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// literals returns the string literals in the Go files of a folder, without those of tests, as they are written.
func literals(t *testing.T, folder string) (all []string) {
	t.Helper()
	files, err := filepath.Glob(folder + "/*.go")
	if err != nil {
		t.Fatal(err)
	}

	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}

		var s scanner.Scanner
		s.Init(token.NewFileSet().AddFile(name, -1, len(text)), text, nil, 0)
		for _, kind, literal := s.Scan(); kind != token.EOF; _, kind, literal = s.Scan() {
			if kind == token.STRING {
				all = append(all, literal)
			}
		}
	}
	return all
}

// These errors have no exported type or value, or reach Skein only as text, through gRPC or another library.
var errorTexts = []struct {
	from    string   // the package of Go
	texts   []string // parts of its errors
	readers []string // the packages of Skein that search errors for them
}{
	{
		"crypto/tls",
		[]string{
			"client didn't provide a certificate", "remote error", "unknown certificate authority", "expired certificate",
		},
		[]string{"internal/tlsfiles"},
	},
	{
		"crypto/tls",
		[]string{"tls: ", "certificate required"},
		[]string{"internal/tlsfiles", handlers},
	},
	{
		"crypto/tls",
		[]string{"bad certificate", "does not look like a TLS handshake"},
		[]string{handlers},
	},
	{"crypto/tls", []string{"unknown certificate", "no application protocol"}, []string{handlers}},
	{"crypto/x509", []string{"x509:"}, []string{"cmd/skein/internal/outbox", handlers}},
	{"crypto/x509", []string{"unknown authority"}, []string{"internal/redis", handlers}},
	{
		"crypto/x509",
		[]string{
			"x509: certificate is valid for", "x509: certificate is not valid for any names",
			"x509: certificate relies on legacy Common Name", "x509: cannot validate certificate for",
		},
		[]string{"internal/redis"},
	},
	{"database/sql", []string{"sql: statement is closed", "sql: Rows are closed"}, []string{"client/handler"}},
	{"net", []string{"no such host", "lookup "}, []string{handlers}},
	{
		"net/http", []string{"malformed HTTP", "HTTP response to HTTPS client", "HTTPS server"},
		[]string{handlers},
	},
	{"syscall", []string{"connection refused"}, []string{"internal/grpccall", handlers}},
	{"syscall", []string{"connection reset"}, []string{"services/edge/internal/uplink"}},
	{"syscall", []string{"cannot assign requested address"}, []string{"internal/cluster/serf"}},
}

const handlers = "services/router/internal/handlers"

// Many of these errors arise only in a race, so the test reads Go's source instead of provoking them.
func TestGoStillHasTheErrorTextsThatSkeinReads(t *testing.T) {
	goRoot, err := exec.CommandContext(t.Context(), "go", "env", "GOROOT").Output()
	if err != nil {
		t.Fatal(err)
	}

	read := map[string][]string{}
	has := func(folder, text string) bool {
		if read[folder] == nil {
			read[folder] = literals(t, folder)
		}
		return slices.ContainsFunc(read[folder], func(literal string) bool { return strings.Contains(literal, text) })
	}

	for _, e := range errorTexts {
		for _, text := range e.texts {
			if !has(filepath.Join(strings.TrimSpace(string(goRoot)), "src", e.from), text) {
				t.Errorf("%s of Go has no text %q any more; update %v", e.from, text, e.readers)
			}
			for _, reader := range e.readers {
				if !has(filepath.Join(process.Root(), reader), text) {
					t.Errorf("%s does not search for %q any more; update this table", reader, text)
				}
			}
		}
	}
}

// Go may remove a metric in any release, and reading its value then panics.
func TestGoStillHasTheMetricsThatSkeinReads(t *testing.T) {
	isMetric := regexp.MustCompile(`^"(/[a-z-]+)+:[a-z-]+"$`)
	found := 0
	check := func(folder string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() {
			return err
		}

		for _, name := range slices.DeleteFunc(literals(t, folder), func(l string) bool { return !isMetric.MatchString(l) }) {
			found++
			sample := []metrics.Sample{{Name: strings.Trim(name, `"`)}}
			metrics.Read(sample)
			if sample[0].Value.Kind() != metrics.KindUint64 {
				t.Errorf("%s reads the metric %s, which Go does not have as an integer", folder, name)
			}
		}
		return nil
	}

	for _, folder := range []string{"cmd", "internal", "pkg", "services"} {
		if err := filepath.WalkDir(filepath.Join(process.Root(), folder), check); err != nil {
			t.Fatal(err)
		}
	}
	if found == 0 {
		t.Error("found no metric of the runtime")
	}
}
