package steps

// Limit is a limit at which Skein changes its behaviour, or returns an error that does not name its cause.
type Limit int

// The limits.
const (
	SendQueue Limit = iota
	PushRate
	PushBacklog
	IdleSocket
	LatestValues
	ShortHistory
	ReplayMemory
	StalledReplay
	EdgeCalls
	PresenceList
	UplinkQueue
	EdgeQueue
	PeerQueue
	SubscriberQueue
	OwnerBuffer
	Congestion
	SiteQueue
	Presences
	Events
	UserLength
	allLimits
)

// limits describes each limit to operators. The name is that of its option, if it has one.
var limits = [allLimits]struct { //nolint:gochecknoglobals // a constant table
	name, effect, fix string
	routine           bool // no client loses anything, or it has probably gone
}{
	SendQueue: {
		name:   "outbox_bytes",
		effect: "A client that reads too slowly is disconnected.",
		fix:    "Send less, raise outbox_bytes, or give the topics a history. If the edge is short of memory, add some.",
	},
	PushRate: {
		name:   "pushes_per_second",
		effect: "The messages of a client are delayed.",
		fix:    "Let the client send less, or raise pushes_per_second.",
	},
	PushBacklog: {
		name:   "max_pending_pushes",
		effect: "A client with too many or too large unanswered pushes is not read for a while.",
		fix:    "Let the client wait for replies, make the handler faster, or raise max_pending_pushes.",
	},
	IdleSocket: {
		name: "idle_timeout", routine: true,
		effect: "A socket without heartbeats is closed.",
		fix:    "If the clients are still there, raise idle_timeout above their heartbeat interval.",
	},
	LatestValues: {
		name:   "latest_events",
		effect: "A slow client misses some latest values, because they do not fit into outbox_bytes.",
		fix:    "Send fewer or smaller values, or raise outbox_bytes.",
	},
	ShortHistory: {
		name:   "history",
		effect: "A client must refetch its state, because the messages that it missed are gone.",
		fix:    "Raise history.size, history.ttl or history.bytes in the namespace.",
	},
	ReplayMemory: {
		name: "replay_bytes", routine: true,
		effect: "Missed messages are read from the history again, which slows their replay down.",
		fix:    "Raise replay_bytes.",
	},
	StalledReplay: {
		name:   "replay timeout",
		effect: "A channel ends, because its client has read none of its missed messages for 30 s.",
		fix:    "Check the network of the client. No option changes this time.",
	},
	EdgeCalls: {
		name: "handler_wait_bytes", routine: true,
		effect: "Calls wait in the edge, and fail if its queue is full, or if they wait for most of their timeout.",
		fix:    "If the handler has spare capacity, raise handler_wait_bytes of the edges and the routers.",
	},
	PresenceList: {
		name: "presence.max_listed",
		effect: "Clients show an empty presence list, and receive its size in the event presence_count, until it " +
			"fits again.",
		fix: "Raise presence.max_listed in the namespace, use less metadata, or let the page show the count.",
	},
	UplinkQueue: {
		name:   "uplink_bytes",
		effect: "Pushes fail with overloaded, because the routers or other edges take them too slowly.",
		fix:    "Send less, or add routers or edges. For short bursts, raise uplink_bytes.",
	},
	EdgeQueue: {
		name:   "edge_bytes",
		effect: "The router drops messages for a slow edge. Its clients read them from the history, or must join again.",
		fix:    "Check the CPU and the network of the edges. For short bursts, raise edge_bytes.",
	},
	PeerQueue: {
		name:   "peer_bytes",
		effect: "Another router is too slow, so publishes are rejected, or subscriptions of its backends miss messages.",
		fix:    "Check the CPU and the network of the routers. For short bursts, raise peer_bytes.",
	},
	SubscriberQueue: {
		name:   "subscriber_bytes",
		effect: "The subscription of a backend that reads too slowly is closed.",
		fix:    "Let the backend read faster, or subscribe to less. For short bursts, raise subscriber_bytes.",
	},
	OwnerBuffer: {
		name:   "buffer_bytes",
		effect: "Publishes are rejected, because too many wait for the owner of their topic or for the history store.",
		fix:    "Check the routers and the history store. For short bursts, raise buffer_bytes.",
	},
	Congestion: {
		name:   "delivery capacity",
		effect: "Publishes to the busiest topics are rejected, because edges or the bridge take them too slowly.",
		fix:    "Send less, or add edges. Check their CPU and their network, and the Redis of the option bridge.",
	},
	SiteQueue: {
		name:   "queue of the bridge",
		effect: "Other sites miss messages, and their clients must refetch their state.",
		fix:    "Check the Redis of the option bridge and the network to it, or send less.",
	},
	Presences: {
		name:   "presences of a topic or an edge",
		effect: "Further users are missing in presence lists and counts.",
		fix:    "Split the topic, or add edges. No option changes this limit of a million.",
	},
	Events: {
		name:   "events of a presence instance",
		effect: "The backend gets no events about some users and topics.",
		fix:    "Let the backend in events_handler respond faster, narrow events_topics, or add presence instances.",
	},
	UserLength: {
		name:   "length of a user id",
		effect: "The backend gets no user.online and no user.offline for this user.",
		fix:    "Use ids of at most 1,024 bytes, and check token_user_claim. No option changes this limit.",
	},
}
