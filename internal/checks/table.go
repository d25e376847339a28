//nolint:gochecknoglobals // a constant table
package checks

import (
	"strings"
	"time"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// Faults of processes and the network between them.
var (
	VanishedRouter      = fault("vanished-router", trouble, 0, "skeinprocessdown")
	VanishedEdge        = fault("vanished-edge", trouble, 0, "skeinprocessdown")
	VanishedPresence    = fault("vanished-presence", trouble, 0, "skeinprocessdown")
	DuplicateID         = fault("duplicate-id", trouble, 0, "troubleshooting.md#two-processes-have-the-same-id")
	NoRouter            = fault("no-router", trouble, 5*time.Second, "skeintoofewprocesses")
	NoEdge              = fault("no-edge", trouble, 5*time.Second, "skeintoofewprocesses")
	SingleEdge          = fault("single-edge", notice, 5*time.Second, "skeintoofewprocesses")
	SingleRouter        = fault("single-router", notice, 5*time.Second, "skeintoofewprocesses")
	UnreachableOwner    = fault("unreachable-owner", trouble, 5*time.Second, "skeinrouterunreachable")
	UnreachablePresence = fault("unreachable-presence", trouble, 5*time.Second, "skeinprocessdown")
	ViewDisagreement    = fault("view-disagreement", trouble, 10*time.Second, "skeinviewsdisagree")
	FleetSplit          = fault("fleet-split", trouble, 0, "reference/delivery-exceptions.md#a-router-is-outside-its-fleet")
	RouterCutOff        = fault("router-cut-off", trouble, 0, "reference/delivery-exceptions.md#isolated-routers")
	RouterUnknown       = fault("router-unknown", trouble, 0, "deploy.md#advertised-addresses")
	RouterAbsent        = fault("router-absent", notice, 0, "troubleshooting.md#clients-refetch-after-a-machine-was-lost")
	OtherCluster        = fault("other-cluster", notice, 0, "security.md#keep-staging-and-production-apart")
	GossipWithoutUDP    = fault("gossip-without-udp", notice, 5*time.Second, "security.md#ports-and-the-firewall")
	GossipWithoutKey    = fault("gossip-without-key", notice, 5*time.Second, "security.md#gossip-keys")
	ClockSkew           = fault("clock-skew", notice, 5*time.Second, "runbook.md#skeindeliveryslow")
	MixedVersions       = fault("mixed-versions", notice, 10*time.Minute, "upgrading.md#rolling-upgrade")
	LoopStuck           = fault("loop-stuck", trouble, 0, "observability.md#health-checks")
	LogIncomplete       = fault("log-incomplete", notice, 0, "observability.md#logs")
	SpansLost           = fault("spans-lost", notice, 10*time.Second, "skeinspanslost")
)

// Faults of clients and load.
var (
	StepFails         = fault("step-fails", trouble, 0, failingStep)
	EdgeNotReady      = fault("edge-not-ready", notice, 10*time.Second, "skeinedgenotready")
	EdgeFull          = fault("edge-full", trouble, 2*time.Second, "skeinedgefull")
	EdgeSlow          = fault("edge-slow", trouble, 2*time.Second, "skeindeliveryslow")
	RouterQueue       = fault("router-queue", notice, 5*time.Second, "skeinqueuesgrow")
	NoPlanner         = fault("no-planner", notice, 10*time.Second, "skeinnobodyplans")
	IgnoredHints      = fault("ignored-hints", notice, 5*time.Second, "skeinedgenotpolled")
	PlannerWarning    = fault("planner-warning", notice, 5*time.Second, "rebalancing.md")
	PausedRebalancing = fault("paused-rebalancing", notice, 0, "rebalancing.md")
)

// Faults of the configuration. The dashboard calls edges every 10 s, so a difference must last longer.
var (
	Configuration         = fault("configuration", notice, 0, "configuration.md")
	ConfigurationRejected = fault("configuration-rejected", trouble, 0, "skeinconfiginvalid")
	ReloadNeeded          = fault("reload-needed", notice, 0, "reload.md#reload-one-process")
	RestartNeeded         = fault("restart-needed", notice, 0, "skeinrestartneeded")
	MixedOptions          = fault("mixed-options", notice, 5*time.Second,
		"reload.md#while-processes-have-different-settings")
	MixedRules          = fault("mixed-rules", notice, 15*time.Second, "skeinrulesdiffer")
	IgnoredVariable     = fault("ignored-variable", notice, 15*time.Second, ignoredSettings)
	CertificateExpires  = fault("certificate-expires", notice, 0, "skeincertificateexpires")
	CertificateRejected = fault("certificate-rejected", notice, 0, "rotate-secrets.md#certificates")
	CertificateUnfit    = fault("certificate-unfit", trouble, 0, "rotate-secrets.md#certificates")
	TokenKeyFile        = fault("token-key-file", notice, 0, "rotate-secrets.md#token-keys-jwt-secrets")
)

// Faults of the backend.
var (
	HandlerDown    = fault("handler-down", trouble, 0, "skeinhandlerfails")
	HandlerCrashes = fault("handler-crashes", notice, 0, "skeinhandlerfails")
	EventsDelayed  = fault("events-delayed", notice, 0, "events.md#delivery")
	OutboxFailing  = fault("outbox-failing", trouble, 0, "skeinoutboxstalls")
	OutboxWaiting  = fault("outbox-waiting", trouble, 0, "outbox.md#two-fleets-on-one-database")
	OutboxPublic   = fault("outbox-public", trouble, 0, "outbox.md#set-it-up")
	TriggerAltered = fault("trigger-altered", trouble, 0, alteredFunction)
)

// Faults of Redis and sites.
var (
	HistoryStoreDown   = fault("history-store-down", trouble, 0, "skeinhistorystoredown")
	HistoryStoreShared = fault("history-store-shared", trouble, 0, "redis.md#several-fleets-on-one-server")
	HistoryStoreEvicts = fault("history-store-evicts", notice, 0, "redis.md#memory-and-load")
	HistoryWaitLow     = fault("history-wait-low", notice, 0, "redis.md#replicas")
	SearchRefused      = fault("history-search-refused", trouble, 0, "reload.md#histories")
	RouterStandby      = fault("router-standby", notice, 0, "reference/delivery-exceptions.md#some-routers-cannot-reach-redis")
	SiteCutOff         = fault("site-cut-off", trouble, 0, "skeinsitecutoff")
	SiteNameReused     = fault("site-name-reused", trouble, 5*time.Second, "sites.md")
	SiteUnknownFormat  = fault("site-unknown-format", trouble, 0, "upgrading.md#stored-formats")
	SiteOtherDatabase  = fault("site-other-database", notice, 0, "redis.md#several-fleets-on-one-server")
)

// Notes are findings that a correct setup can cause. The comment of each one explains why it is not a fault. Doctor
// prints the first headline that applies.
var (
	// The only evidence of the other copy comes from a client.
	SecondServer = note("second-server", notice, 0, "one-server.md#run-exactly-one-copy").
			headline("Nothing has failed here, but another copy of skein serve seems to share the clients")

	// Only a process of 0.15.0 reports it. The operator may have chosen this text.
	DoubtfulSecret = note("doubtful-secret", notice, 0, "rotate-secrets.md#if-a-secret-is-rejected").
			headline("Nothing has failed, but others may be able to guess a secret")

	// The demo of Compose has such keys on purpose, and scripts wait until doctor succeeds there.
	ExampleKey = note("example-key", notice, 0, "rotate-secrets.md#replace-the-example-keys").
			headline("Nothing has failed, but public example keys are in use, so this is not safe for production")

	// A process may be meant to allow more than the others.
	WeakerRules = note("weaker-rules", notice, 15*time.Second, "skeinrulesdiffer").
			headline("Nothing has failed, but some processes allow what others forbid")

	// Such a response is valid, and may be meant as it is.
	DoubtfulResponse = note("doubtful-response", notice, 0, "handlers.md#responses").
				headline("Nothing has failed, but a handler's response probably has another effect than intended")

	// The fleet has recovered, and the cause lies outside of it.
	ProcessPaused = note("process-paused", notice, 0, "troubleshooting.md#slow-machines-and-pauses").
			headline("Nothing is failing now, but a process was paused for long enough to affect clients")

	// The fleet is complete again, or has become smaller for good.
	RefetchRounds = note("refetch-rounds", notice, 0, "troubleshooting.md#clients-refetch-after-a-machine-was-lost").
			headline("Nothing is failing now, but a lost router still causes rounds of refetches")

	// The calls succeed in the end.
	HandlerSlow = note("handler-slow", notice, 0, "reference/handler-calls.md#timeouts-and-retries")

	// The app may not have stored these messages, and their senders have received timeout.
	HandlerResultsDropped = note("handler-results-dropped", notice, 0,
		"reference/handler-calls.md#lost-results").
		headline("Nothing fails now, but subscribers may have missed the broadcasts of slow pushes")

	// An application may limit its users on purpose.
	HandlerShedsLoad = note("handler-sheds-load", notice, 0,
		"reference/handler-calls.md#what-the-client-sees")

	// The handler works, and a deployment of the app can cause this.
	HandlerDropsCalls = note("handler-drops-calls", notice, 0,
		"reference/handler-calls.md#what-the-client-sees").
		headline("Nothing fails now, but a handler has closed connections without answering their pushes")

	// Managed services forbid this check, and their users cannot change that.
	HistoryWaitUnchecked = note("history-wait-unchecked", notice, 0, "redis.md#managed-services")

	// Any visitor can cause these, with a wrong request or a burst.
	StepRefuses     = note("step-refuses", notice, 0, failingStep)
	ClientsRejected = note("clients-rejected", trouble, 0,
		"troubleshooting.md#clients-cannot-connect").
		headline("The processes are healthy, but edges have rejected many clients in the last minute")
	HandlerRejectsAll = note("handler-rejects-all", notice, 0,
		"reference/handler-calls.md#when-every-client-is-rejected")
	HandlerQueues    = note("handler-queues", notice, 0, "skeinhandlersaturated")
	HandlerWaits     = note("handler-waits", notice, 0, "skeinhandlersaturated").newSinceLastRelease()
	HandlerSaturated = note("handler-saturated", notice, 0, "skeinhandlersaturated")
	LimitReached     = note("limit-reached", notice, 0, "limits.md")

	// Real changes of some users' rights look the same.
	ClaimChanges = note("claim-changes", notice, 0, "tokens.md#claims-that-change-with-every-token")

	// A tab that stays open after a logout does the same.
	TokenNotRenewed = note("token-not-renewed", notice, 0, "tokens.md#token-expiry-and-refresh").newSinceLastRelease()

	// Only some users may have the claim, and none of them has come yet.
	ClaimMissing = note("claim-missing", notice, 0, "troubleshooting.md#a-claim-is-missing")

	// Both processes work, because edges are not members of the gossip.
	AmbiguousID = note("ambiguous-id", notice, 0, "troubleshooting.md#two-processes-have-the-same-id")

	// A burst can fill the queue of spans, and Prometheus may have the metrics.
	TelemetryIncomplete = note("telemetry-incomplete", notice, 10*time.Second, "traces.md#lost-spans")

	// An edge may be a spare, or serve only clients that connect to it directly.
	UnlistedEdge = note("unlisted-edge", notice, 15*time.Second, "rebalancing.md#adding-an-edge")

	// These clients may be testers.
	WaitingGroupUsed = note("waiting-group-used", notice, 15*time.Second, chosenGroup)

	// The two groups may be permanent halves of the fleet.
	NoGroupChosen = note("no-group-chosen", notice, 15*time.Second, chosenGroup)

	// These clients return when their tabs are shown.
	MovedClientsAway = note("moved-clients-away", notice, 0, "rebalancing.md#hidden-tabs")

	// A topic can contain a star.
	DoubtfulPattern = note("doubtful-pattern", notice, 0,
		"troubleshooting.md#a-subscriber-gets-no-messages")

	// The file may also serve another fleet, or skein serve.
	IgnoredKey = note("ignored-key", notice, 15*time.Second, ignoredSettings)

	// The environment may also serve skein serve, or a reader that has yet to start.
	OutboxUnread = note("outbox-unread", notice, 15*time.Second, ignoredSettings)

	// An application may use the outbox without the trigger function.
	UnusedTriggerAltered = note("unused-trigger-altered", notice, 0, alteredFunction)

	// An application may not notice that these options differ.
	UnevenOptions = note("uneven-options", notice, 15*time.Second,
		"reload.md#while-processes-have-different-settings")
)

const (
	notice  = fleetv1.Level_LEVEL_NOTICE  // an operator should look at it, but not immediately
	trouble = fleetv1.Level_LEVEL_TROUBLE // clients are affected, or will be soon

	otherProblems   = "problems-without-an-alert"
	failingStep     = "troubleshooting.md#find-the-step-that-fails"
	ignoredSettings = "troubleshooting.md#a-setting-has-no-effect"
	alteredFunction = "reference/triggers.md#an-altered-function"
	chosenGroup     = "blue-green.md#which-group-serves"
)

// table is complete when the package is initialized.
var table []*Class

// fault adds a check for which doctor exits with 1.
func fault(name string, level fleetv1.Level, delay time.Duration, page string) Row {
	return add(Class{Name: name, Level: level, Delay: delay, Runbook: page})
}

// note adds a check that a correct setup can cause, so doctor exits with 0.
func note(name string, level fleetv1.Level, delay time.Duration, page string) Row {
	return add(Class{Name: name, Level: level, Delay: delay, Runbook: page, Note: true})
}

// newSinceLastRelease marks a note that the last release does not know. Its doctor would exit with 1 for the name, so
// the note travels under that of another one. Delete each call when the next release begins.
func (r Row) newSinceLastRelease() Row {
	r.class.SentAs = "uneven-options" // which has no headline
	return r
}

func (r Row) headline(text string) Row {
	r.class.Headline = text
	return r
}

// add appends a check to the table. c.Runbook is either the anchor of a section in the runbook, or a page of the
// manual. For a page, the check gets the runbook's general section, which links to that page.
func add(c Class) Row {
	if strings.Contains(c.Runbook, ".md") {
		c.Runbook, c.Guide = otherProblems, c.Runbook
	}
	table = append(table, &c)
	return Row{&c}
}
