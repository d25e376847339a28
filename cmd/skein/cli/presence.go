package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	"github.com/skein-mesh/skein/pkg/channel"
	presencev1 "github.com/skein-mesh/skein/proto/gen/skein/presence/v1"
)

func presenceCommand(out *output.Printer, api *command.Client) *cobra.Command {
	var users []string
	count, watch := false, false
	cmd := &cobra.Command{
		Use:   "presence TOPIC",
		Short: "Show the users online in a topic",
		Long: "Lists the users who are online in a topic, by their presence keys. --watch also prints each change, and --count only\n" +
			"the number of users. With --user instead of a topic, it reports whether these users are online in any topic.",
		Example: "  skein presence presence:lobby\n" +
			"  skein presence presence:lobby --watch\n" +
			"  skein presence --user ada --user bob",
		Args: command.Exactly("TOPIC?"), ValidArgsFunction: command.CompleteFirst(api, command.OfferTopics),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkPresence(args, users, count, watch); err != nil {
				return command.Usage(cmd, err)
			}
			return api.With(cmd.Context(), api.Router, func(router command.Conn) error {
				c := presenceClient{presencev1.NewPresenceServiceClient(router), router.Target()}
				switch {
				case len(users) > 0:
					return online(cmd.Context(), out, c, users)
				case watch:
					return watchPresence(cmd.Context(), out, c, args[0])
				case count:
					return countPresence(cmd.Context(), out, c, args[0])
				}
				return listPresence(cmd.Context(), out, c, args[0])
			})
		},
	}

	cmd.Flags().BoolVar(&watch, "watch", false, "print the list, and then each change until ctrl-C")
	cmd.Flags().BoolVar(&count, "count", false, "print only the number of users and channels")
	cmd.Flags().StringArrayVar(&users, "user", nil, "report whether this user is online in any topic; repeat the flag for more. a,b means two users, unless one with this name is online")
	return cmd
}

// checkPresence returns the first mistake in the arguments.
func checkPresence(args, users []string, count, watch bool) error {
	hasMode := count || watch
	switch {
	case len(args) == 0 && len(users) == 0:
		return errors.New("missing argument: TOPIC, or --user USER")
	case len(args) > 0 && len(users) > 0:
		return errors.New("use either TOPIC or --user")
	case count && watch, len(users) > 0 && hasMode:
		return errors.New("count, watch, user: use one of them")
	case len(args) > 0:
		return channel.ValidateTopic(args[0])
	}
	return nil
}

// presenceClient calls one router, which forwards the calls to a presence instance.
type presenceClient struct {
	presencev1.PresenceServiceClient

	target string
}

// user is one channel of an online user.
type user struct {
	Key     string          `json:"key"                col:"user"`
	Ref     string          `json:"ref"                col:"ref"`
	RefPrev string          `json:"ref_prev,omitempty"`
	Meta    json.RawMessage `json:"meta"`
	Text    string          `json:"-"                  col:"meta"`
}

func newUsers(all []*presencev1.Presence) []user {
	users := make([]user, 0, len(all))
	for _, p := range all {
		users = append(users, user{p.GetKey(), p.GetRef(), p.GetRefPrev(), json.RawMessage(p.GetMeta()), p.GetMeta()})
	}
	return users
}

func listPresence(ctx context.Context, out *output.Printer, c presenceClient, topic string) error {
	var users []user
	for token, more := "", true; more; {
		page, err := c.List(ctx, &presencev1.ListRequest{Topic: topic, PageToken: token})
		if err != nil {
			return fmt.Errorf("list the users in %q through %s: %w", topic, c.target, err)
		}
		users = append(users, newUsers(page.GetPresences())...)
		token = page.GetNextPageToken()
		more = token != ""
	}

	return out.Print(append([]user{}, users...), output.RowsOr(users, fmt.Sprintf("No user is online in %q. Only namespaces with presence.key list their users.", topic)))
}

