package token

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/pkg/grant"
)

const jwksURL = "https://auth.test/jwks.json"

func TestWithoutKeysNoTokenIsChecked(t *testing.T) {
	v := inert(t, Default(), nil) // not even Run is needed
	expect(t, verify(v, ""), grant.ErrMissing)
	expect(t, verify(v, pairs()["HS256"].sign(t, "", nil)), grant.ErrUnchecked)
	expect(t, verify(v, pairs()["HS256"].sign(t, "1", nil)), grant.ErrUnchecked)
	expect(t, verify(v, "invalid"), grant.ErrUnchecked)
}

func TestTokensWaitForTheFirstKeys(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		p := pairs()["ES256"]
		v := inert(t, config(func(c *Config) { c.Keys = []string{write(t, p.public)} }), nil)
		early := verify(v, p.sign(t, "", nil))
		bad := verify(v, pairs()["RS256"].sign(t, "", nil))
		synctest.Wait()
		if len(early)+len(bad) != 0 {
			t.Fatal("checked without keys")
		}
		run(t, v)
		expect(t, early, nil)
		expect(t, bad, grant.ErrInvalid)
	})
}

func TestAKeyFileIsReadAgainWhenItChanges(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		before, after := pairs()["ES256"], pairs()["EdDSA"]
		path := write(t, before.public)
		v := start(t, config(func(c *Config) { c.Keys = []string{path} }), nil)
		synctest.Wait()
		change := func(text []byte, stamp time.Time) {
			if err := errors.Join(os.WriteFile(path, text, 0o600), os.Chtimes(path, stamp, stamp)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(2 * time.Second) // virtual time
		}
		change([]byte("invalid"), time.Unix(1, 0))
		expect(t, verify(v, before.sign(t, "", nil)), nil) // the last valid keys remain
		if n := v.counts.fileFailures.Load(); n != 1 {
			t.Errorf("%d failures", n)
		}
		change(before.private, time.Unix(2, 0)) // a verifier must not have private keys
		expect(t, verify(v, before.sign(t, "", nil)), nil)
		change(after.public, time.Unix(3, 0))
		expect(t, verify(v, after.sign(t, "", nil)), nil)
		expect(t, verify(v, before.sign(t, "", nil)), grant.ErrInvalid)
		if n := v.counts.fileFailures.Load(); n != 2 {
			t.Errorf("%d failures", n)
		}
	})
}

func TestAnEditThatIsUndoneAfterAReloadDoesNotStay(t *testing.T) {
	for name, reload := range map[string]func(*testing.T, *Verifier){
		"ReadFiles": func(t *testing.T, v *Verifier) { v.ReadFiles(t.Context()) },
		"Prepare": func(t *testing.T, v *Verifier) {
			use, err := v.Prepare(t.Context(), v.keys.Load().policy.Config)
			if err != nil {
				t.Fatal(err)
			}
			use()
		},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				right, wrong := pairs()["ES256"], pairs()["EdDSA"]
				path := write(t, right.public)
				v := start(t, config(func(c *Config) { c.Keys = []string{path} }), nil)
				synctest.Wait()
				err := os.WriteFile(path, wrong.public, 0o600)
				reload(t, v)
				if err := errors.Join(err, os.WriteFile(path, right.public, 0o600)); err != nil {
					t.Fatal(err)
				}
				time.Sleep(2 * time.Second) // virtual time
				expect(t, verify(v, right.sign(t, "", nil)), nil)
				expect(t, verify(v, wrong.sign(t, "", nil)), grant.ErrInvalid)
			})
		})
	}
}

func TestKeyFilesMustBeValidAtTheStart(t *testing.T) {
	bad := write(t, []byte("short"))
	v := inert(t, config(func(c *Config) {
		c.Keys = []string{"/nowhere/key", write(t, pairs()["RS256"].private)}
		c.Secrets = []string{bad}
	}), nil)
	waiting := verify(v, pairs()["HS256"].sign(t, "", nil))
	err := v.Run(t.Context())
	if err == nil {
		t.Fatal("no error")
	}
	for _, want := range []string{"token-keys: open /nowhere/key", "token-secrets: " + bad + ": line 1 has 5 bytes", "contains a private key"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("no %q in\n%v", want, err)
		}
	}
	expect(t, waiting, grant.ErrUnavailable)
	expect(t, verify(v, pairs()["HS256"].sign(t, "", nil)), grant.ErrUnavailable)
}

