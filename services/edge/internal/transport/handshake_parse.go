package transport

import (
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/skein-mesh/skein/pkg/phx"
)

// ParamsVersion calls [phx.ParseVersion] with the parameter vsn. If it is repeated, the last
// value is used, as in Phoenix. Lists and maps, such as vsn[]=2.0.0, are not supported.
func ParamsVersion(params url.Values) (phx.Version, bool) {
	for name := range params {
		if strings.HasPrefix(name, "vsn[") {
			return 0, false
		}
	}

	given := params["vsn"]
	if len(given) == 0 {
		return phx.ParseVersion("", false)
	}
	return phx.ParseVersion(given[len(given)-1], true)
}

var errParams = errors.New("the query is not percent-encoded UTF-8")

// ParseParams parses the query of a URL. It returns an error for invalid encodings, for
// which Phoenix responds with status 400.
func ParseParams(query string) (url.Values, error) {
	params := url.Values{}
	for pair := range strings.SplitSeq(query, "&") {
		if pair == "" {
			continue
		}

		encodedName, encodedValue, _ := strings.Cut(pair, "=")
		name, err := url.QueryUnescape(encodedName)
		if err != nil || !utf8.ValidString(name) {
			return nil, errParams
		}
		value, err := url.QueryUnescape(encodedValue)
		if err != nil || !utf8.ValidString(value) {
			return nil, errParams
		}
		params.Add(name, value)
	}
	return params, nil
}

// Subprotocols contains the values of Sec-WebSocket-Protocol.
type Subprotocols struct {
	Offered []string // without the element that contains the token
	Token   string   // authToken of phoenix.js, or ""
}

// ParseSubprotocols parses the lines of a Sec-WebSocket-Protocol header.
func ParseSubprotocols(lines []string) (Subprotocols, error) {
	var s Subprotocols
	for p := range HeaderList(lines) {
		token, ok, err := phx.BearerToken(p)
		switch {
		case err != nil:
			return Subprotocols{}, err
		case !ok:
			s.Offered = append(s.Offered, p)
		case s.Token == "":
			s.Token = token
		}
	}
	return s, nil
}

// Choose returns the subprotocol for the response: the first configured one that the
// client offers. If there is none, it is "phoenix" if the client offers it together with
// a token, otherwise "". ok is false if subprotocols are configured and offered, but none
// of them match.
func (s Subprotocols) Choose(configured []string) (chosen string, ok bool) {
	for _, c := range configured {
		if slices.Contains(s.Offered, c) {
			return c, true
		}
	}
	if s.Token != "" && slices.Contains(s.Offered, "phoenix") {
		return "phoenix", true
	}
	return "", len(configured) == 0 || len(s.Offered) == 0
}

// HeaderList yields the non-empty elements of a comma-separated header, from all its lines.
func HeaderList(lines []string) func(yield func(string) bool) {
	return func(yield func(string) bool) {
		for _, line := range lines {
			for element := range strings.SplitSeq(line, ",") {
				element = strings.Trim(element, " \t")
				if element != "" && !yield(element) {
					return
				}
			}
		}
	}
}

// Visible reports whether handlers may receive a header. These are the headers in
// Phoenix's connect_info, so cookies are excluded. Secret headers of long-poll are
// excluded, too; the token is in [Request.AuthToken].
func Visible(name string) bool {
	is := func(lower string) bool { return len(name) == len(lower) && strings.EqualFold(name, lower) }
	begins := func(lower string) bool { return strings.EqualFold(name[:min(len(name), len(lower))], lower) }
	if begins("x-") {
		return !strings.EqualFold(name, "x-phoenix-authtoken") && !strings.EqualFold(name, "x-phoenix-longpoll-token")
	}
	return begins("sec-websocket-") || is("origin") || is("user-agent") || is("traceparent") || is("tracestate")
}

// VisibleHeader returns a copy of the headers that handlers may receive. Values are
// converted to valid UTF-8, and the token is removed from Sec-WebSocket-Protocol.
func VisibleHeader(h http.Header) http.Header {
	visible := http.Header{}
	for name, values := range h {
		if !Visible(name) {
			continue
		}
		name = http.CanonicalHeaderKey(strings.ToValidUTF8(name, ""))
		for _, v := range values {
			visible[name] = append(visible[name], strings.ToValidUTF8(v, "\ufffd"))
		}
	}

	const protocol = "Sec-Websocket-Protocol" // in the canonical form
	offered := visible[protocol]
	delete(visible, protocol)
	var rest []string
	for p := range HeaderList(offered) {
		if !strings.HasPrefix(p, phx.TokenPrefix) {
			rest = append(rest, p)
		}
	}
	if len(rest) > 0 {
		visible.Set(protocol, strings.Join(rest, ", "))
	}
	return visible
}