func countPresence(ctx context.Context, out *output.Printer, c presenceClient, topic string) error {
	resp, err := c.Count(ctx, &presencev1.CountRequest{Topics: []string{topic}})
	if err != nil {
		return fmt.Errorf("count the users in %q through %s: %w", topic, c.target, err)
	}
	if len(resp.GetCounts()) != 1 {
		return fmt.Errorf("count the users in %q through %s: the response has %s", topic, c.target, output.Counted(len(resp.GetCounts()), "count"))
	}

	n := resp.GetCounts()[0]
	return out.Print(map[string]any{"topic": topic, "users": n.GetKeys(), "channels": n.GetPresences()},
		fmt.Sprintf("%s with %s in %q.", output.Counted(n.GetKeys(), "user"), output.Counted(n.GetPresences(), "channel"), topic))
}

// onlineUser reports whether a user is online in any topic.
type onlineUser struct {
	User   string `json:"user"   col:"user"`
	Online bool   `json:"online" col:"online"`
}

var plainList = regexp.MustCompile(`^[^\s",]+(,[^\s",]+)+$`)

// splitUsers splits values such as ada,bob, unless they are the name of an online user.
func splitUsers(values, online []string) []string {
	var users []string
	for _, value := range values {
		if plainList.MatchString(value) && !slices.Contains(online, value) {
			users = append(users, strings.Split(value, ",")...)
		} else {
			users = append(users, value)
		}
	}
	return users
}

// online prints whether users are online. A value such as ada,bob can be a list or one name, so the request asks for
// both, and the response decides.
func online(ctx context.Context, out *output.Printer, c presenceClient, values []string) error {
	const maxKey = 255 // bytes; a longer value can only be a list
	users := splitUsers(values, nil)
	for _, value := range values {
		if plainList.MatchString(value) && len(value) <= maxKey {
			users = append(users, value)
		}
	}

	found, err := c.IsOnline(ctx, &presencev1.IsOnlineRequest{Keys: users})
	if err != nil {
		return fmt.Errorf("find the users through %s: %w", c.target, err)
	}

	var rows []onlineUser
	for _, user := range splitUsers(values, found.GetOnline()) {
		rows = append(rows, onlineUser{user, slices.Contains(found.GetOnline(), user)})
	}
	return out.Print(rows)
}

// presenceChange is one change of a topic.
type presenceChange struct {
	Time   time.Time `json:"time"`
	State  bool      `json:"state,omitempty"` // joins is the complete list
	Joins  []user    `json:"joins"`
	Leaves []user    `json:"leaves"`
}

func watchPresence(ctx context.Context, out *output.Printer, c presenceClient, topic string) error {
	stream, err := c.Watch(ctx, &presencev1.WatchRequest{Topic: topic})
	for err == nil {
		var r *presencev1.WatchResponse
		r, err = stream.Recv()
		if err != nil {
			break
		}

		change := presenceChange{time.Now(), r.GetState(), newUsers(r.GetJoins()), newUsers(r.GetLeaves())}
		if err := out.PrintEach(change, change.text()...); err != nil {
			return err
		}
	}

	switch {
	case ctx.Err() != nil:
		return nil //nolint:nilerr // ctrl-C ends the command
	case errors.Is(err, io.EOF):
		return fmt.Errorf("%s ended the stream; it may be restarting, try again", c.target)
	}
	return fmt.Errorf("watch %q through %s: %w", topic, c.target, command.Plain(err))
}

// text returns a line for each user: = for the initial list, + for joins and - for leaves.
func (c presenceChange) text() []any {
	sign := "+"
	if c.State {
		sign = "="
	}

	text := []any{}
	for _, side := range []struct {
		sign  string
		users []user
	}{{sign, c.Joins}, {"-", c.Leaves}} {
		for _, u := range side.users {
			text = append(text, fmt.Sprintf("%s %s %s %s", c.Time.Format("15:04:05.000"), side.sign, u.Key, u.Text))
		}
	}
	return text
}
