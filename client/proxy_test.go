package client_test

import (
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/client"
)

// Go reads the variables of proxies once, so the test starts itself again with them.
func TestOnlyOtherMachinesAreReachedThroughTheProxy(t *testing.T) {
	if targets := os.Getenv("TEST_DIRECT_TARGETS"); targets != "" {
		publishBehindProxy(t, strings.Fields(targets))
		return
	}
	tunnels := make(chan string, 1)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case tunnels <- r.Host:
		default:
		}
		w.WriteHeader(http.StatusForbidden)
	}))
	defer proxy.Close()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	go server.Serve(listener)
	defer server.Stop()

	_, port, _ := net.SplitHostPort(listener.Addr().String())
	targets := strings.ReplaceAll("127.0.0.1:P localhost:P 0.0.0.0:P dns:///0.0.0.0:P", "P", port)
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run", "^"+t.Name()+"$")
	child.Env = []string{"HTTPS_PROXY=" + proxy.URL, "TEST_DIRECT_TARGETS=" + targets}
	if out, err := child.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if first := <-tunnels; first != "router.invalid:5000" {
		t.Errorf("the proxy was asked for %s", first)
	}
}

func publishBehindProxy(t *testing.T, direct []string) {
	publish := func(target string, timeout time.Duration) error {
		c, err := client.New([]string{target}, client.Options{Timeout: timeout})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		_, err = c.Publish(t.Context(), "room:1", "e", struct{}{})
		return err
	}
	for _, target := range direct {
		if err := publish(target, time.Minute); status.Code(err) != codes.Unimplemented { // the server has no service
			t.Fatalf("%s: %v", target, err)
		}
	}
	for timeout := 100 * time.Millisecond; timeout < time.Minute; timeout *= 2 {
		if err := publish("router.invalid:5000", timeout); strings.Contains(err.Error(), "403") {
			return
		}
	}
	t.Error("the proxy has not refused the other machine")
}
