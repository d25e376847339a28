package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/internal/token"
)

func TestAReloadMakesAClaimVolatile(t *testing.T) {
	t.Parallel()
	const rules = `token_secrets: KEYS; connect: open; check_origin: off; ` +
		`namespaces: [{topics: "t:*", join: handler, push: relay, handler: HANDLER}]`
	signer, err := token.NewSigner([]byte(oldSecret), "HS256")
	if err != nil {
		t.Fatal(err)
	}
	at := func(minute int) string {
		text, err := signer.Sign(map[string]any{"sub": "ada", "fva": []int{minute, -1}}, "")
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	f := startChanging(t, rules+"; token_volatile_claims: [fva]")
	s, err := f.connect(at(0))
	if err != nil {
		t.Fatal(err)
	}
	s.join("{}")
	for minute, option := range []string{"[fva]", "[uti, fva]", "[uti]"} {
		f.reload(rules + "; token_volatile_claims: " + option)
		_ = s.Text(fmt.Sprintf(`["1","2","t:ada","skein:token",{"token":%q}]`, at(minute+1))) // the read reports it
		got := s.until(`"t:ada","phx_`)
		if ended := strings.Contains(got, "authorization expired"); ended == strings.Contains(option, "fva") {
			t.Errorf("with %s: %s", option, got)
		}
	}
}
