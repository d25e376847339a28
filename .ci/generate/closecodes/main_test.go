package main

import (
	"io"
	"os"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/pkg/phx"
)

func TestPageListsEveryEnding(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/close-codes.md")
	if err != nil {
		t.Fatal(err)
	}
	var want strings.Builder
	if err := write(&want, phx.Endings[:]); err != nil {
		t.Fatal(err)
	}
	if string(page) != want.String() {
		t.Error("close-codes.md is out of date: run make gen")
	}
}

func TestNewEndingNeedsAdvice(t *testing.T) {
	err := write(io.Discard, []phx.EndingInfo{{Reason: "new"}})
	if err == nil || !strings.Contains(err.Error(), `"new" has no advice`) {
		t.Errorf("got the error %v", err)
	}
}
