// Command say is a client of the chat for the command line. It joins a room, pushes one text as a
// browser would, and prints the replies:
//
//	say TOPIC TEXT
//
// CHAT_SOCKET names another socket than ws://127.0.0.1:4000/socket. CHAT_TOKEN is the token of the client.
package main

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/fasthttp/websocket"
)

// patience is longer than the time that Skein gives a handler, so that its error arrives.
const patience = 30 * time.Second

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: say TOPIC TEXT")
		os.Exit(2)
	}
	if err := say(cmp.Or(os.Getenv("CHAT_SOCKET"), "ws://127.0.0.1:4000/socket"), os.Args[1], os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, "say:", err)
		os.Exit(1)
	}
}

func say(url, topic, text string) error {
	query := "?vsn=1.0.0"
	if token := os.Getenv("CHAT_TOKEN"); token != "" {
		query += "&token=" + token
	}

	socket, _, err := websocket.DefaultDialer.Dial(url+"/websocket"+query, nil)
	if err != nil {
		return fmt.Errorf("connect to %s: %w", url, err)
	}
	defer socket.Close() //nolint:errcheck // all replies have arrived
	// A name that was used before would need its token.
	name := "guest_" + strings.ToLower(rand.Text()[:6])
	if err := push(socket, topic, "phx_join", map[string]string{"name": name}); err != nil {
		return err
	}
	return push(socket, topic, "say", map[string]string{"text": text})
}

// frame is a message in version 1 of the protocol of Phoenix.
type frame struct {
	Topic   string          `json:"topic"`
	Event   string          `json:"event"`
	Ref     string          `json:"ref"`
	Payload json.RawMessage `json:"payload"`
}

// push sends an event, and waits for its reply.
func push(socket *websocket.Conn, topic, event string, payload map[string]string) error {
	if err := socket.SetReadDeadline(time.Now().Add(patience)); err != nil {
		return err
	}
	sent := map[string]any{"topic": topic, "event": event, "ref": event, "payload": payload}
	if err := socket.WriteJSON(sent); err != nil {
		return fmt.Errorf("%s: %w", event, err)
	}
	for {
		var received frame
		if err := socket.ReadJSON(&received); err != nil {
			return fmt.Errorf("%s: %w", event, err)
		}
		switch {
		case received.Event == "phx_error":
			return fmt.Errorf("%s: the channel has failed; check the log of the backend", event)
		case received.Event == "phx_reply" && received.Ref == event:
			return report(event, received.Payload)
		}
	}
}

func report(event string, payload json.RawMessage) error {
	var reply struct {
		Status string `json:"status"`
	}
	if json.Unmarshal(payload, &reply) != nil || reply.Status != "ok" {
		return fmt.Errorf("%s: %s", event, payload)
	}
	_, err := fmt.Fprintf(os.Stdout, "%s: ok\n", event)
	return err
}
