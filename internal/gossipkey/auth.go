package gossipkey

import "fmt"

// Auth is the option fleet-auth. It is empty if the configuration does not state it.
type Auth string

// A running fleet takes these values in this order, with one rolling restart for each, so that every process accepts
// what the others send. A fleet whose gossip has a key already begins with Optional.
const (
	None     Auth = "none"     // accepts strangers, and gossips without the key, which other members may still lack
	Optional Auth = "optional" // accepts strangers, but gossips with the key
	Required Auth = "required" // rejects strangers
)

// AcceptsStrangers reports whether the configuration says that processes without the key belong to the fleet.
func (a Auth) AcceptsStrangers() bool { return a == None || a == Optional }

// Validate returns an error for an unknown value.
func (a Auth) Validate() error {
	switch a {
	case "", None, Optional, Required:
		return nil
	}
	return fmt.Errorf("fleet-auth: %q is unknown; use required, optional or none", a)
}
