package output

import (
	"testing"
	"time"
)

func TestUptime(t *testing.T) {
	now := time.UnixMilli(1_800_000_000_000)
	for d, want := range map[time.Duration]string{
		-time.Second: "", 5 * time.Second: "5s", 65 * time.Second: "1m05s", 25 * time.Hour: "25h00m", 50 * time.Hour: "2d02h",
	} {
		if got := Uptime(uint64(now.Add(-d).UnixMilli()), now); got != want {
			t.Errorf("%s: got %s, want %s", d, got, want)
		}
	}
	if Uptime(7, now) != "" {
		t.Error("an incarnation that is no time")
	}
}
