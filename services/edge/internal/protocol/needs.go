package protocol

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/skein-mesh/skein/internal/steps"
	"github.com/skein-mesh/skein/pkg/grant"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/services/edge/internal/rights"
)

// ClaimChecked is an effect for operators. It reveals a rule that needs a claim which the app never issues, such as a
// misspelled one. Found says whether this client has the claim. Once any client has had it, the claim is no longer
// checked.
type ClaimChecked struct {
	Claim steps.Claim
	Found bool

	use    rights.Use
	topics string // of the namespace
	claims []byte // of the client
}

func (ClaimChecked) isEffect() {}

// maxNames is how many names of a client's claims explain a missing one.
const maxNames = 12

// Explain says what the missing claim causes, and which claims the client has instead. It shows no value.
func (e ClaimChecked) Explain() string {
	var names []string
	for name := range phx.Each(e.claims) {
		names = append(names, fmt.Sprintf("%.40q", name))
		if len(names) == maxNames {
			break
		}
	}

	text := fmt.Sprintf(e.use.Effect(), e.topics)
	if len(names) == 0 {
		return text + "; the latest client had no claims"
	}
	return text + "; the latest client had " + strings.Join(names, ", ")
}

// reportNeededClaims reports whether the client has the claims that the channel's rules need, and that no client has
// had so far. A guest is no evidence either way. For a rejected join, only the claims in the topics count, because a
// handler had no chance to name the user.
func (j *join) reportNeededClaims(s *step, admitted bool) {
	c := j.channel
	t := cmp.Or(c.access().token, s.who().token)
	user := s.userOf(c)
	if t == nil && user == "" {
		return
	}

	for need := range c.rules(s).Needs {
		claim := steps.Claim{Kind: steps.PlainClaim, Name: need.Claim}
		if need.Claim == grant.UserClaim {
			claim = steps.Claim{Kind: steps.UserClaim}
		}

		// A claim is open until some client has had it, which proves that the app issues it.
		counts := admitted || need.Use == rights.InTopics || need.Use == rights.InLogin
		if !s.Claims.Open(claim) || !counts {
			continue
		}

		// Neither result is true if the claim is absent but this client may have no use for it.
		if has, lacks := need.Check(t, user); has || lacks {
			s.do(ClaimChecked{claim, has, need.Use, c.ns.Topics, t.Claims()})
		}
	}
}
