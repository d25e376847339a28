package token

import (
	"encoding/hex"
	"encoding/json"
	"os"
	"strings"
	"testing"
)

// rotate reads a file, changes it, and reads it again. It returns the keys in use afterwards.
func rotate(t *testing.T, option, before, after string) ([]*key, error) {
	t.Helper()
	path := write(t, []byte(before))
	old, err := source{option, path}.read(nil)
	if err != nil {
		t.Fatalf("%q: %v", before, err)
	}
	if err := os.WriteFile(path, []byte(after), 0o600); err != nil {
		t.Fatal(err)
	}
	next, err := source{option, path}.read(old)
	if err != nil {
		return old.keys, err
	}
	return next.keys, nil
}

func verifies(t *testing.T, keys []*key, p pair) bool {
	t.Helper()
	v, _ := newRules(Default()).check(p.sign(t, "", nil), newKeySet(keys, false), anyTime)
	return v.outcome == accepted
}

// formsOf returns a key as people save it. The first result has the forms that can share a file.
func formsOf(t *testing.T, p pair) (usual, unusual map[string]string) {
	t.Helper()
	set := jwks(t, map[string]pair{p.algorithm: p})
	var members struct{ Keys []json.RawMessage }
	if err := json.Unmarshal(set, &members); err != nil {
		t.Fatal(err)
	}
	indented, err := json.MarshalIndent(json.RawMessage(set), "", "  ")
	if err != nil {
		t.Fatal(err)
	}
	usual = map[string]string{
		"PEM": string(p.public), "bare PEM": strings.TrimSpace(string(p.public)),
		"JWK": string(members.Keys[0]), "JWKS": string(set), "indented JWKS": string(indented) + "\n",
	}
	return usual, map[string]string{
		"DER": derOf(p), "base64": b64(derOf(p)), "hex": hex.EncodeToString([]byte(derOf(p))), "base64 of PEM": b64(string(p.public)),
		"variable": "JWK='" + string(set) + "'",
	}
}

func TestAnAppendedPublicKeyLeavesTheOldOneValid(t *testing.T) {
	old, added := pairs()["ES256"], pairs()["EdDSA"]
	usualOld, unusualOld := formsOf(t, old)
	usualNew, _ := formsOf(t, added)
	for second, appended := range usualNew {
		for _, between := range []string{"", "\n", "\r\n# since May\r\n"} {
			for first, text := range usualOld {
				keys, err := rotate(t, keysOption, text, text+between+appended)
				if err != nil || !verifies(t, keys, old) || !verifies(t, keys, added) {
					t.Errorf("%s, %q, %s: %d keys, %v", first, between, second, len(keys), err)
				}
			}
			for first, text := range unusualOld {
				keys, err := rotate(t, keysOption, text, text+between+appended)
				if !verifies(t, keys, old) || verifies(t, keys, added) != (err == nil) {
					t.Errorf("%s, %q, %s: %d keys, %v", first, between, second, len(keys), err)
				}
			}
		}
	}
}

func TestAPublicKeyCanBeWithdrawn(t *testing.T) {
	old, added := pairs()["ES256"], pairs()["EdDSA"]
	forms, _ := formsOf(t, old)
	for name, text := range forms {
		for _, rest := range []string{"", "# " + strings.ReplaceAll(text, "\n", "\n# ") + "\n"} {
			keys, err := rotate(t, keysOption, text+"\n"+string(added.public), rest+string(added.public))
			if err != nil || verifies(t, keys, old) || !verifies(t, keys, added) {
				t.Errorf("%s: %d keys, %v", name, len(keys), err)
			}
		}
	}
}

func TestADamagedJWKBesidePEMIsRejected(t *testing.T) {
	old, added := pairs()["ES256"], pairs()["EdDSA"]
	forms, _ := formsOf(t, old)
	for _, damaged := range []string{strings.TrimSuffix(strings.TrimSpace(forms["JWKS"]), "}"), strings.ReplaceAll(forms["JWK"], `"`, "'")} {
		for _, before := range []string{forms["JWKS"], string(added.public)} {
			if _, err := rotate(t, keysOption, before, damaged+"\n"+string(added.public)); err == nil {
				t.Errorf("%s is accepted", damaged)
			}
		}
	}
}

func TestAnEditThatHidesASecretKeepsTheOldOne(t *testing.T) {
	names := strings.NewReplacer("<A>", oldSecret, "<B>", newSecret)
	for _, form := range []string{
		"old: <A>\nnew: <B>", "OLD=<A>\nNEW=<B>", "<A>\nNEW=<B>", "1. <A>\n2. <B>", "<A> (old)\n<B> (new)", "- <A>\n- <B>",
		"<A>,<B>", "<A> <B>", `<A>\n<B>`, `{"old": "<A>", "new": "<B>"}`, "<A>#old\n<B>#new",
	} {
		keys, err := rotate(t, secretsOption, oldSecret+"\n", names.Replace(form))
		if err == nil || !accepts(keys, oldSecret) || accepts(keys, newSecret) {
			t.Errorf("%q: got %v, want an error and only the old secret", form, err)
		}
	}
}

func TestTheLastKeyOfAFileCanBeWithdrawn(t *testing.T) {
	forms, _ := formsOf(t, pairs()["ES256"])
	forms["secret"], forms["two secrets"] = oldSecret, oldSecret+"\n"+hexSecret
	forms["secret of Django"], forms["secret with #"] = djangoSecret, "#"+djangoSecret
	for name, text := range forms {
		for _, mark := range []string{"#", "# ", "##", "// ", "; "} {
			path := write(t, []byte(text))
			s := source{keysOption, path}
			if strings.Contains(name, "secret") {
				s.option = secretsOption
			}
			f, err := s.read(nil)
			if err != nil {
				t.Fatal(err)
			}
			withdrawn := mark + strings.ReplaceAll(strings.TrimSpace(text), "\n", "\n"+mark) + "\n"
			for _, next := range []string{withdrawn, withdrawn + "#stolen in May\n", text} {
				if err := os.WriteFile(path, []byte(next), 0o600); err != nil {
					t.Fatal(err)
				}
				f, err = s.read(f)
				if restored := next == text; err != nil || (len(f.keys) > 0) != restored {
					t.Fatalf("%s, %q: %v", name, next, err)
				}
			}
		}
	}
	// Comments without a previous key can be the beginning of a file that is being written.
	if keys, err := rotate(t, secretsOption, oldSecret, "# The secrets of the production system, one per line\n"); err == nil || !accepts(keys, oldSecret) {
		t.Errorf("a heading has replaced the key: %v", err)
	}
}
