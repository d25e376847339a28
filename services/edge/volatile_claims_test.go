package edge

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/internal/conf"
)

func TestNoClaimOfARuleIsVolatile(t *testing.T) {
	for claims, want := range map[string]string{
		"fva,uti,data.age,org_name,https://a.test/n": "<nil>",

		"sub":      "the claim sub names the user",
		"data":     `remove "data", because the claim data.id names the user`,
		"data.id":  "names the user",
		"tenant":   "names the tenant",
		"topics":   "limits joins",
		"fva,push": "limits pushes",
		"aud":      "names the audience",
		"org":      "is bound to the topics o:{org}:{team.id}",
		"org.x":    "the claim org is bound",
		"team":     "the claim team.id is bound",
		"nick":     "is the presence key of p:*",
		"xms_*":    "want the name of a claim",
		"a..b":     "want the name of a claim",
	} {
		cfg := Default()
		err := conf.Load(&cfg, conf.Source{Stderr: io.Discard, Getenv: func(string) string { return "" }, Args: []string{
			"--connect=open", "--token-secrets=a.key", "--token-user-claim=data.id", "--tenant-claim=tenant",
			"--token-volatile-claims=" + claims,
			"--namespaces=[{topics: 'o:{org}:{team.id}', push: deny}, " +
				"{topics: 'p:*', join: open, push: deny, presence: {key: claims.nick}}]",
		}})
		if got := fmt.Sprint(err); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", claims, got, want)
		}
	}
}
