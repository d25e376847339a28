package verify

import (
	"errors"
	"fmt"
	"os"
	"testing"
	"time"
)

func TestLateMessagesAreNotLost(t *testing.T) {
	for name, c := range map[string]struct {
		scene              scene
		missed, reconnects int
	}{
		"the close is read late": {
			scene: scene{closeAt: seconds(10.5), hold: period{10.2, 45.5}}, missed: 35, reconnects: 1,
		},
		"the edge pauses, and closes with messages on their way": {
			scene:  scene{hold: period{10.5, 45.5}, lag: period{10.5, forever}, closeAt: seconds(47.5)},
			missed: 37, reconnects: 1,
		},
		"the connection is dead":              {scene: scene{mute: period{10.5, forever}}, missed: 40, reconnects: 1},
		"the edge pauses at the end":          {scene: scene{hold: period{55.5, 78}, lag: period{55.5, 80}}},
		"the tool pauses at the start":        {scene: scene{paused: period{0, 100}}},
		"the tool pauses":                     {scene: scene{paused: period{5.5, 55.5}}},
		"the tool pauses at the end":          {scene: scene{paused: period{55.5, 200}}},
		"the reply to the first join is late": {scene: scene{hold: period{0, 15}}},
		"the client resumes after a late close": {
			scene: scene{resume: true, closeAt: seconds(10.5), hold: period{10.2, 45.5}}, reconnects: 1,
		},
		"the client resumes long after the end": {
			scene:      scene{resume: true, closeAt: seconds(55.5), rejoinAt: 68 * time.Second, replayAt: 70 * time.Second},
			reconnects: 1,
		},
	} {
		t.Run(name, func(t *testing.T) {
			r, _ := c.scene.play(t)
			if !r.OK || r.Acknowledged != 60 || r.Missed != c.missed || r.Reconnects != c.reconnects {
				t.Errorf("%s; %d acknowledged, %d missed, %d reconnects; want no loss, 60, %d and %d",
					r.Summary, r.Acknowledged, r.Missed, r.Reconnects, c.missed, c.reconnects)
			}
		})
	}
}

func TestDroppedMessagesAreLost(t *testing.T) {
	for name, c := range map[string]struct {
		scene         scene
		lost, resumed int // without and with resume
	}{
		"one in the middle":              {scene{drop: period{20.5, 21.5}}, 1, 1},
		"one before a close":             {scene{drop: period{20.5, 21.5}, closeAt: seconds(30.5)}, 1, 1},
		"the last one":                   {scene{drop: period{58.5, forever}}, 1, 1},
		"the last ones":                  {scene{drop: period{49.5, forever}}, 10, 10},
		"the last ones, and all replies": {scene{mute: period{29.5, forever}}, 30, 30},
		"the last ones, in a pause":      {scene{drop: period{49.5, forever}, paused: period{55.5, 200}}, 10, 10},
		"all for 14 s before a close":    {scene{drop: period{20.5, forever}, closeAt: seconds(34.5)}, 2, 0},
		"all for 34 s before a close":    {scene{drop: period{10.5, forever}, closeAt: seconds(44.5)}, 18, 0},
	} {
		for resume, want := range map[bool]int{false: c.lost, true: c.resumed} {
			t.Run(fmt.Sprint(name, ", resume ", resume), func(t *testing.T) {
				c.scene.resume = resume
				if r, _ := c.scene.play(t); r.Lost != want || r.OK != (want == 0) {
					t.Errorf("%s; %d lost, want %d", r.Summary, r.Lost, want)
				}
			})
		}
	}
}

func TestClientThatDoesNotReturnFailsTheRun(t *testing.T) {
	r, _ := scene{closeAt: seconds(55.5), rejoinAt: 80 * time.Second}.play(t)
	if want := "1 clients have not reconnected"; r.Summary != want {
		t.Errorf("got %q, want %q", r.Summary, want)
	}
}

func TestClientsThatMissNothingSendOnlyTheUsualHeartbeats(t *testing.T) {
	r, heartbeats := scene{}.play(t)
	if !r.OK || heartbeats != len(r.Subscribers) {
		t.Errorf("%s; %d heartbeats, want %d", r.Summary, heartbeats, len(r.Subscribers))
	}
}

func TestTimeoutOfAHandshakeIsNoRejection(t *testing.T) {
	for err, want := range map[error]int{os.ErrDeadlineExceeded: 0, errors.New("connection refused"): 1} {
		c := &client{}
		c.fail(err)
		if got := c.rejections(); got != want {
			t.Errorf("%v: %d rejections, want %d", err, got, want)
		}
	}
}
