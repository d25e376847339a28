package monitor

import (
	"strings"

	"github.com/skein-mesh/skein/internal/checks"
	"github.com/skein-mesh/skein/internal/token"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

// TokenKeyFindings describes the key files that the edge does not use as they are.
func TokenKeyFindings(files []token.FileProblem) []*adminv1.Finding {
	var all []*adminv1.Finding
	for _, p := range files {
		text := "a token key file has no keys: "
		meaning := "Tokens that are signed with its previous keys are rejected."
		if p.Rejected {
			text = "a changed token key file is not in use: "
			meaning = "Skein keeps the previous keys of the file. " +
				"It rejects tokens of new keys, and accepts those of removed ones."
		}
		all = append(all, checks.TokenKeyFile.Finding(checks.Details{
			Subject: p.File, Text: strings.ToValidUTF8(text+p.Text, "?"), Meaning: meaning,
			Advice: "Repair the file before a restart. Skein reads it again within a second.",
		}))
	}
	return all
}
