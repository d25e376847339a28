package httpapi_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

func TestTheStatusOfABatchSaysWhetherAllMessagesWerePublished(t *testing.T) {
	good, invalid, keyed := lineOf("a"), "{}", lineOf("keyed")
	overloaded, uncertain := lineOf("overloaded"), lineOf("uncertain")
	s := serve(t, &backend{})

	for name, c := range map[string]struct {
		messages []string
		status   int
		reason   string
		results  []int // the code of each error
	}{
		"none":                  {nil, 200, "", nil},
		"published":             {[]string{good, good}, 200, "", []int{0, 0}},
		"invalid":               {[]string{good, invalid}, 422, "", []int{0, 400}},
		"key without a history": {[]string{keyed}, 422, "", []int{400}},
		"overloaded":            {[]string{overloaded, overloaded}, 503, "NOT_PUBLISHED", []int{429, 429}},
		"beside an invalid one": {[]string{invalid, overloaded}, 503, "NOT_PUBLISHED", []int{400, 429}},
		"beside a success":      {[]string{overloaded, good}, 503, "MAYBE_PUBLISHED", []int{429, 0}},
		"uncertain":             {[]string{overloaded, uncertain}, 503, "MAYBE_PUBLISHED", []int{429, 503}},
	} {
		body := `{"messages":[` + strings.Join(c.messages, ",") + `]}`
		for path, headers := range map[string][]string{
			"/v1/publish/batch":   nil,
			"/v1/publish/%62atch": {"Grpc-Timeout", "1M"},
		} {
			code, text := s.call(t, "POST", path, body, headers...)
			var response struct {
				Error   orderedError
				Results []struct{ Error orderedError }
			}
			if err := json.Unmarshal([]byte(text), &response); err != nil {
				t.Fatalf("%s: %v: %s", name, err, text)
			}

			var results []int
			for _, r := range response.Results {
				results = append(results, r.Error.Code)
			}
			reason := ""
			for _, detail := range response.Error.Details {
				reason += detail.Reason
			}

			hasError := response.Error.Code == code
			if code != c.status || hasError == (code == 200) || reason != c.reason || !slices.Equal(results, c.results) {
				t.Errorf("%s at %s: got %d %s, want %+v", name, path, code, text, c)
			}
		}
	}
}
