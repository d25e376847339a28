package phx

import (
	"bytes"
	"math"
)

// number consumes a number. Phoenix converts every number with a fraction or an exponent
// to a float64, and rejects numbers that do not fit. Integers can have any size.
func (s *scanner) number() bool {
	if s.at(s.pos) == '-' {
		s.pos++
	}
	start := s.pos
	if s.at(s.pos) == '0' {
		s.pos++
	} else if !s.digits() {
		return false
	}

	point := s.pos
	float := false
	if s.at(s.pos) == '.' {
		s.pos++
		float = s.digits()
		if !float {
			return false
		}
	}

	mantissa, exponent := s.data[start:s.pos], 0
	if c := s.at(s.pos); c == 'e' || c == 'E' {
		s.pos++
		exponent, float = s.exponent()
		if !float {
			return false
		}
	}

	return !float || s.tolerant || finite(mantissa, point-start+exponent)
}

// digits consumes at least one digit.
func (s *scanner) digits() bool {
	start := s.pos
	for s.pos < len(s.data) && s.data[s.pos] >= '0' && s.data[s.pos] <= '9' {
		s.pos++
	}
	return s.pos > start
}

// exponent consumes an optional sign and at least one digit. It returns a large
// number instead of one that does not fit.
func (s *scanner) exponent() (n int, ok bool) {
	sign := s.at(s.pos)
	if sign == '+' || sign == '-' {
		s.pos++
	}

	start := s.pos
	if !s.digits() {
		return 0, false
	}
	for _, c := range s.data[start:s.pos] {
		if n < math.MaxInt/20 {
			n = 10*n + int(c-'0')
		}
	}

	if sign == '-' {
		n = -n
	}
	return n, true
}

// overflow is the smallest positive integer that rounds to infinity: the middle
// between the largest float64 and 2 to the power of 1024.
const overflow = "1797693134862315807937289714053034150799341327100378269361737789804449682927647509466490179775872070963" +
	"3028641669288791094655554785194040263065748867150582068190890200070838367627385484581771153176447573027" +
	"0069855571366959622842914819860834936475292719074168444365510704342711559699508093042880177904174497792"

// finite reports whether a number fits into a float64. point is the position of the
// decimal point after the exponent was applied, in digits from the start of the mantissa.
// finite compares digits instead of parsing the number, because strconv.ParseFloat takes
// 100 times as long for a number in the middle between two floats.
func finite(mantissa []byte, point int) bool {
	if point < len(overflow) {
		return true
	}

	digits := bytes.TrimLeft(mantissa, "0.")
	point -= len(mantissa) - len(digits)
	if bytes.IndexByte(mantissa[:len(mantissa)-len(digits)], '.') >= 0 {
		point++ // the decimal point is not a digit
	}
	if len(digits) == 0 || point != len(overflow) {
		return len(digits) == 0 || point < len(overflow)
	}

	same := 0 // leading digits that equal those of overflow
	for _, c := range digits {
		switch {
		case c == '.':
		case same == len(overflow):
			return false
		case c != overflow[same]:
			return c < overflow[same]
		default:
			same++
		}
	}
	return same < len(overflow)
}
