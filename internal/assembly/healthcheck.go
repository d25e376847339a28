package assembly

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"
)

// timeout limits the check. It is below the timeouts of container engines, so that they
// show the reason of the failure instead of a timeout.
const timeout = 2 * time.Second

// maxReason is the maximum number of bytes of a response that an error contains.
const maxReason = 1 << 10

// Healthcheck returns nil if the process with the given admin address is ready. Otherwise, the
// error contains the response of the process, or the reason why there is no response.
func Healthcheck(ctx context.Context, admin string) error {
	target, err := target(admin)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+target+"/readyz", http.NoBody)
	if err != nil {
		return fmt.Errorf("healthcheck: %w", err)
	}

	// A proxy from the environment cannot reach a process on this host.
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Do(request)
	if err != nil {
		return fmt.Errorf("healthcheck: %w", err)
	}
	defer func() { _ = response.Body.Close() }() // the rest is not needed

	reason, _ := io.ReadAll(io.LimitReader(response.Body, maxReason))
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("not ready: %s", strings.TrimSpace(string(reason)))
	}
	return nil
}

// target returns the address for requests from the same host.
func target(admin string) (string, error) {
	if admin == "" {
		return "", errors.New("healthcheck: admin is empty; set it to the address of the admin port")
	}

	host, port, err := net.SplitHostPort(admin)
	if err != nil {
		return "", fmt.Errorf("healthcheck: admin: %w", err)
	}
	ip := net.ParseIP(host)
	unspecified := ip != nil && ip.IsUnspecified()
	if host == "" || unspecified {
		host = "localhost"
	}
	return net.JoinHostPort(host, port), nil
}
