package main

import "net/http"

func (a *app) wave(r *http.Request, user string) (any, error) {
	to := r.PathValue("to")
	_, err := a.db.Exec(r.Context(), "INSERT INTO waves VALUES ($1, $2)", to, user)
	if err == nil {
		_, err = a.skein.Publish(r.Context(), "user:"+to, "wave", map[string]string{"from": user})
	}
	return "sent", err
}

func (a *app) waves(r *http.Request, user string) (any, error) {
	var senders []string
	err := a.db.QueryRow(r.Context(), "SELECT ARRAY(SELECT sender FROM waves WHERE recipient = $1)", user).Scan(&senders)
	return senders, err
}
