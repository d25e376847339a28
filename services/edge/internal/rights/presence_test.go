package rights

import (
	"testing"

	"github.com/skein-mesh/skein/pkg/grant"
)

func TestRenewalKeepsTheFieldsOfAHandler(t *testing.T) {
	old := NewToken(&grant.Grant{Claims: []byte(`{"name":"A","role":"a","team":"a"}`)})
	next := NewToken(&grant.Grant{Claims: []byte(`{"name":"B","role":"b","team":"b"}`)})
	entry := Presence{Key: "ada", Meta: []byte(`{"name":"Dr. A","role":"a","busy":true}`)}
	got, err := RenewPresence(entry, []string{"claims.name", "claims.role", "claims.team"}, old, next)
	if want := `{"name":"Dr. A","busy":true,"role":"b"}`; err != nil || string(got.Meta) != want {
		t.Errorf("got %s and %v, want %s", got.Meta, err, want)
	}
}
