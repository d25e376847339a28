package outbox

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/skein-mesh/skein/internal/keyfile"
	"github.com/skein-mesh/skein/internal/rawio"
)

const (
	exampleURL     = "postgres://USER:PASSWORD@HOST:5432/DATABASE?sslmode=verify-full" //nolint:gosec // placeholders
	connectTimeout = 3 * time.Second

	// nonValidating is the class with which JDBC accepts every certificate.
	nonValidating = "org.postgresql.ssl.NonValidatingFactory"
	// checkCertificate is the remedy for [endpoint.skipsCertificateCheck].
	checkCertificate = "set sslmode=verify-full in the URL"
)

var (
	// schemes are those of libpq, JDBC, SQLAlchemy, Django, Ecto and others.
	schemes = regexp.MustCompile(`^(?:jdbc:)?(?:postgres|postgresql|postgis|pgsql|psql|ecto)(?:\+\w+)?://`)
	// keywords recognizes the form "host=db dbname=app" of libpq.
	keywords = regexp.MustCompile(`^(?:\w+\s*=.*\s)?(?:host|dbname|service)\s*=`)
	// secondQuery recognizes parameters such as sslmode=require?user=ada.
	secondQuery = regexp.MustCompile(`=[^&]*\?\w+=`)
	// atInQuery recognizes a URL such as //db/app?user=ada@server.
	atInQuery      = regexp.MustCompile(`^([^@/?#]*@)?[^@/?#]*/[^@?#]*\?\w+=`)
	strayPassword  = regexp.MustCompile(`(?i)(?:password|pwd)\s*=`)
	inlinePassword = regexp.MustCompile(`^\w+://[^/@:]*:[^/@]+@|[?&\s]password\s*=|^password\s*=`)
)

// foreignParameters lists the parameters that only tune another client or its pool, in lower case and without
// underscores. All other unknown ones go to the server, which rejects a misspelled sslmode.
const foreignParameters = `
	keepalives keepalivesidle keepalivesinterval keepalivescount tcpusertimeout fallbackapplicationname
	gssencmode gsslib gssdelegation sslcompression loadbalancehosts
	pgbouncer connectionlimit pooltimeout sockettimeout statementcachesize maxidleconnectionlifetime maxconnectionlifetime
	sslaccept uselibpqcompat querytimeout connectiontimeoutmillis idletimeoutmillis idletimeout maxlifetime max min prepare supa
	pool poolsize maxoverflow poolrecycle poolpreping timeout commandtimeout checkouttimeout reapingfrequency queuetarget queueinterval
	preparedstatements preparedstatementcachesize preparethreshold preparedstatementcachequeries advisorylocks connmaxage connhealthchecks
	encoding charset serverversion binaryparameters applicationname connecttimeout logintimeout tcpkeepalive targetservertype
	reconnect workaround rewritebatchedinserts stringtype defaultrowfetchsize preferquerymode useunicode characterencoding`

// endpoint contains the settings of a database.
type endpoint struct {
	*pgxpool.Config

	searchPath    string // "" for that of the user
	schema        string // quoted; "" unless the parameter schema names it
	fixedPassword bool   // only a restart can replace it
}

// parseURL reads a URL, and the files that it names. Its errors quote no part of the URL, because
// any part of a malformed URL can be the password.
func parseURL(text string) (endpoint, error) {
	text, err := libpqForm(strings.TrimSpace(text))
	if err != nil {
		return endpoint{}, err
	}

	config, err := pgxpool.ParseConfig(text)
	if err != nil && mentions(err, `"sslcert" and "sslkey"`) { // Prisma names the authority with sslcert.
		config, err = pgxpool.ParseConfig(strings.Replace(text, "sslcert=", "sslrootcert=", 1))
	}
	if file, ok := errors.AsType[*fs.PathError](err); ok { // The path may be a pasted key, which no error may quote.
		folder, _ := os.Getwd() // pgx has made the path absolute
		given := strings.TrimPrefix(file.Path, folder+string(os.PathSeparator))
		return endpoint{}, &fs.PathError{Op: file.Op, Path: keyfile.Name(given), Err: file.Err}
	}
	if err != nil {
		return endpoint{}, errors.New("the URL has an invalid port, parameter or % escape; write it like " + exampleURL)
	}

	e := endpoint{Config: config, fixedPassword: inlinePassword.MatchString(text) || os.Getenv("PGPASSWORD") != ""}
	if err := e.takeParameters(); err != nil {
		return endpoint{}, err
	}

	conn := config.ConnConfig
	if err := keyfile.CheckSecret(conn.Password); err != nil { // It can also come from PGPASSWORD or a passfile.
		return endpoint{}, fmt.Errorf("the password %w", err)
	}
	hosts := e.hosts()
	// Errors of the network and of the server quote these values.
	quoted := slices.Concat(hosts, []string{conn.User, conn.Database}, slices.Collect(maps.Values(conn.RuntimeParams)))
	if slices.ContainsFunc(quoted, strayPassword.MatchString) {
		return endpoint{}, errors.New("the password is part of another value; begin the parameters of a URL with ?, and separate them with &, or write it like " + exampleURL)
	}

	conn.DialFunc = rawio.Dialer(conn.DialFunc)
	conn.DefaultQueryExecMode = pgx.QueryExecModeExec // poolers lose prepared statements
	conn.RuntimeParams["client_encoding"] = "UTF8"
	conn.RuntimeParams["application_name"] = cmp.Or(conn.RuntimeParams["application_name"], "skein outbox")
	conn.ConnectTimeout = cmp.Or(conn.ConnectTimeout, connectTimeout)
	if len(hosts) > 1 { // A round must get past an unreachable host before it times out.
		conn.ConnectTimeout = min(conn.ConnectTimeout, connectTimeout)
	}
	conn.ValidateConnect = requirePrimary(strings.Contains(text, "target_session_attrs=read-write"))
	return e, nil
}

