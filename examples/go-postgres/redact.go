package main

import (
	"errors"
	"net/http"

	"github.com/jackc/pgx/v5"
)

// redact changes the row, clears the history, and publishes the new version. Repeat the request if it fails.
func (a *app) redact(r *http.Request, user string) (any, error) {
	ctx := r.Context()
	room := r.PathValue("room")

	var m message
	err := a.db.QueryRow(ctx, `UPDATE messages SET text = '(redacted)', version = version + 1
		WHERE room = $1 AND id = $2 AND (author = $3 OR $4) RETURNING id, version, author, text`,
		room, r.PathValue("id"), user, user == moderator).Scan(&m.ID, &m.Version, &m.Author, &m.Text)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, errForbidden
	}
	if err != nil {
		return nil, err
	}

	if _, err := a.skein.ClearHistory(ctx, "room:"+room); err != nil {
		return nil, err
	}
	_, err = a.skein.Publish(ctx, "room:"+room, "message", m)
	return m, err
}
