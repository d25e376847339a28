package namespace

import (
	"cmp"
	"reflect"
	"slices"
	"testing"
)

func keysOf(prefix string, of reflect.Type) (keys []string) {
	for field := range of.Fields() {
		if !field.IsExported() {
			continue
		}
		if key := prefix + field.Tag.Get("conf"); field.Type.Kind() == reflect.Struct {
			keys = append(keys, keysOf(key+".", field.Type)...)
		} else {
			keys = append(keys, key)
		}
	}
	return keys
}

func TestEachOptionDeclaresItsEffects(t *testing.T) {
	keys := keysOf("", reflect.TypeFor[Namespace]())
	for _, o := range options {
		i := slices.Index(keys, o.key)
		if i < 0 {
			t.Fatalf("the row %q is repeated, or no option of a namespace", o.key)
		}
		if o.effects == nil {
			t.Errorf("the row %q lacks a function; write nextUse if that is true", o.key)
		}
		keys = slices.Delete(keys, i, i+1)
	}

	for _, key := range keys {
		t.Errorf("what does a reload of %q do to open channels? Add a row to options.go", key)
	}
}

func TestEachOptionAloneCanBeTheRestrictionOfAFleet(t *testing.T) {
	type ns = Namespace
	for _, c := range []struct {
		rules ns
		want  bool
	}{
		{ns{Topics: "a:{sub}", Join: JoinToken}, true},
		{ns{Topics: "a:{sub}"}, true},
		{ns{Push: PushDeny}, true},
		{ns{Push: PushHandler}, true},
		{ns{ClientEvents: []string{}}, true},
		{ns{Sender: "from"}, true},
		{ns{Handler: "chat:1"}, true},
		{ns{Presence: Presence{Key: "claims.sub"}}, true},
		{ns{Presence: Presence{Key: "params.id", Meta: []string{"claims.name"}}}, true},
		{ns{Push: PushRelayOthers, History: History{Size: 1}, Replay: 1, PushOnlyClients: true}, false},
	} {
		c.rules.Join = cmp.Or(c.rules.Join, JoinOpen)
		c.rules.Push = cmp.Or(c.rules.Push, PushRelay)
		if got := restricts(&c.rules); got != c.want {
			t.Errorf("%+v: got %t, want %t", c.rules, got, c.want)
		}
	}
}
