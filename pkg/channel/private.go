package channel

// PrivateSuffix separates the two channels that Supabase clients join under one name: the
// topic of the private channel is the name with this suffix. It is a suffix, so that the
// prefixes of namespaces, API keys and subscriptions match both topics.
const PrivateSuffix = "@private"
