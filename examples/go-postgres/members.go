package main

import (
	"net/http"

	"github.com/jackc/pgx/v5"
)

func (a *app) members(r *http.Request, _ string) (any, error) {
	rows, err := a.db.Query(r.Context(), "SELECT user_id FROM members WHERE room = $1 ORDER BY 1", r.PathValue("room"))
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowTo[string])
}
