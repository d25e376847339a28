//go:build e2e

package compat

import "strings"

// This file lists all breaks since the last release. Each needs its upgrade step in the changelog. Empty the lists when
// the next release begins. The breaks of Go names are listed in .ci/pinned/apicheck.

// removedNames has the names that are gone, by their kind in [TestNamesStay].
var removedNames = map[string][]string{
	"routes": {"edge-3 GET /drain 403", "edge-4 GET /drain 403"}, // SIGTERM and skein drain start the same drain

	"commands": {"skein dev --handler-min-calls", "skein serve --handler-min-calls"},
	"options": {
		"skein-edge `--handler-calls` | `SKEIN_HANDLER_CALLS` | `handler_calls`",
		"skein-router `--handler-min-calls` | `SKEIN_HANDLER_MIN_CALLS` | `handler_min_calls`",

		// Both keep the option of routers, which their sections of the reference do not list.
		"skein dev `--handler-calls` | `SKEIN_HANDLER_CALLS` | `handler_calls`",
		"skein serve `--handler-calls` | `SKEIN_HANDLER_CALLS` | `handler_calls`",
	},
}

// renamedLabels has the new names of the labels that [TestFramesAndSeriesStay] finds in the last release.
var renamedLabels = map[string]string{"rpc_response_status_code": "rpc_status_code"}

// changedResponse reports whether two responses to a request of [httpRequests] differ on purpose.
func changedResponse(request, before, now string) bool {
	// A batch with an invalid message has the status 422, and a summary before the same results.
	_, results, _ := strings.Cut(before, `{"results"`)
	if strings.HasPrefix(before, "200") && strings.Contains(results, `"error"`) {
		return strings.HasPrefix(now, "422") && strings.HasSuffix(now, `,"results"`+results)
	}

	// Only the words of this error differ.
	return strings.Contains(request, "Grpc-Timeout: soon") && before[:3] == now[:3]
}
