// Package memberpb converts between [cluster.Member] and its protobuf messages.
package memberpb

import (
	"github.com/skein-mesh/skein/pkg/cluster"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// Encode returns the messages of members, in the same order.
func Encode(members []cluster.Member) []*meshv1.Member {
	encoded := make([]*meshv1.Member, len(members))
	for i, m := range members {
		encoded[i] = &meshv1.Member{
			Id: m.ID, Incarnation: m.Incarnation, Role: roles[m.Role], State: states[m.State], Address: m.Address, Version: m.Version,
		}
	}
	return encoded
}

// Public returns the messages for operators, in the same order. Roles and states have the
// same numbers in both APIs.
func Public(members []*meshv1.Member) []*adminv1.Member {
	public := make([]*adminv1.Member, len(members))
	for i, m := range members {
		public[i] = &adminv1.Member{
			Id: m.GetId(), Incarnation: m.GetIncarnation(), Role: adminv1.Role(m.GetRole()), State: adminv1.State(m.GetState()),
			Address: m.GetAddress(), Version: m.GetVersion(),
		}
	}
	return public
}

// Decode returns the members of messages, in the same order. It omits members whose role
// or state this version does not know.
func Decode(encoded []*meshv1.Member) []cluster.Member {
	members := make([]cluster.Member, 0, len(encoded))
	for _, m := range encoded {
		role, state := nameOf(roles, m.GetRole()), nameOf(states, m.GetState())
		if role == "" || state == "" {
			continue
		}
		members = append(members, cluster.Member{
			ID: m.GetId(), Incarnation: m.GetIncarnation(), Role: role, State: state, Address: m.GetAddress(), Version: m.GetVersion(),
		})
	}
	return members
}

//nolint:gochecknoglobals // constant tables
var (
	roles = map[cluster.Role]meshv1.Role{
		cluster.RoleRouter:   meshv1.Role_ROLE_ROUTER,
		cluster.RolePresence: meshv1.Role_ROLE_PRESENCE,
	}
	states = map[cluster.State]meshv1.State{
		cluster.StateJoining: meshv1.State_STATE_JOINING,
		cluster.StateReady:   meshv1.State_STATE_READY,
		cluster.StateLeaving: meshv1.State_STATE_LEAVING,
	}
)

// nameOf reads a table backwards. It returns "" for an unknown value.
func nameOf[N ~string, V comparable](table map[N]V, value V) N {
	for name, v := range table {
		if v == value {
			return name
		}
	}
	return ""
}
