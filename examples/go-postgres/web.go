package main

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"net/url"
)

const moderator = "ada"

var errForbidden = errors.New("forbidden")

// logIn lets anybody log in as any user.
func logIn(w http.ResponseWriter, r *http.Request) {
	http.SetCookie(w, &http.Cookie{Name: "user", Value: r.PathValue("user"), Path: "/"})
	http.Redirect(w, r, "/?user="+url.QueryEscape(r.PathValue("user")), http.StatusFound)
}

// route serves the result of f as JSON. It rejects banned users, and users outside the path's room.
func (a *app) route(f func(r *http.Request, user string) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-store")
		user, err := r.Cookie("user")
		if err != nil {
			http.Error(w, "not logged in", http.StatusUnauthorized)
			return
		}

		var result any
		err = a.checkBan(r.Context(), user.Value)
		if room := r.PathValue("room"); err == nil && room != "" {
			err = a.checkMember(r.Context(), room, user.Value)
		}
		if err == nil {
			result, err = f(r, user.Value)
		}

		switch {
		case errors.Is(err, errForbidden):
			http.Error(w, "forbidden", http.StatusForbidden)
		case err != nil:
			slog.Error("request failed", "path", r.URL.Path, "error", err)
			http.Error(w, "try again", http.StatusInternalServerError)
		default:
			w.Header().Set("Content-Type", "application/json")
			json.NewEncoder(w).Encode(result)
		}
	}
}

func (a *app) checkBan(ctx context.Context, user string) error {
	var banned bool
	err := a.db.QueryRow(ctx, "SELECT EXISTS (SELECT 1 FROM bans WHERE user_id = $1)", user).Scan(&banned)
	if banned {
		return errForbidden
	}
	return err
}

func (a *app) checkMember(ctx context.Context, room, user string) error {
	found, err := a.db.Exec(ctx, "SELECT FROM members WHERE room = $1 AND user_id = $2", room, user)
	if err == nil && found.RowsAffected() == 0 {
		return errForbidden
	}
	return err
}
