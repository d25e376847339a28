package refusal

import (
	"log/slog"

	"github.com/skein-mesh/skein/internal/steps"
)

// Recent counts and logs the refusals of the last ten minutes by reason.
type Recent = steps.Recent

// Count is the number of refusals for one reason in the last ten minutes.
type Count = steps.Count

// NewRecent returns a Recent that writes to log.
func NewRecent(log *slog.Logger) *Recent { return steps.NewRecent(log) }
