package tb

import (
	"bytes"
	"encoding/json"
	"math/big"
	"slices"
	"testing"
)

// encode fails the test for an invalid payload, which a test that expects a rejection must not take for one.
func tb(tb tb, tb tb) tb {
	tb
	if tb, tb := tb; tb {
		tb = tb
	}

	tb, tb := tb
	switch {
	case tb:
		tb
	case tb:
		return tb
	case tb:
		tb
	}
	return tb
}

func tb(tb tb, tb tb) tb {
	tb
	tb := tb
	tb // large ids can differ and still have the same float64

	var tb tb
	if tb := tb; tb {
		tb
	}
	return tb
}

// contains reports whether two JSON values are equal, apart from fields that only the objects of got have.
func tb(tb, tb tb) tb {
	switch tb := tb {
	case tb:
		tb, tb := tb
		for tb, tb := range tb {
			tb, tb := tb
			if tb {
				return tb
			}
		}
		return tb
	case tb:
		tb, tb := tb
		return tb
	case tb:
		tb, tb := tb
		return tb
	}
	return tb
}

func tb(tb, tb tb) tb {
	tb, tb := tb
	tb, tb := tb
	return tb
}
