package main

import (
	"net/http"

	"github.com/skein-mesh/skein/client"
)

// remove commits the removal, and then disconnects the member, so that the join handler decides again.
func (a *app) remove(r *http.Request, user string) (any, error) {
	if user != moderator {
		return nil, errForbidden
	}

	member := r.PathValue("member")
	_, err := a.db.Exec(r.Context(), "DELETE FROM members WHERE room = $1 AND user_id = $2", r.PathValue("room"), member)
	if err != nil {
		return nil, err
	}

	_, err = a.skein.Disconnect(r.Context(), client.Target{User: member})
	return "removed", err
}
