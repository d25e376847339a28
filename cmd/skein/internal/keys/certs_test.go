package keys

import (
	"os"
	"testing"
	"time"
)

func TestBackendsReceiveOnlyTheAuthority(t *testing.T) {
	order := certRequest{names: []string{"router"}, dir: t.TempDir(), trust: t.TempDir()}
	_, err := order.fill(time.Hour, time.Now())
	if files, _ := os.ReadDir(order.trust); err != nil || len(files) != 1 || files[0].Name() != "ca.crt" {
		t.Errorf("got %v, %v", files, err)
	}
}
