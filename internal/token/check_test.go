package token

import (
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/pkg/grant"
)

func TestEveryKeyVerifiesItsOwnAlgorithmsOnly(t *testing.T) {
	rules := newRules(Default())
	for _, p := range pairs() {
		keys := set(t, p.public)
		for _, other := range pairs() {
			v, _ := rules.check(other.sign(t, "", map[string]any{"sub": "ada"}), keys, anyTime)
			want := unknownKey
			switch {
			case other.algorithm == p.algorithm:
				want = accepted
			case slices.Contains(keys.keys[0].methods, other.algorithm):
				want = badSignature // the same type of key, but another key
			}
			if v.outcome != want {
				t.Errorf("%s checks %s: %s (%v), want %s", p.algorithm, other.algorithm, v.outcome, v.detail, want)
			}
		}
	}
}

// If a public key were accepted as a secret, everyone could sign tokens with it.
func TestPublicKeyIsNeverUsedAsASecret(t *testing.T) {
	for _, algorithm := range []string{"RS256", "ES256", "EdDSA"} {
		public := pairs()[algorithm].public
		for _, secret := range [][]byte{public, []byte(strings.TrimSpace(string(public)))} {
			forged, err := jwt.New(jwt.SigningMethodHS256).SignedString(secret)
			if err != nil {
				t.Fatal(err)
			}
			if v, _ := newRules(Default()).check(forged, set(t, public), anyTime); v.outcome != unknownKey || !errors.Is(v.err(), grant.ErrInvalid) {
				t.Errorf("%s: %s", algorithm, v.outcome)
			}
		}
	}
}

// unsigned returns a token with any header and claims, and an invalid signature.
func unsigned(header, claims string) string {
	encoding := base64.RawURLEncoding
	return encoding.EncodeToString([]byte(header)) + "." + encoding.EncodeToString([]byte(claims)) + "." + encoding.EncodeToString([]byte("sig"))
}

func TestInvalidTokens(t *testing.T) {
	p := pairs()["HS256"]
	good := p.sign(t, "", map[string]any{})
	for _, c := range []struct {
		token string
		want  outcome
	}{
		{"x", unchecked},
		{"a.b", unchecked},
		{"a.b.c.d.e", unchecked},
		{good + ".", malformed},
		{good + "=", malformed},
		{good[:len(good)-2], malformed}, // invalid length
		{good[:len(good)-4] + "AAAA", badSignature},
		{unsigned(`{"alg":"HS256"}`, `null`), badSignature},
		{good[:strings.LastIndex(good, ".")+1], badSignature},
		{strings.Repeat("a", 16<<10+1), unchecked},
		{"SFMyNTY.g2gDYQFu.c2ln", unchecked}, // of Phoenix.Token
		{good + strings.Repeat("a", 16<<10), tooLong},
		{unsigned(`{"alg":"none"}`, `{}`), badAlgorithm},
		{unsigned(`{"alg":"None"}`, `{}`), badAlgorithm},
		{unsigned(`{"alg":"HS1"}`, `{}`), badAlgorithm},
		{unsigned(`{"alg":"ES256K"}`, `{}`), badAlgorithm},
		{unsigned(`{"alg":1}`, `{}`), badAlgorithm},
		{unsigned(`{}`, `{}`), badAlgorithm},
		{unsigned(`null`, `{}`), unchecked},
		{unsigned(`[]`, `{}`), unchecked},
		{unsigned(`{"alg":"HS256"}`, `[]`), malformed},
		{unsigned(`{"alg":"HS256"}`, `{"exp":"x"}`), malformed},
		{unsigned(`{"alg":"HS256"}`, `{}`), badSignature},
		{unsigned(`{"alg":"RS256"}`, `{}`), unknownKey},
		{unsigned(`{"alg":"HS256","crit":["b64"],"b64":false}`, `{}`), malformed},
		{unsigned(`{"alg":"HS256","kid":null}`, `{}`), badSignature},
	} {
		v, retry := newRules(Default()).check(c.token, set(t, p.public), anyTime)
		if v.outcome != c.want || retry != nothing || !errors.Is(v.err(), grant.ErrInvalid) || errors.Is(v.err(), grant.ErrUnchecked) != (c.want == unchecked) || v.grant != nil {
			t.Errorf("%.60q: %s, want %s (%v)", c.token, v.outcome, c.want, v.err())
		}
	}
}

