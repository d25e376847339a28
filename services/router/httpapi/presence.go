package httpapi

import (
	"encoding/json"

	presencev1 "github.com/skein-mesh/skein/proto/gen/skein/presence/v1"
)

// presence is the JSON form of a presence. Its field meta contains the JSON object itself.
type presence struct {
	Key     string          `json:"key"`
	Ref     string          `json:"ref"`
	RefPrev string          `json:"ref_prev"`
	Meta    json.RawMessage `json:"meta"`
}

func newPresences(all []*presencev1.Presence) []presence {
	presences := make([]presence, 0, len(all))
	for _, p := range all {
		presences = append(presences, presence{p.GetKey(), p.GetRef(), p.GetRefPrev(), json.RawMessage(p.GetMeta())})
	}
	return presences
}

// presencePage is the JSON form of a page of presences.
type presencePage struct {
	Presences     []presence `json:"presences"`
	NextPageToken string     `json:"next_page_token"`
}

// presenceChange is the JSON form of the state of a topic, or of a change.
type presenceChange struct {
	State  bool       `json:"state"`
	More   bool       `json:"more"`
	Joins  []presence `json:"joins"`
	Leaves []presence `json:"leaves"`
}

// onlineResponse is the JSON form of the online users. Callers that name no topics get only these.
type onlineResponse struct {
	Online   []string `json:"online"`
	Occupied []string `json:"occupied,omitempty"`
}