func TestRotationOfAJWKS(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		first, second := pairs()["ES256"], pairs()["RS256"]
		e := &endpoint{text: jwks(t, map[string]pair{"1": first})}
		v := start(t, config(func(c *Config) { c.JWKS = jwksURL }), e)
		expect(t, verify(v, first.sign(t, "1", nil)), nil)
		e.serve(jwks(t, map[string]pair{"1": first, "2": second}))
		// A new id directly after a fetch does not cause another fetch.
		expect(t, verify(v, second.sign(t, "2", nil)), grant.ErrInvalid)
		time.Sleep(MinRefetch) // virtual time
		waiting := verify(v, second.sign(t, "2", nil))
		expect(t, waiting, nil)
		expect(t, verify(v, first.sign(t, "1", nil)), nil)
		if n := e.count(); n != 2 {
			t.Errorf("%d fetches", n)
		}
		// A removed key is rejected after the next regular fetch.
		e.serve(jwks(t, map[string]pair{"2": second}))
		time.Sleep(Default().Refresh + dueInterval) // virtual time
		expect(t, verify(v, first.sign(t, "1", nil)), grant.ErrInvalid)
		expect(t, verify(v, second.sign(t, "2", nil)), nil)
	})
}

func TestAJWKSThatIsDown(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		p := pairs()["ES256"]
		e := &endpoint{}
		v := start(t, config(func(c *Config) { c.JWKS = jwksURL }), e)
		expect(t, verify(v, p.sign(t, "", nil)), grant.ErrUnavailable)
		expect(t, verify(v, "invalid"), grant.ErrInvalid)
		e.serve(jwks(t, map[string]pair{"1": p}))
		time.Sleep(retryTime + dueInterval) // virtual time
		expect(t, verify(v, p.sign(t, "", nil)), nil)
		e.serve(nil)
		time.Sleep(time.Hour) // virtual time
		expect(t, verify(v, p.sign(t, "1", nil)), nil)
		time.Sleep(MinRefetch) // virtual time
		expect(t, verify(v, p.sign(t, "2", nil)), grant.ErrUnavailable)
		if n := v.counts.jwksFailures.Load(); n < 10 {
			t.Errorf("%d failures", n)
		}
	})
}

// Many tokens with unknown keys do not cause more fetches. The number of waiting tokens
// is limited, and each token gets exactly one result.
func TestAFloodOfUnknownKeyIDs(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		p := pairs()["EdDSA"]
		e := &endpoint{text: jwks(t, map[string]pair{"1": p}), delay: time.Second}
		v := start(t, config(func(c *Config) { c.JWKS = jwksURL }), e)
		time.Sleep(2 * time.Second) // virtual time
		good, forged := p.sign(t, "1", nil), p.sign(t, "0", nil)
		var wg sync.WaitGroup
		began := time.Now()
		for range 20 { // seconds
			time.Sleep(time.Second) // virtual time
			for range 2 * maxParked {
				wg.Add(1)
				v.Verify(forged, func(_ *grant.Grant, err error) {
					defer wg.Done()
					if !errors.Is(err, grant.ErrInvalid) && !errors.Is(err, grant.ErrUnavailable) {
						t.Error(err)
					}
				})
			}
			v.mu.Lock()
			if len(v.parked) > maxParked {
				t.Errorf("%d wait", len(v.parked))
			}
			v.mu.Unlock()
			results := verify(v, good)
			if len(results) == 0 {
				t.Error("a known key had to wait")
			}
			expect(t, results, nil)
		}
		wg.Wait()
		if n := e.count(); n > 1+int(time.Since(began)/MinRefetch)+1 {
			t.Errorf("%d fetches in %s", n, time.Since(began))
		}
		if v.counts.outcomes[undecided].Load() == 0 || v.counts.outcomes[unknownKey].Load() == 0 {
			t.Error("not counted")
		}
	})
}

