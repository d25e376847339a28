package protocol

// ResultCode says what has become of a message or a channel of a client. The set is closed. As an
// effect, it is counted.
type ResultCode int

// The result codes.
const (
	JoinedOK         ResultCode = iota // join with reply ok
	JoinFailed                         // join: the mesh did not confirm the topic
	JoinRefused                        // join: rejected by the handler, or ended by a backend during the join
	JoinUnauthorized                   // join: not allowed by the token
	JoinUnmatched                      // join: the topic is in no namespace
	pushed                             // push relayed, or sent to a handler
	pushDenied                         // push: not allowed by the namespace or the token
	PushFailed                         // push: not accepted by the mesh, or without a response from the handler
	unreplied                          // push whose channel ended before the reply
	broadcastFailed                    // broadcast of a handler that the mesh did not accept
	unmatchedTopic                     // message for a topic that is not joined
	TooManyChannels                    // join above the limit
	staleRef                           // dropped without a reply: it is for an earlier channel, or one that is leaving
	crashed                            // push that is invalid, or whose handler failed: the channel was closed
	channelLost                        // phx_error because the mesh lost its topic, or broadcasts of it
	stopped                            // channel ended by its handler
	Kicked                             // channel or socket ended by a backend, or socket whose token has ended
	refreshed                          // token replaced by a newer one
	notRefreshed                       // token that did not replace the earlier one
	expired                            // channel ended because its token did, or because the new one does not allow it
	Unfit                              // binary broadcast that the client's serializer cannot encode
	rateLimited                        // pause of a client that sends more than the limit
	malformed                          // invalid message: the socket was closed
	dropped                            // message of a closed socket that was not handled within the limits
	LatestReplaced                     // value of a latest event that a newer one replaced for one client
	LatestDropped                      // value of a latest event for which one client had no room
	ResultCodes
)

// String returns the value of the metric attribute "reason".
func (c ResultCode) String() string {
	return [ResultCodes]string{
		JoinedOK:         "joined",
		JoinFailed:       "join_failed",
		JoinRefused:      "join_refused",
		JoinUnauthorized: "join_unauthorized",
		JoinUnmatched:    "join_unmatched",
		pushed:           "pushed",
		pushDenied:       "push_denied",
		PushFailed:       "push_failed",
		unreplied:        "unreplied",
		broadcastFailed:  "broadcast_failed",
		unmatchedTopic:   "unmatched_topic",
		TooManyChannels:  "too_many_channels",
		staleRef:         "stale_join_ref",
		crashed:          "channel_crash",
		channelLost:      "channel_failed",
		stopped:          "channel_stopped",
		Kicked:           "disconnected",
		refreshed:        "token_refreshed",
		notRefreshed:     "token_not_refreshed",
		expired:          "token_expired",
		Unfit:            "binary_unfit",
		rateLimited:      "rate_limited",
		malformed:        "malformed",
		dropped:          "dropped",
		LatestReplaced:   "latest_replaced",
		LatestDropped:    "latest_dropped",
	}[c]
}
