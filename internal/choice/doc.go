// Package choice decides which group of edges gets the new clients in a blue-green deployment. One group is chosen, and
// the other one waits. The choice is stored in the overrides of operators, and never derived from the numbers of
// clients, because these are also its result.
//
//	rules.go     has the table of states and events, which is the only way to change a choice
//	abort.go     builds the request of an abort, or explains why there is none
//	retire.go    says when a group may be removed
//	describe.go  has the state and the verdict of a rollout, for the command line and the dashboard
//	options.go   describes the options in which two groups differ, also for both
//	canary.go    says when a rollout may begin with a canary, and which edges move its clients
//	unnamed.go   says when a rollout takes the edges without a group for blue
//	stored.go    reads and writes the choice in overrides, and derives it if they have none
//	watch.go     finds the events that no operator causes, such as a group that has gone
//	versions.go  orders the versions of overrides, for all services that pass them on
//
// The package does no I/O, and the caller passes the time.
package choice
