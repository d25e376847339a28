package turns

import (
	"cmp"
	"encoding/json"
	"strings"
)

// Caller says whose turn a call uses.
type Caller struct {
	Tenant string // all callers without one are one tenant
	User   string
}

// Source has the fields of a call that name its caller.
type Source interface {
	GetConnectionId() string
	GetClaims() string
}

// maxTenant is the length at which the name of a tenant is cut, in bytes.
const maxTenant = 128

// CallerOf returns the caller of a call. The tenant is the claim with the name tenantClaim, or else
// the assign. A socket without a user counts as a user, so that anonymous clients do not share one turn.
func CallerOf(s Source, tenantClaim string) Caller {
	var user, assigns string
	if channel, ok := s.(interface {
		GetUser() string
		GetAssigns() string
	}); ok {
		user, assigns = channel.GetUser(), channel.GetAssigns()
	}

	who := Caller{User: cmp.Or(user, s.GetConnectionId())}
	if tenantClaim == "" {
		return who
	}

	tenant := lookUpIn("claims.", s.GetClaims(), tenantClaim)
	if tenant == "" {
		tenant = lookUpIn("assigns.", assigns, tenantClaim)
	}
	who.Tenant = strings.Clone(strings.ToValidUTF8(tenant[:min(len(tenant), maxTenant)], ""))
	return who
}

// lookUpIn also accepts a name that begins with its source, as the keys of presence lists do.
func lookUpIn(source, object, name string) string {
	value := lookUp([]byte(object), name)
	if inner, prefixed := strings.CutPrefix(name, source); prefixed && value == "" {
		return lookUp([]byte(object), inner)
	}
	return value
}

// lookUp returns a string or number in a JSON object, or "". A dot leads into an inner object,
// unless a member has the whole name, as claims that are URLs do.
func lookUp(object []byte, name string) string {
	var members map[string]json.RawMessage
	if len(object) == 0 || json.Unmarshal(object, &members) != nil {
		return ""
	}

	value, found := members[name]
	if outer, inner, nested := strings.Cut(name, "."); nested && !found {
		return lookUp(members[outer], inner)
	}

	var text string
	if json.Unmarshal(value, &text) == nil {
		return text
	}

	var number json.Number
	if json.Unmarshal(value, &number) == nil {
		return number.String()
	}
	return ""
}
