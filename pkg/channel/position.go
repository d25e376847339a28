package channel

import (
	"strconv"
	"strings"
)

// Position identifies one broadcast in the history of its topic. The zero value means no
// position.
type Position struct {
	Epoch  uint64 // names one uninterrupted history; never 0
	Offset uint64 // of the broadcast, from 1; 0 is the position before the first one
}

// base of the numbers in a cursor.
const base = 36

// String returns the position as a cursor, as clients receive it: "s:<epoch>:<offset>".
func (p Position) String() string {
	text := append(make([]byte, 0, 32), "s:"...)
	text = strconv.AppendUint(text, p.Epoch, base)
	text = append(text, ':')
	return string(strconv.AppendUint(text, p.Offset, base))
}

// ParsePosition returns the position of a cursor. It returns false for any other text.
func ParsePosition(cursor string) (Position, bool) {
	numbers, hasPrefix := strings.CutPrefix(cursor, "s:")
	epochText, offsetText, hasColon := strings.Cut(numbers, ":")
	epoch, epochErr := strconv.ParseUint(epochText, base, 64)
	offset, offsetErr := strconv.ParseUint(offsetText, base, 64)
	parsed := hasPrefix && hasColon && epochErr == nil && offsetErr == nil

	p := Position{Epoch: epoch, Offset: offset}
	if !parsed || epoch == 0 || p.String() != cursor {
		return Position{}, false
	}
	return p, true
}
