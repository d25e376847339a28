package apikey

import (
	"github.com/skein-mesh/skein/pkg/refusal"
)

// NewGate returns a gate with fixed keys.
//
// Deprecated: Use [Current.Gate], which follows reloads.
func NewGate(rules Rules, keys *Keys, tls bool, refusals *refusal.Log) *Gate {
	current := &Current{}
	current.Replace(keys)
	return current.Gate(rules, tls, refusals)
}