func TestATokenFromTheFutureNamesTheClocks(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		p := pairs()["HS256"]
		token := p.sign(t, "", map[string]any{"nbf": time.Now().Unix() + 90})
		v, _ := newRules(Default()).check(token, set(t, p.public), anyTime)

		const want = "nbf is 1m30s ahead of this clock, and token_leeway allows 5s"
		if got := fmt.Sprint(v.err()); !strings.Contains(got, want) {
			t.Errorf("got %s, want %q", got, want)
		}
	})
}

func TestClaims(t *testing.T) {
	strict := config(func(c *Config) { c.Issuer, c.Audience, c.RequireExpiry = "us", []string{"chat", "game"}, true })
	testkit.Bubble(t, func(t *testing.T) {
		now := time.Now().Unix()
		for _, c := range []struct {
			config Config
			claims map[string]any
			want   outcome
		}{
			{Default(), map[string]any{}, accepted},
			{Default(), map[string]any{"exp": now + 1, "nbf": now, "iat": now, "iss": "x", "aud": "y"}, accepted},
			{Default(), map[string]any{"exp": now - 4}, accepted}, // within the leeway
			{Default(), map[string]any{"exp": now - 5}, expired},
			{Default(), map[string]any{"exp": 0}, expired},
			{Default(), map[string]any{"exp": nil}, malformed},
			{Default(), map[string]any{"exp": fmt.Sprint(now + 9)}, accepted},
			{Default(), map[string]any{"exp": fmt.Sprint(now - 9)}, expired},
			{Default(), map[string]any{"nbf": nil}, malformed},
			{Default(), map[string]any{"topics": nil}, malformed},
			{Default(), map[string]any{"nbf": now + 5}, accepted},
			{Default(), map[string]any{"nbf": now + 6}, notYet},
			{Default(), map[string]any{"iat": now + 3600}, accepted},
			{Default(), map[string]any{"exp": now * 1000}, badClaims}, // milliseconds
			{Default(), map[string]any{"topics": "room:1"}, malformed},
			{Default(), map[string]any{"topics": []int{1}}, badClaims},
			{Default(), map[string]any{"sub": true}, badClaims},
			{Default(), map[string]any{"role": "anon"}, unchecked},
			{Default(), map[string]any{"role": "anon", "sub": ""}, unchecked},
			{Default(), map[string]any{"role": "anon", "sub": "ada"}, accepted},
			{Default(), map[string]any{"role": "service_role"}, accepted},
			{strict, map[string]any{"exp": now + 1, "iss": "us", "aud": nil}, badClaims},
			{strict, map[string]any{"exp": now + 1, "iss": 7, "aud": "chat"}, badClaims},
			{Default(), map[string]any{"sub": "\xff"}, accepted}, // as JSON has it: U+FFFD
			{strict, map[string]any{"exp": now + 1, "iss": "us", "aud": "game"}, accepted},
			{strict, map[string]any{"exp": now + 1, "iss": "us", "aud": []string{"x", "chat"}}, accepted},
			{strict, map[string]any{"iss": "us", "aud": "chat"}, badClaims},
			{strict, map[string]any{"exp": now + 1, "aud": "chat"}, badClaims},
			{strict, map[string]any{"exp": now + 1, "iss": "us"}, badClaims},
			{strict, map[string]any{"exp": now + 1, "iss": "them", "aud": "chat"}, wrongParty},
			{strict, map[string]any{"exp": now + 1, "iss": "us", "aud": "x"}, wrongParty},
			{strict, map[string]any{"exp": now - 9, "iss": "us", "aud": "x"}, wrongParty}, // it is also expired
		} {
			p := pairs()["HS256"]
			v, _ := newRules(c.config).check(p.sign(t, "", c.claims), set(t, p.public), anyTime)
			if v.outcome != c.want || c.want == expired != errors.Is(v.err(), grant.ErrExpired) {
				t.Errorf("%v: %s, want %s (%v)", c.claims, v.outcome, c.want, v.detail)
			}
			if v.grant != nil && v.grant.Expired(time.Now()) {
				t.Errorf("%v: accepted, and expired", c.claims)
			}
		}
	})
}

// rawClaims are signed in their written form, with the order of their names.
type rawClaims struct {
	jwt.MapClaims

	text string
}

func (c rawClaims) MarshalJSON() ([]byte, error) { return []byte(c.text), nil }

