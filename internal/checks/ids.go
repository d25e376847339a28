package checks

import (
	"time"

	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

// RestartOverlap is the time for which a process that has crashed may seem to run beside its successor.
const RestartOverlap = 6 * time.Second

// SameID describes processes with the same id, which gossip, routers and the command line can each notice.
func SameID(id, processes string) *adminv1.Finding {
	return DuplicateID.Finding(Details{
		Subject: id, Text: processes + " have the same id " + id,
		Meaning: "The fleet ignores one of them, so the clients and backends that reach it are not served.",
		Advice:  "Give each process its own id, or omit the option id, and restart one of them.",
	})
}