// hosts returns the addresses that a connection tries.
func (e *endpoint) hosts() []string {
	conn := e.ConnConfig
	hosts := []string{fmt.Sprint(conn.Host, ":", conn.Port)}
	for _, next := range conn.Fallbacks {
		hosts = append(hosts, fmt.Sprint(next.Host, ":", next.Port))
	}
	return slices.Compact(hosts) // A host can have an attempt with TLS and one without.
}

// libpqForm translates the scheme and the TLS parameters of other clients.
func libpqForm(text string) (string, error) {
	scheme := schemes.FindString(text)
	if scheme == "" && keywords.MatchString(text) {
		return text, nil
	}
	if scheme == "" {
		return "", errors.New("must be a URL such as " + exampleURL)
	}

	rest := text[len(scheme):]
	// If a password has an unescaped delimiter, its rest would become the host or the database, which errors quote.
	login, _, hasLogin := strings.CutLast(rest, "@")
	ambiguous := hasLogin && strings.ContainsAny(login, "@/?#") && !atInQuery.MatchString(rest)
	if ambiguous {
		return "", errors.New("the URL is ambiguous; in names and passwords, write @ as %40, / as %2F, ? as %3F and # as %23")
	}

	rest, query, found := strings.Cut(rest, "?")
	if !found {
		return "postgres://" + rest, nil
	}

	// "$DATABASE_URL?schema=skein" must also work if the variable already has parameters.
	query = strings.ReplaceAll(query, "?schema=", "&schema=")
	if secondQuery.MatchString(query) {
		return "", errors.New("the URL has a second ?; separate its parameters with &, and write ? in a value as %3F")
	}

	var parameters []string
	values := url.Values{}
	for parameter := range strings.SplitSeq(query, "&") {
		name, value, _ := strings.Cut(parameter, "=")
		if plain, err := url.QueryUnescape(value); err == nil { // pgx rejects the others
			value = plain
		}
		values.Set(name, value) // the last one counts, as in libpq, node-postgres and JDBC
		if parameter != "" && name != "ssl" && name != "sslmode" {
			parameters = append(parameters, parameter)
		}
	}

	mode := sslMode(values)
	if mode != "" {
		parameters = append(parameters, "sslmode="+url.QueryEscape(mode))
	}
	return strings.TrimSuffix("postgres://"+rest+"?"+strings.Join(parameters, "&"), "?"), nil
}

// sslMode returns the sslmode for the parameters of a URL, or "" for the default. With those of libpq,
// it checks what libpq checks. For other parameters, the strictest driver that knows them decides.
func sslMode(values url.Values) string {
	mode := values.Get("sslmode")
	ssl := strings.ToLower(values.Get("ssl"))
	bareSSL := ssl == "" && values.Has("ssl") // JDBC needs no value
	sslEnabled := ssl == "true" || ssl == "1" || bareSSL
	checkWaived := values.Get("sslfactory") == nonValidating || values.Get("sslaccept") == "accept_invalid_certs"
	onlyRootCert := ssl == "" && values.Get("sslrootcert") != "" && os.Getenv("PGSSLMODE") == ""
	usesService := values.Has("service") || os.Getenv("PGSERVICE") != "" // its file may ask for verify-full

	switch {
	case mode == "no-verify":
		return "require"
	case values.Get("sslaccept") == "strict" && mode != "disable":
		return "verify-full"
	case mode != "":
		return mode
	case ssl == "no-verify", sslEnabled && checkWaived:
		return "require"
	case sslEnabled, onlyRootCert && usesService:
		return "verify-full"
	case onlyRootCert: // By default, pgx would ignore the file.
		return "verify-ca"
	case ssl == "false" || ssl == "0":
		return "disable"
	}
	return ssl // asyncpg names the mode there
}

// skipsCertificateCheck reports whether the URL demands TLS or has a client certificate, but accepts every
// server. With the same URL, node-postgres checks the server.
func (e *endpoint) skipsCertificateCheck() bool {
	conn := e.ConnConfig
	optional := slices.ContainsFunc(conn.Fallbacks, func(f *pgconn.FallbackConfig) bool { return f.TLSConfig == nil })
	c := conn.TLSConfig
	acceptsEveryServer := c != nil && c.InsecureSkipVerify && c.VerifyPeerCertificate == nil
	if !acceptsEveryServer {
		return false
	}
	return !optional || len(c.Certificates) > 0
}

// takeParameters applies the parameters that are meant for the reader. It removes these and the foreign ones, because
// the server would reject them. The cases that continue leave their parameter for the server.
func (e *endpoint) takeParameters() error {
	conn := e.ConnConfig
	for name, value := range conn.RuntimeParams {
		plain := strings.ReplaceAll(strings.ToLower(name), "_", "")
		switch {
		case name == "application_name":
			continue
		case plain == "schema":
			e.schema = pgx.Identifier{value}.Sanitize()
		case plain == "searchpath" || plain == "currentschema":
			e.searchPath = value
		case plain == "passwordfile":
			password, err := keyfile.Secret(value)
			if err != nil {
				return fmt.Errorf("password_file: %w", err)
			}
			conn.Password = password
			e.fixedPassword = false
		case plain == "gssencmode" && value == "require":
			return errors.New("gssencmode: only TLS is supported; use sslmode=verify-full instead")
		case plain == "sslfactory" && value == nonValidating: // Other classes can check more than sslmode does.
		case !slices.Contains(strings.Fields(foreignParameters), plain):
			continue
		}
		delete(conn.RuntimeParams, name)
	}

	e.searchPath = cmp.Or(e.schema, e.searchPath)
	return nil
}
