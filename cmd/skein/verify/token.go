package verify

import (
	"encoding/json"
	"fmt"
	"net/url"
	"time"

	"github.com/skein-mesh/skein/internal/keyfile"
)

// renewalRef is the ref of a push with a new token.
const renewalRef = "token"

// address returns the URL of the next socket, with the current token.
func (c *client) address() (string, error) {
	if c.run.options.TokenFile == "" {
		return c.url, nil
	}
	token, err := c.run.token()
	return c.url + "&token=" + url.QueryEscape(token), err
}

func (r *run) token() (string, error) {
	token, err := keyfile.Secret(r.options.TokenFile)
	if err != nil {
		return "", fmt.Errorf("token-file: %w", err)
	}
	return token, nil
}

// renew sends the current token for a channel, unless the channel has ended. Without a usable
// token, it tries again.
func (c *client) renew(topic int, joinRef string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if ch := c.channels[topic]; c.run.options.TokenFile == "" || ch.ref != joinRef || !ch.joined {
		return
	}

	token, err := c.run.token()
	if err != nil {
		c.rejected = err
		c.renewLater(topic, joinRef)
		return
	}

	payload, _ := json.Marshal(map[string]string{"token": token}) //nolint:errchkjson // cannot fail for strings
	c.sendLocked(joinRef, renewalRef, c.run.topic(topic), "skein:token", payload)
}

func (c *client) renewLater(topic int, joinRef string) {
	time.AfterFunc(rejoinDelay, func() { c.renew(topic, joinRef) })
}
