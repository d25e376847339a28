package reload

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/skein-mesh/skein/internal/wait"
)

const (
	// requestTime is below the 90 s after which systemd ends the command of a reload.
	requestTime  = 80 * time.Second
	pollInterval = 100 * time.Millisecond
)

// Request sends SIGHUP to the process in the variable MAINPID, and returns an error if that process
// rejects its configuration. A signal has no result, so Request reads the metrics at the admin
// address. Without an address, it only sends the signal.
func Request(ctx context.Context, getenv func(string) string, admin string) error {
	pid, err := strconv.Atoi(getenv("MAINPID"))
	if err != nil || pid <= 0 {
		return errors.New("reload: MAINPID is not the id of a process; systemctl reload sets it, and skein config reload needs none")
	}

	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	before, readErr := readOutcome(ctx, admin)

	process, err := os.FindProcess(pid)
	if err == nil {
		err = process.Signal(syscall.SIGHUP)
	}
	if err != nil {
		return fmt.Errorf("reload: process %d: %w", pid, err)
	}
	if admin == "" {
		return nil
	}

	now := before
	for readErr == nil && now.reloads == before.reloads {
		wait.Sleep(ctx, pollInterval) // if ctx ends, the next call fails
		now, readErr = readOutcome(ctx, admin)
	}

	switch {
	case readErr != nil:
		return fmt.Errorf("reload: the process has the signal, but its result is unknown; read its log: %w", readErr)
	case !now.valid:
		return errors.New("reload: the process has rejected the configuration, and keeps the previous one; its log has the reason")
	}
	return nil
}

// outcome is what the metrics of a process say about its reloads.
type outcome struct {
	reloads float64
	valid   bool
}

func readOutcome(ctx context.Context, admin string) (outcome, error) {
	host, port, err := net.SplitHostPort(admin)
	if err != nil {
		return outcome{}, err
	}
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "localhost"
	}

	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+net.JoinHostPort(host, port)+"/metrics", http.NoBody)
	if err != nil {
		return outcome{}, err
	}
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request) // without a proxy from the environment
	if err != nil {
		return outcome{}, err
	}
	defer response.Body.Close() //nolint:errcheck // it is only read
	if response.StatusCode != http.StatusOK {
		return outcome{}, fmt.Errorf("%s responds with %s", request.URL, response.Status)
	}

	var o outcome
	lines := bufio.NewScanner(response.Body)
	for lines.Scan() {
		line := lines.Text()
		value, _ := strconv.ParseFloat(line[strings.LastIndexByte(line, ' ')+1:], 64) // comments have none
		switch {
		case strings.HasPrefix(line, "skein_config_reloads_total"):
			o.reloads += value
		case strings.HasPrefix(line, "skein_config_valid"):
			o.valid = value == 1
		}
	}
	return o, lines.Err()
}
