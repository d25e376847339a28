package redisstore_test

import (
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/redis/rueidis"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/tests/redistest"
)

// fixture is a server with the keys that a release has written.
type fixture struct {
	*redistest.Server

	commands [][]string
	cursors  map[string][]string // that the release has returned for its publishes, by the name of the history
}

// word matches an argument of a command, which has Go's quotes if it needs any.
var word = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|\S+`)

// loadFixture starts a server, and runs the commands in a file of testdata. They set no expiry.
//
// A history names the Redis process that it has seen last, and ends after a restart. So the file has placeholders
// for these names, and the keys look as if this server had received them from the release.
func loadFixture(t *testing.T, release string) *fixture {
	t.Helper()
	f := &fixture{Server: redistest.Start(t), cursors: map[string][]string{}}
	text, err := os.ReadFile("testdata/keys-" + release + ".txt")
	if err != nil {
		t.Fatal(err)
	}

	client, err := rueidis.NewClient(rueidis.ClientOption{
		InitAddress: []string{f.Host + ":6379"}, ForceSingleClient: true, DisableCache: true,
	})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()

	for line := range strings.Lines(f.processNames(t).Replace(string(text))) {
		if rest, found := strings.CutPrefix(line, "# cursors of "); found {
			fields := strings.Fields(rest)
			f.cursors[fields[0]] = fields[1:]
		}
		if line[0] == '#' {
			continue
		}

		command := word.FindAllString(line, -1)
		for i, quoted := range command {
			if plain, err := strconv.Unquote(quoted); err == nil {
				command[i] = plain
			}
		}
		if err := client.Do(t.Context(), client.B().Arbitrary(command...).Build()).Error(); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		f.commands = append(f.commands, command)
	}
	return f
}

func (f *fixture) processNames(t *testing.T) *strings.Replacer {
	t.Helper()
	info := f.Do(t, "INFO")
	field := func(pattern string) string { return regexp.MustCompile(pattern).FindStringSubmatch(info)[1] }

	return strings.NewReplacer(
		"$REPLID", field(`master_replid:(\w{16})`),
		"$RUN_ID", field(`run_id:(\w+)`),
		"$LUA", f.Do(t, "EVAL return(tostring(redis)) 0"),
	)
}

// position parses the cursor of the nth publish to a history. The first is number 1.
func (f *fixture) position(t *testing.T, name string, n uint64) channel.Position {
	t.Helper()
	cursor := f.cursors[name][n-1]
	at, ok := channel.ParsePosition(cursor)
	if !ok || at.Offset != n || at.String() != cursor {
		t.Fatalf("the cursor %s of publish %d has the position %+v", cursor, n, at)
	}
	return at
}

// values returns the strings that the release has stored under the keys that contain a text.
func (f *fixture) values(t *testing.T, text string) map[string]string {
	t.Helper()
	found := map[string]string{}
	for _, command := range f.commands {
		if command[0] == "SET" && strings.Contains(command[1], text) {
			found[command[1]] = command[2]
		}
	}

	if len(found) == 0 {
		t.Fatalf("no key contains %q", text)
	}
	return found
}
