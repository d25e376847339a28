package cli

import (
	"fmt"
	"strings"

	"github.com/skein-mesh/skein/internal/steps"
)

// stepsText shows the way of messages, or nothing if no process counts it.
func stepsText(all []steps.Summary) []any {
	if len(all) == 0 {
		return nil
	}

	type row struct {
		Step   string `col:"step"`
		Worked uint64 `col:"worked"`
		Failed uint64 `col:"failed"`
		Detail string `col:"detail"`
	}
	var rows []row
	for _, s := range all {
		var details []string
		if s.Failed > 0 {
			details = append(details, s.Causes[0].String())
		} else if s.Topic != "" {
			details = append(details, fmt.Sprintf("such as %q", s.Topic))
		}
		if len(s.Uncounted) > 0 {
			details = append(details, "no counts from "+strings.Join(s.Uncounted, ", "))
		}
		rows = append(rows, row{s.Name, s.Worked, s.Failed, strings.Join(details, "; ")})
	}

	text := []any{"", "In the last 10 minutes:", rows}
	if hint := firstUntried(all); hint != "" {
		text = append(text, "", hint)
	}
	return text
}

// firstUntried says where the way of messages ends without a failure. That is no finding, because it
// also happens on a correct server that is idle.
func firstUntried(all []steps.Summary) string {
	join, publish := all[steps.Join], all[steps.Publish]
	switch {
	case all[steps.Connect].Untried():
		return "No client has connected yet. If a page is open, check its URL, its call of connect(), and the proxy."
	case all[steps.Connect].OnlyLoggedOut():
		return "Only clients without a login have tried to connect. If you are logged in, check that the page passes its token, " +
			"or that the browser and the proxy send the session cookie to this host."
	case all[steps.Connect].Worked > 0 && join.Untried():
		return "No client has joined a topic yet. Check that the page calls join() on its channel. " +
			"If it keeps reconnecting, a proxy or CDN may remove the query string or the header Sec-WebSocket-Protocol."
	case join.Worked > 0 && publish.Untried() && all[steps.Push].Untried():
		return "Nothing has been published yet. If the backend has tried, check the address that it calls. " +
			"If it writes to the outbox table, start skein serve with --database, or run skein outbox beside a fleet."
	case join.Worked > 0 && publish.Worked > 0 && all[steps.Delivery].Untried():
		return fmt.Sprintf("No message has reached a client yet: %q had no subscriber, or the publish excluded it. Clients join topics such as %q.", publish.Topic, join.Topic)
	}
	return ""
}
