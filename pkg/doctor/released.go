package doctor

// Names of some checks.
//
// Deprecated: This list is incomplete. Compare a [Check] with its name, which never changes.
const (
	ViewDisagreement    Check = "view-disagreement"
	UnreachableOwner    Check = "unreachable-owner"
	UnreachablePresence Check = "unreachable-presence"
	EdgeNotReady        Check = "edge-not-ready"
	EdgeFull            Check = "edge-full"
	IgnoredHints        Check = "ignored-hints"
	PlannerWarning      Check = "planner-warning"
	NoPlanner           Check = "no-planner"
	PausedRebalancing   Check = "paused-rebalancing"
	ClockSkew           Check = "clock-skew"
	MixedVersions       Check = "mixed-versions"
	MixedOptions        Check = "mixed-options"
	MixedRules          Check = "mixed-rules"
	GossipWithoutKey    Check = "gossip-without-key"
	SingleRouter        Check = "single-router"
	SingleEdge          Check = "single-edge"
	NoEdge              Check = "no-edge"
	EdgeSlow            Check = "edge-slow"
	RouterQueue         Check = "router-queue"
	ClientsRejected     Check = "clients-rejected"
)
