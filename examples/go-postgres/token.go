package main

import (
	"bytes"
	"net/http"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

type claims struct {
	jwt.RegisteredClaims
	Moderator bool `json:"moderator"`
}

func (a *app) sign(user string) (string, error) {
	c := claims{Moderator: user == moderator}
	c.Subject = user
	c.ExpiresAt = jwt.NewNumericDate(time.Now().Add(10 * time.Minute))
	return jwt.NewWithClaims(jwt.SigningMethodHS256, c).SignedString(bytes.TrimSpace(a.tokenKey))
}

// token is fetched in the background, so it must never save or extend the session.
func (a *app) token(_ *http.Request, user string) (any, error) {
	token, err := a.sign(user)
	return map[string]string{"token": token}, err
}