// Package encoding/json lets a claim with another letter case replace a claim
// that precedes it.
func TestClaimNamesAreExact(t *testing.T) {
	p := pairs()["HS256"]
	config := config(func(c *Config) { c.Issuer, c.Audience = "us", []string{"chat"} })
	for claims, want := range map[string]outcome{
		`{"iss":"us","aud":"chat"}`:                     accepted,
		`{"iss":"us","aud":"chat","exp":7,"Exp":4e9}`:   expired,
		`{"iss":"us","aud":"chat","nbf":4e9,"NBF":7}`:   notYet,
		`{"iss":"them","Iss":"us","aud":"chat"}`:        wrongParty,
		`{"iss":"us","aud":"game","Aud":"chat"}`:        wrongParty,
		`{"iss":"us","aud":"chat","Exp":7,"TOPICS":[]}`: accepted,
		`{"iss":"us","aud":"chat","exp":7,"exp":4e9}`:   malformed,
	} {
		signed, err := jwt.NewWithClaims(jwt.SigningMethodHS256, rawClaims{text: claims}).SignedString(p.signer.key.private)
		if err != nil {
			t.Fatal(err)
		}
		if v, _ := newRules(config).check(signed, set(t, p.public), anyTime); v.outcome != want {
			t.Errorf("%s: %s, want %s (%v)", claims, v.outcome, want, v.detail)
		}
	}
}

func TestKeyIDs(t *testing.T) {
	a, b, c := pairs()["ES256"], pairs()["EdDSA"], pairs()["HS256"]
	keys := set(t, jwks(t, map[string]pair{"a": a, "b": b}), c.public)
	for _, x := range []struct {
		signer pair
		id     string
		want   outcome
		retry  want
	}{
		{a, "a", accepted, nothing},
		{b, "b", accepted, nothing},
		{a, "", accepted, nothing},
		{c, "", accepted, nothing},
		{c, "other", accepted, nothing}, // its key has no id
		{a, "b", unknownKey, nothing},   // this is the id of another key
		{c, "a", unknownKey, nothing},
		{a, "new", unknownKey, moreKeys},
		{pairs()["HS384"], "new", badSignature, moreKeys}, // it was tried with c
	} {
		v, retry := newRules(Default()).check(x.signer.sign(t, x.id, nil), keys, anyTime)
		if v.outcome != x.want || retry != x.retry {
			t.Errorf("%s as %q: %s, wants %v (%v)", x.signer.algorithm, x.id, v.outcome, retry, v.detail)
		}
	}
}

// Details for the log may contain text from clients, but only a limited amount.
func TestDetailsAreBounded(t *testing.T) {
	token := unsigned(`{"alg":"HS256","kid":"`+strings.Repeat(`\n`, 2000)+`"}`, `{}`)
	v, _ := newRules(Default()).check(token, newKeySet(nil, false), anyTime)
	if text := v.err().Error(); v.outcome != unknownKey || len(text) > 500 || strings.Contains(text, "\n") {
		t.Errorf("%s: %d bytes: %.300q", v.outcome, len(text), text)
	}
}

func FuzzCheck(f *testing.F) {
	p := pairs()["HS256"]
	f.Add(p.sign(f, "a", map[string]any{"sub": "ada"}))
	for _, token := range []string{"", "..", "a.b.c", unsigned(`{"alg":"none"}`, `{}`), unsigned(`{"alg":"HS256"}`, `{"exp":1e99}`)} {
		f.Add(token)
	}
	keys, rules := set(f, p.public), newRules(Default())
	f.Fuzz(func(t *testing.T, token string) {
		v, _ := rules.check(token, keys, anyTime)
		if (v.outcome == accepted) != (v.grant != nil) || (v.err() == nil) != (v.grant != nil) {
			t.Errorf("%q: %s, %v, %v", token, v.outcome, v.grant, v.err())
		}
		if _, err := Inspect(token); err != nil && v.outcome == accepted {
			t.Errorf("%q: good, but %v", token, err)
		}
	})
}

func BenchmarkCheck(b *testing.B) {
	for _, algorithm := range []string{"HS256", "RS256", "PS256", "ES256", "ES384", "ES512", "EdDSA"} {
		p := pairs()[algorithm]
		token, keys, rules := p.sign(b, "", map[string]any{"sub": "ada", "topics": []string{"room:*"}}), set(b, p.public), newRules(Default())
		b.Run(algorithm, func(b *testing.B) {
			for b.Loop() {
				if v, _ := rules.check(token, keys, anyTime); v.outcome != accepted {
					b.Fatal(v.err())
				}
			}
		})
	}
}
