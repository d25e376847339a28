package outbox

import (
	"errors"
	"io/fs"
	"log/slog"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/skein-mesh/skein/pkg/conf"
	"github.com/skein-mesh/skein/pkg/hostcheck"
)

// Options are the options of a reader, in every command that can run one.
type Options struct {
	Database       string        `conf:"database"        usage:"URL of the PostgreSQL database, such as postgres://skein@db/app; use SKEIN_DATABASE instead to hide its password from other users of this machine" secret:"true"`
	NotifyDatabase string        `conf:"notify-database" usage:"URL of the same database for LISTEN; set it to a direct connection if database is a pooler, so that rows do not wait for poll" secret:"true"`
	Poll           time.Duration `conf:"poll"            usage:"time after which the table is read without a notification; lower it if no connection can use LISTEN"`
}

// DefaultOptions returns the options of a reader without a database.
func DefaultOptions() Options { return Options{Poll: 250 * time.Millisecond} }

// Validate returns all errors in o. It accepts an empty database.
func (o *Options) Validate() error {
	var problems conf.Problems
	problems.Check(o.Poll > 0, "poll: must be positive, such as 250ms, got %s", o.Poll)
	for _, option := range [][2]string{{"database", o.Database}, {"notify-database", o.NotifyDatabase}} {
		_, err := parseURL(option[1])
		problems.Check(option[1] == "" || err == nil, "%s: %w", option[0], err)
	}
	return problems.Err()
}

// Config contains the options of skein outbox, except those that every command has.
type Config struct {
	Options

	Admin        string          `conf:"admin"         usage:"host:port for /healthz, /readyz and /metrics; empty opens no port"`
	AllowedHosts hostcheck.Names `conf:"allowed-hosts" usage:"public host names in URLs of the admin port, such as metrics.example.com"`
	LogLevel     slog.Level      `conf:"log-level"     usage:"minimum level of log lines: debug, info, warn or error"`
}

// Default returns the default options.
func Default() Config { return Config{Options: DefaultOptions()} }

// Validate returns all errors in c.
func (c *Config) Validate() error {
	return errors.Join(c.Options.Validate(), c.AllowedHosts.Validate())
}

// parseURL returns the settings of a database. Its errors quote no part of the URL, because
// any part of a malformed URL can be the password.
func parseURL(url string) (*pgxpool.Config, error) {
	const example = "postgres://USER:PASSWORD@HOST:5432/DATABASE?sslmode=verify-full" //nolint:gosec // placeholders
	scheme, rest, _ := strings.Cut(url, "://")
	if scheme != "postgres" && scheme != "postgresql" {
		return nil, errors.New("must be a URL such as " + example)
	}
	// The rest of such a password would become the host or the database, which errors name.
	if at := strings.LastIndex(rest, "@"); at >= 0 && strings.ContainsAny(rest[:at], "@/?#") {
		return nil, errors.New("the URL is ambiguous; in names and passwords, write @ as %40, / as %2F, ? as %3F and # as %23")
	}
	config, err := pgxpool.ParseConfig(url)
	if file, ok := errors.AsType[*fs.PathError](err); ok {
		return nil, file
	}
	if err != nil {
		return nil, errors.New("the URL has an invalid port, parameter or % escape; write it like " + example)
	}
	conn := config.ConnConfig
	conn.DefaultQueryExecMode = pgx.QueryExecModeExec // poolers lose prepared statements
	conn.RuntimeParams["client_encoding"] = "UTF8"
	if conn.RuntimeParams["application_name"] == "" {
		conn.RuntimeParams["application_name"] = "skein outbox"
	}
	if conn.ConnectTimeout == 0 {
		conn.ConnectTimeout = 5 * time.Second
	}
	return config, nil
}
