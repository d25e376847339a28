// Package cluster runs complete fleets in one process and in virtual time. The edges,
// routers and presence instances are the real ones. Gossip and gRPC connections are in
// memory, and tests can interrupt them. Clients use the Phoenix protocol over WebSockets.
//
// Each fleet runs in a testing/synctest bubble. An outage of a minute takes milliseconds,
// and a goroutine that does not end fails the test.
//
// Tests of histories run in a world (world_test.go): one or two fleets, real Redis servers,
// backends, and pages with the real phoenix.js and clients/js. Package internal/checker decides
// whether they lost a message. losses_test.go has short scenarios, continuity_test.go combines
// their faults at random, resume_test.go adds load, and sending_test.go follows what pages send.
//
// During random faults, load_test.go sends bursts of publishes, and liveness_test.go asks each
// process that reports ready for new work. arrivals_test.go lets receivers of every kind begin then.
//
// partitions_test.go divides fleets at random, and excuses no silent loss. Its fleet (divided_test.go) needs neither
// Node nor Redis. rounds_test.go has fixed partitions, and limits the refetches after ordinary failures.
// bookmarks_test.go has the cursors of clients that are offline during a partition.
// bans_judge_test.go bans users during the random partitions, and bans_test.go while their edge is away.
//
// slow_test.go pauses processes and lets edges fall behind, and pauses_test.go judges what stock clients receive then.
// In the random tests, each process draws its failure_timeout (timeouts_test.go).
//
// rollout_test.go lets a random operator deploy blue and green edges, and expectations_test.go judges who serves.
// pipelines_test.go adds bad greens (flaws_test.go), canaries and commands that wait, and exits_test.go judges their
// exit status. canary_test.go, script_test.go and false_success_test.go have fixed cases of both.
//
// overload_test.go limits the capacity of links. A large fleet needs some GB of memory:
//
//	go test -v -run LargeFleet -edges 100 -routers 20
//
// planned_size_test.go has the fleets of `.ci/bench scale`, which run in real time.
//
// A seed selects the faults, but not the schedule of goroutines. To repeat a failure:
//
//	go test -run Continuity -first-fault SEED -faults 1 -count 20 -failfast -events
package cluster
