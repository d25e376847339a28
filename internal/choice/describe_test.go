package choice

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

func TestStagesOfADeployment(t *testing.T) {
	type rollout = fleetv1.Rollout
	plain, paused := &rollout{From: Blue, To: Green}, &rollout{From: Blue, To: Green, Paused: true}
	canary := &rollout{From: Blue, To: Green, Paused: true, Canary: &fleetv1.Canary{Id: 7}}
	back := &rollout{From: Green, To: Blue, Abort: true}

	for name, c := range map[string]struct {
		rollout *rollout
		result  string // of the verdict
		canary  uint64
		age     time.Duration
		moving  bool
		onBlue  uint64
		want    string
	}{
		"a canary moves":        {canary, "PENDING", 7, 0, true, 9, "RUNNING green abort"},
		"a canary watches":      {canary, "PENDING", 7, time.Minute, false, 9, "RUNNING blue abort"},
		"its command is killed": {canary, "PENDING", 7, time.Hour, false, 9, "UNJUDGED blue abort"},
		"a canary has passed":   {canary, "PASSED", 7, time.Hour, false, 9, "PASSED blue resume abort"},
		"a canary has failed":   {back, "FAILED", 7, 0, false, 9, "FAILED blue pause"},
		"clients move":          {plain, "", 0, 0, false, 9, "RUNNING green pause abort"},
		"a pause":               {paused, "", 0, 0, false, 9, "PAUSED blue resume abort"},
		"a pause after failure": {paused, "FAILED", 0, 0, false, 9, "FAILED blue abort"},
		"nobody has judged":     {plain, "", 0, 0, false, 0, "UNJUDGED green abort"},
		"a rollout has passed":  {plain, "PASSED", 0, 0, false, 0, "PASSED green abort"},
		"a rollout has failed":  {plain, "FAILED", 0, 0, false, 0, "FAILED green pause abort"},
		"an abort":              {back, "", 0, 0, false, 9, "ABORTED blue pause"},
		"no rollout":            {nil, "", 0, 0, false, 9, "NONE "},
	} {
		o := &fleetv1.Overrides{Seq: 1, Rollout: c.rollout}
		if c.result != "" {
			result := fleetv1.VerdictResult(fleetv1.VerdictResult_value["VERDICT_RESULT_"+c.result])
			o.Verdict = &fleetv1.Verdict{
				From: Blue, To: Green, Canary: c.canary, Result: result, Reason: "a reason", Time: timestamppb.New(start),
			}
		}
		status := &fleetv1.Status{Overrides: o, Canary: &fleetv1.CanaryStatus{Id: 7, Moving: c.moving}}
		s := Describe(status, []*fleetv1.Edge{
			{Group: Blue, State: fleetv1.EdgeState_EDGE_STATE_READY, Connections: c.onBlue},
			{Group: Green, State: fleetv1.EdgeState_EDGE_STATE_READY},
		}, start.Add(c.age))

		got := fmt.Sprint(strings.TrimPrefix(s.GetStage().String(), "ROLLOUT_STAGE_"), " ", s.GetServing())
		for i, can := range []bool{s.GetCanPause(), s.GetCanResume(), s.GetCanAbort()} {
			if can {
				got += []string{" pause", " resume", " abort"}[i]
			}
		}

		hasReason := strings.Contains(s.GetSummary(), "a reason")
		keepsOrder := c.rollout == nil || s.GetFrom() == Blue
		if got != c.want || hasReason != (c.result == "PASSED" || c.result == "FAILED") || !keepsOrder {
			t.Errorf("%s: got %q with %v, want %q", name, got, s, c.want)
		}
	}
}
