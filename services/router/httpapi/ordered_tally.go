package httpapi

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/grpccall"
	"github.com/skein-mesh/skein/internal/limits"
	"github.com/skein-mesh/skein/services/router/internal/entrance"
)

// maxExplained is the number of refused messages whose error is kept. An error can be far longer than its message.
const maxExplained = limits.List

// tally is what has become of the messages of one request to [ordered].
type tally struct {
	texts     [][]byte
	caller    string // the name of the API key, for the log
	published int
	uncertain bool     // a failed message may have been published
	cursors   []string // by index
	warning   string   // the first one
	refused   []refusedMessage
	forbidden map[string]bool // by topic
	stored    entrance.Stored
}

// refusedMessage is a message that no retry can publish, unless the API key changes.
type refusedMessage struct {
	Index int        `json:"index"`
	Error *errorBody `json:"error,omitempty"` // see [maxExplained]

	code  codes.Code
	stage stage
}

// stage says whether a refused message has reached the service, whose failures an interceptor counts for doctor.
type stage bool

const (
	passed   stage = true
	unpassed stage = false
)

// orderedResponse is the body of the statuses 200, 403 and 422.
type orderedResponse struct {
	Error     *errorBody       `json:"error,omitempty"`
	Published int              `json:"published"`
	Refused   []refusedMessage `json:"refused"`
	Cursors   []string         `json:"cursors"`
	Warning   string           `json:"warning,omitempty"`
}

func newTally(texts [][]byte) *tally {
	return &tally{
		texts: texts, cursors: make([]string, len(texts)), refused: []refusedMessage{}, forbidden: map[string]bool{},
		stored: entrance.Stored{},
	}
}

func (t *tally) refuse(index int, why *status.Status, at stage) {
	m := refusedMessage{Index: index, code: why.Code(), stage: at}
	if len(t.refused) < maxExplained {
		m.Error = &newErrorResponse(why, refusalStatus(m.code)).Error
	}
	t.refused = append(t.refused, m)
}

func refusalStatus(code codes.Code) int {
	if code == codes.PermissionDenied {
		return http.StatusForbidden
	}
	return http.StatusUnprocessableEntity
}

// response returns the status and the body for a request in which no message needs a retry.
func (t *tally) response() (int, orderedResponse) {
	slices.SortFunc(t.refused, func(a, b refusedMessage) int { return cmp.Compare(a.Index, b.Index) })
	response := orderedResponse{Published: t.published, Refused: t.refused, Cursors: t.cursors, Warning: t.warning}
	if len(t.refused) == 0 {
		return http.StatusOK, response
	}

	// 403 precedes 422, so that a caller that skips invalid messages can still wait for a reload.
	code := codes.InvalidArgument
	if len(t.forbidden) > 0 {
		code = codes.PermissionDenied
	}

	text := fmt.Sprintf("%d of %d messages were refused, and the others were published", len(t.refused), len(t.texts))
	example := slices.IndexFunc(t.refused, func(m refusedMessage) bool { return m.code == code && m.Error != nil })
	if example >= 0 {
		text += fmt.Sprintf("; message %d: %s", t.refused[example].Index, t.refused[example].Error.Message)
	}
	response.Error = &newErrorResponse(status.New(code, text), refusalStatus(code)).Error
	return response.Error.Code, response
}

// interrupted returns the error of a request whose part has failed. first is the index at which that part begins.
func (t *tally) interrupted(err error, first int) error {
	cause := status.Convert(err)
	badKey := cause.Code() == codes.Unauthenticated || cause.Code() == codes.PermissionDenied
	if (badKey && first == 0) || cause.Code() == codes.DeadlineExceeded {
		return err
	}

	// The reason of one message says nothing about the request.
	maybePublished := t.published > 0 || t.uncertain || !grpccall.NotPublished.In(cause)
	return unavailable(cause.Message()+"; send the whole request again", maybePublished).Err()
}
