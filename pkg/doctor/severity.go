package doctor

import (
	"time"

	"github.com/skein-mesh/skein/internal/keyfile"
	"github.com/skein-mesh/skein/internal/steps"
	"github.com/skein-mesh/skein/internal/topicrules"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// Severity describes a check for operators who watch a fleet all the time.
type Severity struct {
	Level   fleetv1.Level
	Lasting time.Duration // many problems exist for a moment after a change, and count only after this time
	Runbook string        // anchor of a section in docs/runbook.md
}

// otherProblems is the section for problems without an alert.
const otherProblems = "problems-without-an-alert"

// severities contains every check of this package and of the processes.
var severities = map[Check]Severity{ //nolint:gochecknoglobals // a constant table
	"vanished-router":    {fleetv1.Level_LEVEL_TROUBLE, 0, "skeinprocessdown"},
	"vanished-edge":      {fleetv1.Level_LEVEL_TROUBLE, 0, "skeinprocessdown"},
	"vanished-presence":  {fleetv1.Level_LEVEL_TROUBLE, 0, "skeinprocessdown"},
	"handler-down":       {fleetv1.Level_LEVEL_TROUBLE, 0, "skeinhandlerfails"},
	"history-store-down": {fleetv1.Level_LEVEL_TROUBLE, 0, "skeinhistorystoredown"},
	"loop-stuck":         {fleetv1.Level_LEVEL_TROUBLE, 0, otherProblems},
	"router-cut-off":     {fleetv1.Level_LEVEL_TROUBLE, 0, otherProblems},
	"fleet-split":        {fleetv1.Level_LEVEL_TROUBLE, 0, otherProblems},
	"router-unknown":     {fleetv1.Level_LEVEL_TROUBLE, 0, otherProblems},
	"router-absent":      {fleetv1.Level_LEVEL_NOTICE, 0, otherProblems},
	"router-standby":     {fleetv1.Level_LEVEL_NOTICE, 0, otherProblems},
	"site-cut-off":       {fleetv1.Level_LEVEL_TROUBLE, 0, "skeinsitecutoff"},
	steps.Check:          {fleetv1.Level_LEVEL_TROUBLE, 0, "following-a-message"},
	NoEdge:               {fleetv1.Level_LEVEL_TROUBLE, usualDelay, "skeintoofewprocesses"},
	EdgeSlow:             {fleetv1.Level_LEVEL_TROUBLE, 2 * time.Second, "skeindeliveryslow"},
	EdgeFull:             {fleetv1.Level_LEVEL_TROUBLE, 2 * time.Second, "skeinedgefull"},
	ClientsRejected:      {fleetv1.Level_LEVEL_TROUBLE, 0, otherProblems},
	UnreachableOwner:     {fleetv1.Level_LEVEL_TROUBLE, usualDelay, "skeinrouterunreachable"},
	UnreachablePresence:  {fleetv1.Level_LEVEL_TROUBLE, usualDelay, "skeinprocessdown"},
	ViewDisagreement:     {fleetv1.Level_LEVEL_TROUBLE, 2 * usualDelay, "skeinviewsdisagree"},

	topicrules.WithoutRules: {fleetv1.Level_LEVEL_TROUBLE, 0, "skeinedgenotready"},
	topicrules.OpenEdge:     {fleetv1.Level_LEVEL_TROUBLE, 0, "skeinrulesdiffer"},
	topicrules.Uneven:       {fleetv1.Level_LEVEL_NOTICE, 3 * usualDelay, otherProblems},
	steps.LimitReached:      {fleetv1.Level_LEVEL_NOTICE, 0, otherProblems},
	topicrules.Weaker:       {fleetv1.Level_LEVEL_NOTICE, 3 * usualDelay, "skeinrulesdiffer"},

	"configuration-rejected": {fleetv1.Level_LEVEL_TROUBLE, 0, "skeinconfiginvalid"},

	"certificate-rejected": {fleetv1.Level_LEVEL_NOTICE, 0, otherProblems},
	"certificate-unfit":    {fleetv1.Level_LEVEL_TROUBLE, 0, otherProblems},
	"token-key-file":       {fleetv1.Level_LEVEL_NOTICE, 0, otherProblems},

	"outbox-public":  {fleetv1.Level_LEVEL_TROUBLE, 0, otherProblems},
	"outbox-waiting": {fleetv1.Level_LEVEL_TROUBLE, 0, otherProblems},

	"history-store-shared":   {fleetv1.Level_LEVEL_TROUBLE, 0, otherProblems},
	"history-store-evicts":   {fleetv1.Level_LEVEL_NOTICE, 0, otherProblems},
	"history-wait-low":       {fleetv1.Level_LEVEL_NOTICE, 0, otherProblems},
	"history-wait-unchecked": {fleetv1.Level_LEVEL_NOTICE, 0, otherProblems},

	"site-name-reused":    {fleetv1.Level_LEVEL_TROUBLE, usualDelay, otherProblems},
	"site-unknown-format": {fleetv1.Level_LEVEL_TROUBLE, 0, otherProblems},
	"site-other-database": {fleetv1.Level_LEVEL_NOTICE, 0, otherProblems},

	EdgeNotReady:          {fleetv1.Level_LEVEL_NOTICE, 2 * usualDelay, "skeinedgenotready"},
	RouterQueue:           {fleetv1.Level_LEVEL_NOTICE, usualDelay, "skeinqueuesgrow"},
	IgnoredHints:          {fleetv1.Level_LEVEL_NOTICE, usualDelay, "skeinedgenotpolled"},
	NoPlanner:             {fleetv1.Level_LEVEL_NOTICE, 2 * usualDelay, "skeinnobodyplans"},
	SingleRouter:          {fleetv1.Level_LEVEL_NOTICE, usualDelay, "skeintoofewprocesses"},
	SingleEdge:            {fleetv1.Level_LEVEL_NOTICE, usualDelay, "skeintoofewprocesses"},
	steps.Refuses:         {fleetv1.Level_LEVEL_NOTICE, 0, "following-a-message"},
	"handler-rejects-all": {fleetv1.Level_LEVEL_NOTICE, 0, otherProblems},
	"handler-saturated":   {fleetv1.Level_LEVEL_NOTICE, 0, "skeinhandlersaturated"},
	"handler-queues":      {fleetv1.Level_LEVEL_NOTICE, 0, "skeinhandlersaturated"},
	steps.LooseConsent:    {fleetv1.Level_LEVEL_NOTICE, 0, otherProblems},
	steps.ClaimChanges:    {fleetv1.Level_LEVEL_NOTICE, 0, otherProblems},
	"handler-crashes":     {fleetv1.Level_LEVEL_NOTICE, 0, "skeinhandlerfails"},
	"events-delayed":      {fleetv1.Level_LEVEL_NOTICE, 0, otherProblems},
	"certificate-expires": {fleetv1.Level_LEVEL_NOTICE, 0, "skeincertificateexpires"},
	"log-incomplete":      {fleetv1.Level_LEVEL_NOTICE, 0, otherProblems},
	"gossip-without-udp":  {fleetv1.Level_LEVEL_NOTICE, usualDelay, otherProblems},
	"other-cluster":       {fleetv1.Level_LEVEL_NOTICE, 0, otherProblems},
	"configuration":       {fleetv1.Level_LEVEL_NOTICE, 0, otherProblems},
	keyfile.ExampleCheck:  {fleetv1.Level_LEVEL_NOTICE, 0, otherProblems},
	"reload-needed":       {fleetv1.Level_LEVEL_NOTICE, 0, otherProblems},
	"restart-needed":      {fleetv1.Level_LEVEL_NOTICE, 0, "skeinrestartneeded"},
	PausedRebalancing:     {fleetv1.Level_LEVEL_NOTICE, 0, otherProblems},
	PlannerWarning:        {fleetv1.Level_LEVEL_NOTICE, usualDelay, otherProblems},
	ClockSkew:             {fleetv1.Level_LEVEL_NOTICE, usualDelay, otherProblems},
	GossipWithoutKey:      {fleetv1.Level_LEVEL_NOTICE, usualDelay, otherProblems},
	MixedOptions:          {fleetv1.Level_LEVEL_NOTICE, usualDelay, otherProblems},
	MixedRules:            {fleetv1.Level_LEVEL_NOTICE, 3 * usualDelay, "skeinrulesdiffer"}, // the overview calls edges every 10 s
	MixedVersions:         {fleetv1.Level_LEVEL_NOTICE, 10 * time.Minute, otherProblems},    // the duration of a usual upgrade
}

// usualDelay is also the default of `skein doctor --for`.
const usualDelay = 5 * time.Second

// Severity of the check. A check that this version does not know is a notice.
func (c Check) Severity() Severity {
	if s, ok := severities[c]; ok {
		return s
	}
	return Severity{Level: fleetv1.Level_LEVEL_NOTICE, Runbook: otherProblems}
}
