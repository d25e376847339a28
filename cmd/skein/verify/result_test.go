package verify

import "testing"

func TestResultOfARun(t *testing.T) {
	t.Parallel()
	fine := Subscriber{Connected: true, Received: 9}
	for name, test := range map[string]struct {
		run Result
		ok  bool
	}{
		"all arrived":             {Result{Published: 9, Acknowledged: 9, Subscribers: []Subscriber{fine}}, true},
		"nothing was published":   {Result{Subscribers: []Subscriber{{Connected: true}}}, false},
		"nothing was accepted":    {Result{Published: 9, Subscribers: []Subscriber{{Connected: true}}}, false},
		"a message is missing":    {Result{Published: 9, Acknowledged: 9, Subscribers: []Subscriber{fine, {Connected: true, Received: 8, Lost: 1}}}, false},
		"a message arrived twice": {Result{Published: 9, Acknowledged: 9, Subscribers: []Subscriber{{Connected: true, Received: 9, Duplicated: 1}}}, false},
		"a position is missing":   {Result{Published: 9, Acknowledged: 9, Subscribers: []Subscriber{{Connected: true, Received: 9, Gaps: 1}}}, false},
		"a client missed all":     {Result{Published: 9, Acknowledged: 9, Subscribers: []Subscriber{fine, {Connected: true, Missed: 9}}}, false},
		"a client is gone":        {Result{Published: 9, Acknowledged: 9, Subscribers: []Subscriber{fine, {Received: 9}}}, false},
	} {
		if test.run.conclude(); test.run.OK != test.ok {
			t.Errorf("%s: OK is %t, %s", name, test.run.OK, test.run.Summary)
		}
	}
}
