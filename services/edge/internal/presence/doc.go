// Package presence tracks the users who are online in the topics of one edge, and sends
// presence_state and presence_diff to the clients.
//
// # Replicas
//
// The edge keeps a replica of the presence list of each topic that has a channel on this
// edge. The edge reports the presences of its own channels to the presence instance that
// owns the topic. In return, this instance sends the presences of the other edges.
// Clients of the same edge see each other even when no presence instance is reachable.
//
// # Events
//
// A new channel receives a presence_state when the owner has sent its list, or after
// [Config.StateWait], unless the request is still on its way. Changes are broadcast as presence_diff: the first change
// immediately, later changes together after [Config.Interval]. A user who joins and
// leaves within this interval is omitted, unless a client already received the user in a
// presence_state.
//
// A topic above its presence limit has no list. Its clients receive an empty
// presence_state, and then presence_count, at most once per [CountInterval]. All clients
// receive the complete presence_state again when the list falls to 90 % of the limit, or
// has stayed within the limit for 10 s.
//
// # Owner changes
//
// When the set of presence instances changes, the edge registers its presences with the
// new owners and releases them at the previous owners. It keeps each replica until the
// new owner sends its list, and broadcasts only the difference. Clients therefore do not
// notice when a presence instance restarts.
//
// # Events for backends
//
// With an events handler, the same streams carry which users and topics have a client on this
// edge, with or without a presence list; see occupancies.go.
//
// # Locks
//
// The type core makes all decisions. It does no I/O and receives the time as an argument.
// One mutex protects it. [Tracker.Run] sends events after it has released the mutex,
// because sending takes locks of package hub. A loop over all topics or keys releases the mutex
// after each step; see announce.go.
package presence
