package webhook

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

// EmptyList is how errors and log lines describe the body [].
const EmptyList = "the body [] instead of {}"

// emptyForm describes a body without fields that is no JSON object. It returns "" for other bodies.
func emptyForm(code int, body []byte) string {
	switch string(body) {
	case "":
		return "an empty body"
	case emptyArray:
		return EmptyList
	case "null", http.StatusText(code): // the last one is sendStatus of Express
		return "the body " + string(body)
	}
	return ""
}

// acknowledge checks the response to a call that decides nothing. Only durable calls depend on it, because
// they are repeated until they are acknowledged.
func (c *Conn) acknowledge(ctx context.Context, at endpoint, code int, body []byte) error {
	object := bytes.HasPrefix(body, []byte("{")) && json.Valid(body)
	if object && c.cfg.Ignored != nil {
		c.cfg.Ignored(ctx, at.Kind, body)
	}

	if object || !at.Durable {
		return nil
	}
	return c.consent(ctx, at, code, cmp.Or(emptyForm(code, body), "no JSON object"))
}

// consent decides whether a successful response without a JSON object counts as a yes. form describes its body. Web
// servers send such responses without calling the handler, as Caddy does for an unknown host, so strict rejects them.
func (c *Conn) consent(ctx context.Context, at endpoint, code int, form string) error {
	if code == http.StatusNoContent {
		return nil
	}

	response := fmt.Sprintf("POST %s returned status %d with %s", at.path, code, form)
	if at.settings.Strict {
		return InvalidError{"body", "strict requires a JSON object or status 204, but " + response}
	}
	c.loose.Used(ctx, c.cfg.Log, response+", which counted as a yes")
	return nil
}

// LooseFindings describes the recent responses that strict would have rejected.
func (c *Conn) LooseFindings(target string) []*adminv1.Finding {
	if c.cfg.Settings().Strict {
		return nil
	}
	return c.loose.Findings(target,
		"If a web server sends this in place of the handler "+target+", every client is allowed, and messages are lost.",
		"Check that the calls reach your application, and let it respond with a JSON object or status 204. "+
			"In PHP, encode new stdClass for {}.")
}