func TestWaitingTokensFailWhenRunEnds(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		e := &endpoint{text: jwks(t, map[string]pair{"1": pairs()["ES256"]}), delay: time.Hour}
		v := inert(t, config(func(c *Config) { c.JWKS = jwksURL }), e)
		v.client.Timeout = 0
		stop := run(t, v)
		waiting := verify(v, pairs()["ES256"].sign(t, "1", nil))
		synctest.Wait()
		stop()
		expect(t, waiting, grant.ErrUnavailable)
		expect(t, verify(v, pairs()["ES256"].sign(t, "1", nil)), grant.ErrUnavailable)
	})
}

// A slow check does not block the caller, and many slow checks do not delay fast ones.
func TestSlowChecksRunOnOtherGoroutines(t *testing.T) {
	slow, quick := pairs()["ES512"], pairs()["ES256"]
	v := inert(t, config(func(c *Config) { c.Keys = []string{write(t, slow.public), write(t, quick.public)} }), nil)
	v.keys.Store(set(t, slow.public, quick.public).under(v.keys.Load().policy)) // as if Run had read them, but without workers
	token := slow.sign(t, "", nil)
	var results []<-chan result
	for range maxParked {
		results = append(results, verify(v, token))
	}
	for _, a := range results {
		if len(a) != 0 {
			t.Fatal("it was checked on the caller's goroutine")
		}
	}
	expect(t, verify(v, token), grant.ErrUnavailable) // the queue is full
	if early := verify(v, quick.sign(t, "", nil)); len(early) != 1 {
		t.Error("a quick check waits")
	}
	stop := run(t, v)
	expect(t, results[0], nil)
	stop()
	for _, a := range results[1:] {
		if a := <-a; a.err != nil && !errors.Is(a.err, grant.ErrUnavailable) {
			t.Error(a.err)
		}
	}
	expect(t, verify(v, token), grant.ErrUnavailable)
}

func TestMetrics(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		reader := metric.NewManualReader()
		c := config(func(c *Config) { c.JWKS = jwksURL })
		v, err := New(c, slog.New(slog.DiscardHandler), metric.NewMeterProvider(metric.WithReader(reader)).Meter("test"))
		if err != nil {
			t.Fatal(err)
		}
		p := pairs()["ES256"]
		v.client.Transport = &endpoint{text: jwks(t, map[string]pair{"1": p})}
		run(t, v)
		expect(t, verify(v, p.sign(t, "1", nil)), nil)
		expect(t, verify(v, "invalid"), grant.ErrInvalid)
		time.Sleep(time.Minute) // virtual time
		var got metricdata.ResourceMetrics
		if err := reader.Collect(t.Context(), &got); err != nil {
			t.Fatal(err)
		}
		text := fmt.Sprintf("%+v", got.ScopeMetrics)
		for _, name := range []string{"skein.token.verifications", "skein.token.refresh_failures", "skein.token.keys", "skein.token.jwks_age"} {
			if !strings.Contains(text, name) {
				t.Errorf("%s is missing", name)
			}
		}
		for _, m := range got.ScopeMetrics[0].Metrics {
			switch data := m.Data.(type) {
			case metricdata.Sum[int64]:
				for _, point := range data.DataPoints {
					reason, _ := point.Attributes.Value("reason")
					want := int64(0)
					if r := reason.AsString(); r == "accepted" || r == "unchecked" {
						want = 1
					}
					if point.Value != want {
						t.Errorf("%s %s: %d", m.Name, reason.AsString(), point.Value)
					}
				}
			case metricdata.Gauge[float64]:
				if age := data.DataPoints[0].Value; age != 60 {
					t.Errorf("%s: %v", m.Name, age)
				}
			}
		}
	})
}
