package process

// Skein starts only if everything that is open is written down. These flags do that for tests that are not about
// access. Never add them to a configuration from the manual, an example or deploy/, which must start as it is shipped.
const (
	// OpenTopics lets every client join every topic, and relays its pushes. The topics presence:* have a presence list.
	OpenTopics = `--namespaces=[{topics: "presence:*", join: open, push: relay, ` +
		`presence: {key: params.user_id, meta: ["meta.*", online_at]}}, {topics: "*", join: open, push: relay}]`

	// OpenAPI lets backends call skein serve, or the HTTP API of a router, without a key.
	OpenAPI = "--api-keys=[]"
)

// A fleet without TLS needs these flags if it has API keys or insecure.
const (
	// GossipKey is for routers, presence instances and edges.
	GossipKey = "--gossip-keys=wB0kq1uVd3y7mXo8Zr5TgJ2cLh9NfE4sPaY6iKvQxUM="

	// RequireKey is for routers and presence instances.
	RequireKey = "--fleet-auth=required"
)
