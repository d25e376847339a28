// Package store stores the online users in the topics of one presence instance, and
// decides which edge receives which update. It does no I/O, and the caller passes the
// time. [Port] and [Sink] only add messages to bounded queues. A Store is not safe for
// concurrent use.
//
// # Presences
//
// A presence is one channel that is visible in a topic. Only the edge of the channel adds
// and removes it. All other edges with channels in the topic watch the topic, and receive
// the changes. An edge does not receive its own presences.
//
// A presence whose key only its client vouches for is unverified. It is listed and counted
// in its topic like any other, but [Store.Online] ignores it.
//
// A share is the part of one edge in one topic: its presences and its watch. The state of a
// topic is its complete list, as opposed to a change.
//
// # Reports and rounds
//
// On each new stream, an edge sends a report of all its presences and watches. The streams of
// an edge are numbered, and these numbers are called rounds. Each presence and each share has
// the round in which it was last reported, so whatever has an earlier round after the report
// has ended meanwhile.
//
// # Disconnected and draining edges
//
// When the stream of an edge breaks, its presences are kept for [ReturnTime], because the
// edge usually reconnects immediately. When an edge drains, its presences are held for
// [MoveTime], unless their key is still online elsewhere. A new presence with the same
// key replaces a held one in a single update, so that clients do not see the user leave.
//
// # Owner changes
//
// When the set of instances changes, each edge reports its presences to the new owners of
// its topics, and releases them at the previous owners. A release causes no updates.
//
// A topic is synced when all edges have reported everything under the same view, or after
// [SyncTimeout]. In a takeover, which follows a start, a new view or the return of several
// edges, that time counts from the last part of a report. Until then, the topic has no updates.
// Then each edge receives the complete state, and compares it with its replica. If an edge
// releases a topic, the topic must be synced again, because some presences may be missing.
//
// # Steps
//
// Work for all topics, or for all presences of an edge or a site, is done in steps. Each call
// of [Store.Awake] begins one, and [Store.Tick] continues what an earlier one has left.
//
// # Suspended processes
//
// After an instance was suspended, its data may be outdated. [Store.Awake] detects this
// by the clock, and removes all data.
package store
