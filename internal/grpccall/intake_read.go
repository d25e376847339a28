package grpccall

import (
	"errors"
	"io"
)

// ErrTooLarge is returned by [ReadBody] for a request above its limit.
var ErrTooLarge = errors.New("the request is too large")

// ReadBody reads a request of at most limit bytes. length is -1 if it is unknown. The buffer grows with
// the received data, each time after a call of grow with the arguments of [Claim.Grow]. So a sender
// that only announces a large request takes no room.
func ReadBody(r io.Reader, limit, length int64, grow func(size, buffered int64) error) ([]byte, error) {
	if length > limit {
		return nil, ErrTooLarge
	}

	most := limit
	if length >= 0 {
		most = length
	}

	body := make([]byte, 0, min(most, small)+1) // a read needs room to report the end
	for {
		n, err := r.Read(body[len(body):cap(body)])
		body = body[:len(body)+n]

		received := int64(len(body))
		switch {
		case received > most:
			return nil, ErrTooLarge
		case err == io.EOF:
			return body, nil
		case err != nil:
			return nil, err
		case len(body) < cap(body):
			continue
		}

		next, claimed := min(4*(received-1), most), most
		if length < 0 && next <= MediumRequest {
			claimed = min(MediumRequest, most)
		}
		if err := grow(claimed, received); err != nil {
			return nil, err
		}
		body = append(make([]byte, 0, next+1), body...)
	}
}
