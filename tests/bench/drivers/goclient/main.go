// Goclient measures the Go client for the row trips-backend. Its argument is the address of a router. It must also
// compile with the clients of earlier releases.
package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/skein-mesh/skein/client"
)

func main() {
	if err := serve(context.Background(), os.Args[1]); err != nil { //nolint:forbidigo // this is the program's context
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func serve(ctx context.Context, address string) error {
	c, err := client.New([]string{address}, client.Options{})
	if err != nil {
		return err
	}
	fmt.Fprintln(os.Stdout, "ready")

	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		began := time.Now()
		if err := run(ctx, c, lines.Text()); err != nil {
			return err
		}
		fmt.Fprintln(os.Stdout, time.Since(began).Seconds()*1000)
	}
	return lines.Err()
}

func run(ctx context.Context, c *client.Client, command string) error {
	name, argument, _ := strings.Cut(command, " ")
	if name == "keyed" {
		_, err := c.PublishMessage(ctx, client.Message{Topic: "kept:1", Event: "bench", IdempotencyKey: rand.Text()})
		return err
	}

	n, err := strconv.Atoi(argument)
	if err != nil {
		return err
	}
	if name == "publish" {
		_, err := c.Publish(ctx, "kept:1", "bench", map[string]string{"text": strings.Repeat("x", n)})
		return err
	}

	history, err := c.History(ctx, client.HistoryQuery{Topic: "paged:1", Limit: n})
	if err == nil && len(history.Messages) != n {
		return fmt.Errorf("got %d messages, want %d", len(history.Messages), n)
	}
	return err
}
