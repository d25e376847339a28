package grant

import "errors"

// userError is the rejection of a token whose user is known.
type userError struct {
	error

	user string
}

func (e userError) Unwrap() error { return e.error }

// WithUser adds the user to the error of a token that has a valid signature, but is rejected.
func WithUser(err error, user string) error { return userError{err, user} }

// UserOf returns the user from [WithUser], or "". It explains rejections, and grants nothing.
func UserOf(err error) string {
	e, _ := errors.AsType[userError](err)
	return e.user
}
