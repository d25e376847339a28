package grpccall

// Divisible is a request whose messages succeed or fail one by one. If its API key is limited to some topics, the
// request loses the messages of other topics instead of failing as a whole. No request from the network has this type.
type Divisible interface {
	// KeepTopics removes the messages whose topic is not allowed, and returns their number.
	KeepTopics(allowed func(topic string) bool) (forbidden int)
}
