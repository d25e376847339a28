package edge

import (
	"errors"
	"slices"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/hostcheck"
)

// omissions returns the decisions about access that the sources of c leave out. Each namespace reports its own.
func (c Config) omissions() error {
	var all []error

	// Without the option, skein serve has no namespaces, and the other programs have those that open every topic.
	hasOpenDefault := c.Omits("namespaces") && len(c.Namespaces) > 0
	_, _, invalid := cluster.SplitHostPort(c.Listen) // that has an error of its own
	exposed := invalid == nil && !hostcheck.Loopback(c.Listen)
	localTrial := (c.Demo || c.Development) && !exposed
	if hasOpenDefault && !localTrial {
		all = append(all, conf.OmissionError{
			Missing: "namespaces: the list is missing, which only a demo on a loopback address can do without",
			Closed:  "the topics of your application, such as `namespaces: [{topics: \"user:{sub}\", push: deny}]`",
			Allows:  "every client may read and write all topics",
			Open: "`namespaces: [{topics: \"*\", join: open, push: relay}, " +
				"{topics: \"presence:*\", join: open, push: relay, " +
				"presence: {key: params.user_id, meta: [\"meta.*\", online_at]}}]`",
		})
	}

	if c.omitsConnect() {
		all = append(all, c.omittedConnect())
	}

	if c.JWKS != "" && len(c.Audience) == 0 {
		all = append(all, conf.OmissionError{
			Missing: "token-audience: the list is missing, which a configuration with token-jwks needs",
			Closed:  "`token_audience: AUDIENCE`, with the claim aud of your tokens",
			Allows:  "every token that these keys have signed is valid here, even one for another application",
			Open:    "`token_audience: \"*\"`",
		})
	}
	return errors.Join(all...)
}

// omitsConnect reports whether clients can log in, but some mount does not say whether they must.
func (c Config) omitsConnect() bool {
	hasLogin := c.Sockets.Enabled() || c.ConnectHandler != ""
	if !hasLogin || !c.Omits("connect") {
		return false
	}

	c.Connect = "" // so that mounts inherit nothing
	return slices.ContainsFunc(c.mounts(), func(m Mount) bool { return m.Connect == "" })
}

func (c Config) omittedConnect() conf.OmissionError {
	login, closed, allows := "token keys", "`connect: token`", "guests may connect without a login"
	if c.ConnectHandler != "" {
		login, closed = "a connect handler", "`connect: handler`"
		allows = "every client may connect without a call of that handler"
	}

	return conf.OmissionError{
		Missing: "connect: the rule is missing, which a configuration with " + login + " needs",
		Closed:  closed,
		Allows:  allows,
		Open:    "`connect: open`",
	}
}
