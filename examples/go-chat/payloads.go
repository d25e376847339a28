package main

import (
	"encoding/json"

	"github.com/skein-mesh/skein/client/handler"
)

// login has the parameters of a join.
type login struct {
	Name  string `json:"name"`
	Token string `json:"token"`
}

// UnmarshalJSON rejects an invalid name before the handler runs.
func (l *login) UnmarshalJSON(text []byte) error {
	type fields login // without this method
	err := json.Unmarshal(text, (*fields)(l))
	if err != nil || !goodName.MatchString(l.Name) {
		return handler.Reject("the name must have 1 to 20 characters: a to z, 0 to 9 and _")
	}
	return nil
}

// input is the payload of a push.
type input struct {
	Text string `json:"text"` // of say
	Name string `json:"name"` // of invite
}

// UnmarshalJSON is optional. It only replaces the usual reason, "invalid payload".
func (in *input) UnmarshalJSON(text []byte) error {
	type fields input // without this method
	if err := json.Unmarshal(text, (*fields)(in)); err != nil {
		return handler.Reject("the payload must be an object")
	}
	return nil
}
