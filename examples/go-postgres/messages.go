package main

import (
	"context"
	"net/http"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/skein-mesh/skein/client/handler"
)

type draft struct {
	Text string `json:"text"`
}

type message struct {
	ID      int64  `json:"id"`
	Version int    `json:"version"`
	Author  string `json:"author"`
	Text    string `json:"text"`
}

func (a *app) say(ctx context.Context, push *handler.Push[claims], d draft) error {
	ctx, span := tracer.Start(ctx, "say")
	defer span.End()

	if err := a.authorize(ctx, push.Topic, push.User); err != nil {
		return err
	}
	if strings.TrimSpace(d.Text) == "" || len(d.Text) > 2000 || strings.ContainsRune(d.Text, 0) {
		return handler.Reject("invalid text")
	}
	if strings.Contains(d.Text, "@all") && !push.Claims.Moderator {
		return handler.Reject("moderators only")
	}

	// A retry has the same key, and gets the row of its first attempt.
	var m message
	err := a.db.QueryRow(ctx, `INSERT INTO messages (room, author, key, text) VALUES ($1, $2, $3, $4)
		ON CONFLICT (room, author, key) DO UPDATE SET key = $3 RETURNING id, version, author, text`,
		roomOf(push.Topic), push.User, push.Key, d.Text).Scan(&m.ID, &m.Version, &m.Author, &m.Text)
	if err != nil {
		return err
	}

	push.Broadcast("message", m)
	push.Reply(m)
	return nil
}

func (a *app) messages(r *http.Request, _ string) (any, error) {
	rows, err := a.db.Query(r.Context(),
		"SELECT id, version, author, text FROM messages WHERE room = $1 ORDER BY id DESC LIMIT 100", r.PathValue("room"))
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowToStructByName[message])
}
