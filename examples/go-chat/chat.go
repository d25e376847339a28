package main

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/skein-mesh/skein/client/handler"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
)

const (
	privatePrefix = "room:private:"
	historyLength = 20
	longestText   = 500 // bytes
)

var (
	banned   = regexp.MustCompile(`(?i)\b(spam|scam)\b`)
	goodName = regexp.MustCompile(`^[a-z0-9_]{1,20}$`)
)

// chat implements the rules of the chat. It keeps all rooms in memory, so run only one
// instance.
type chat struct {
	secret []byte // signs tokens; changes with each start

	// mu guards the fields below.
	mu    sync.Mutex
	names map[string]bool // names that have a token
	rooms map[string]*room
}

// room is one topic.
type room struct {
	guests  map[string]bool // users who may join a private room; nil if the room is public
	history []message
}

// message is one message, as clients receive it. A client that joins can receive a new
// message twice, in the history and as a broadcast. It detects this by the id.
type message struct {
	ID   string    `json:"id"`
	From string    `json:"from"`
	Text string    `json:"text"`
	At   time.Time `json:"at"`
}

// assigns is the data that Skein stores for each channel, and sends with every call.
type assigns struct {
	Name string `json:"name"`
}

// claims is empty, because this chat does not use Skein's tokens.
type claims struct{}

func newChat(secret []byte) handlerv1.ChannelHandlerServer {
	c := &chat{secret: secret, names: map[string]bool{}, rooms: map[string]*room{}}
	service := handler.New(
		handler.OnJoin("*", c.join),
		handler.OnPush("*", "say", c.say),
		handler.OnPush("*", "invite", c.invite),
		handler.OnPush("*", "*", func(context.Context, *handler.Push[claims], input) error {
			return handler.Reject("unknown event: use say or invite")
		}),
	)
	return ownReasons{service}
}

// join decides whether a client may join a room. The first join with a name needs no
// token, and the reply contains one.
func (c *chat) join(_ context.Context, join *handler.Join[claims], user login) error {
	if !goodName.MatchString(user.Name) {
		return handler.Reject(badName)
	}

	c.mu.Lock()
	defer c.mu.Unlock()

	if user.Token == "" && c.names[user.Name] {
		return handler.Reject("this name is in use: join with its token")
	}
	if user.Token != "" && !hmac.Equal([]byte(user.Token), []byte(c.token(user.Name))) {
		return handler.Reject("the token does not match the name")
	}

	room := c.room(join.Topic, user.Name)
	if room.guests != nil && !room.guests[user.Name] {
		return handler.Reject("this room is private: a member has to invite you")
	}

	c.names[user.Name] = true
	join.Reply(map[string]any{"token": c.token(user.Name)})
	join.Assign(assigns{user.Name})
	join.Send("history", map[string]any{"messages": room.history})
	join.Track(user.Name, map[string]any{"since": time.Now()})
	return nil
}

// room returns the room of a topic, and creates it if necessary. The user who creates a
// private room is its first guest.
func (c *chat) room(topic, name string) *room {
	found := c.rooms[topic]
	if found == nil {
		found = &room{history: []message{}}
		if strings.HasPrefix(topic, privatePrefix) {
			found.guests = map[string]bool{name: true}
		}
		c.rooms[topic] = found
	}
	return found
}

func (c *chat) token(name string) string {
	mac := hmac.New(sha256.New, c.secret)
	mac.Write([]byte(name))
	return hex.EncodeToString(mac.Sum(nil))
}

// say broadcasts a text to all clients in the room, including the sender.
func (c *chat) say(_ context.Context, push *handler.Push[claims], in input) error {
	var from assigns
	if err := push.Assigns(&from); err != nil {
		return err
	}

	switch {
	case in.Text == "" || len(in.Text) > longestText:
		return handler.Reject("the text must have 1 to 500 bytes")
	case banned.MatchString(in.Text):
		return handler.Reject("the text contains a banned word")
	}

	c.mu.Lock()
	defer c.mu.Unlock()

	m := message{ID: rand.Text(), From: from.Name, Text: in.Text, At: time.Now()}
	room := c.room(push.Topic, from.Name)
	room.history = append(room.history, m)
	room.history = room.history[max(0, len(room.history)-historyLength):]
	push.Broadcast("said", m)
	return nil
}

// invite lets another user join a private room.
func (c *chat) invite(_ context.Context, push *handler.Push[claims], in input) error {
	var from assigns
	if err := push.Assigns(&from); err != nil {
		return err
	}

	c.mu.Lock()
	defer c.mu.Unlock()

	room := c.room(push.Topic, from.Name)
	switch {
	case room.guests == nil:
		return handler.Reject("this room is public")
	case !goodName.MatchString(in.Name):
		return handler.Reject("invite needs a valid name")
	}

	room.guests[in.Name] = true
	return nil
}
