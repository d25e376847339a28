// Package reload applies a changed configuration to a running process: on SIGHUP, on the
// request of an operator, and when a file changes. A configuration is applied as a whole or not
// at all. Options that need a restart keep their values, and are reported.
package reload

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/filewatch"
	"github.com/skein-mesh/skein/internal/node"
	"github.com/skein-mesh/skein/internal/proc"
	"github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/internal/telemetry"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

// Config is a pointer to the options of a program.
type Config[C any] interface {
	*C
	conf.Config
}

// Target is one service of a process whose options have the type C.
type Target[C any] struct {
	node    *node.Node
	options func(C) conf.Config
	apply   func(context.Context, C) error
}

// Service runs with options of the type S.
type Service[S any] interface {
	Node() *node.Node
	// Reload replaces the settings. After an error, nothing has changed.
	Reload(ctx context.Context, cfg S) error
}

// Whole returns a service that has all options of its process.
func Whole[C any, P Config[C]](s Service[C]) Target[C] {
	return Part[C, C, P](s, func(cfg C) C { return cfg })
}

// Part returns a service whose options are derived from those of its process.
func Part[C, S any, P Config[S]](s Service[S], of func(C) S) Target[C] {
	return Target[C]{
		node:    s.Node(),
		options: func(cfg C) conf.Config { return P(new(of(cfg))) },
		apply:   func(ctx context.Context, cfg C) error { return s.Reload(ctx, of(cfg)) },
	}
}

// Reloader has the configuration of one process.
//
// Reloads run one at a time. running changes only after all targets have accepted a configuration, and the options in
// it that need a restart always have the values of the start. Operators read state, which is replaced as a whole, so
// they never wait for a reload.
type Reloader[C any] struct {
	// Static after Attach.
	source   conf.Source
	notifier *proc.Notifier // nil without a call of Notifier
	read     func() (C, conf.File, error)
	pointer  func(*C) conf.Config
	own      func(C) Own
	tel      *telemetry.Telemetry
	targets  []Target[C]

	state   atomic.Pointer[state]
	counts  [results]atomic.Uint64
	watcher filewatch.Watcher

	mu         sync.Mutex // held for a whole reload; guards the fields below
	running    C
	file       conf.File           // that running comes from
	tried      string              // text of the file at the latest reload, or at the start
	secrets    map[string]string   // contents of the files of secrets at the latest reload, by path
	earlier    [][sha256.Size]byte // hashes of the files that the process has run with, the latest last
	unreported []string            // keys whose secret files were applied since the latest requested reload
}

// Own contains the options that a reloader applies itself.
type Own struct {
	conf.Loaded
	telemetry.Config
}

// maxEarlier is the number of earlier files that a reloader recognizes.
const maxEarlier = 64

// Load reads the configuration of a process, with the errors of [conf.Load].
func Load[C any, P Config[C]](defaults func() C, src conf.Source, own func(C) Own) (*Reloader[C], C, error) {
	r := &Reloader[C]{
		pointer: func(cfg *C) conf.Config { return P(cfg) }, own: own, source: src,
		read: func() (C, conf.File, error) {
			cfg := defaults()
			file, err := conf.Read(P(&cfg), src)
			return cfg, file, err
		},
	}

	var err error
	r.running, r.file, err = r.read()
	r.tried = r.file.Text
	return r, r.running, err
}

// Attach names the services that receive new configurations, in this order. Call it once, before
// Run.
func (r *Reloader[C]) Attach(tel *telemetry.Telemetry, targets ...Target[C]) error {
	r.tel, r.targets = tel, targets

	s := &state{file: r.file.Path, watched: r.own(r.running).WatchConfig, loaded: time.Now()}
	s.connect = connectIn(r.file)
	s.sources = sourcesOf(r.own(r.running))
	s.rules, r.secrets = r.rules(r.running)
	s.values = r.values(r.running)
	for _, t := range targets {
		s.fixed = append(s.fixed, conf.Fixed(t.options(r.running)))
	}
	r.state.Store(s)

	for i, t := range targets {
		t.node.SetReloader(view[C]{r, i})
	}
	return r.observe()
}

// Notifier returns the component that reports the state of the process and its reloads to systemd.
// ready is the check of /readyz. Call it after Attach, and before Run.
func (r *Reloader[C]) Notifier(ready func() error) *proc.Notifier {
	r.notifier = proc.NewNotifier(r.source.Getenv, r.tel.Log, r.tel.Loops.Check, ready)
	return r.notifier
}

// Running returns the configuration that is in effect.
func (r *Reloader[C]) Running() C {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.running
}

// Reload reads the configuration again, and applies it. by names the cause, for the log.
//
// A changed file of secrets is applied without a request. The result still lists it, because an operator
// who edits the file and then reloads would take "unchanged" for a mistake.
func (r *Reloader[C]) Reload(ctx context.Context, by string) *adminv1.ReloadResult {
	r.mu.Lock()
	defer r.mu.Unlock()
	defer r.watcher.Forget()

	result := r.reload(ctx, by)
	if result.GetProblem() == "" {
		result.Changed = union(result.GetChanged(), r.unreported)
		r.unreported = nil
	}
	return result
}

// reload reads the configuration and applies it. The caller holds r.mu.
func (r *Reloader[C]) reload(ctx context.Context, by string) *adminv1.ReloadResult {
	done := r.notifier.Reloading()
	defer done()

	for _, t := range r.targets {
		t.node.ReadFiles(ctx) // also if the configuration is invalid
	}

	s := *r.state.Load()
	next, file, restart, err := r.next()
	var changed []string
	r.tried = file.Text
	if err == nil {
		changed, err = r.apply(ctx, next, &s)
	}
	if err != nil && len(restart) > 0 {
		err = fmt.Errorf("%w (these changed options need a restart, so they still have their old values: %s)", err, strings.Join(restart, ", "))
	}

	s.problem, s.outdated = text(err), false
	if err == nil {
		r.earlier = append(r.earlier[max(0, len(r.earlier)-maxEarlier):], sha256.Sum256([]byte(r.file.Text)))
		r.file = file
		s.restart = restart
		s.secretsProblem = ""
		s.connect = connectIn(file)
		s.sources = sourcesOf(r.own(next))
	}
	r.finish(ctx, &s, by, changed, err)

	if err != nil {
		return &adminv1.ReloadResult{Problem: s.problem}
	}
	if len(restart) > 0 {
		r.tel.Log.WarnContext(ctx, "changed options need a restart", "options", restart)
	}
	return &adminv1.ReloadResult{Changed: changed, NeedsRestart: restart}
}

// reloadSecrets applies the running options again, because a file that they name has changed. It needs r.mu.
func (r *Reloader[C]) reloadSecrets(ctx context.Context) {
	s := *r.state.Load()
	changed, err := r.apply(ctx, r.running, &s)
	s.secretsProblem = text(err)
	r.unreported = union(r.unreported, changed)
	r.finish(ctx, &s, "a changed file of secrets", changed, err)
}

// next returns the configuration that the sources have now, with the running values for the
// options that need a restart, and the keys of these options.
func (r *Reloader[C]) next() (cfg C, file conf.File, restart []string, err error) {
	if info, isFile := regular(r.file.Path); info != nil && !isFile {
		return cfg, file, nil, fmt.Errorf("%s is not a regular file, so it cannot be read again", r.file.Path)
	}

	cfg, file, err = r.read()
	if err != nil {
		return cfg, file, nil, err
	}

	// complete rejects a file that looks half written. A rollback to a file that has run before skips that check,
	// unless the file has no options.
	ranBefore := slices.Contains(r.earlier, sha256.Sum256([]byte(file.Text)))
	if !ranBefore || len(file.Keys()) == 0 {
		if err := complete(version{r.file, r.pointer(&r.running)}, version{file, r.pointer(&cfg)}); err != nil {
			return cfg, file, nil, fmt.Errorf("%s %w", file.Path, err)
		}
	}

	restart = conf.Pin(r.pointer(&cfg), r.pointer(&r.running))
	return cfg, file, restart, r.pointer(&cfg).Validate()
}

// apply gives a configuration to all services, or to none. It returns the keys that have changed.
func (r *Reloader[C]) apply(ctx context.Context, next C, s *state) ([]string, error) {
	ctx = context.WithoutCancel(ctx) // an operator who gives up must not stop it halfway
	rules, secrets := r.rules(next)
	maps.Copy(r.secrets, secrets) // also after an error, so that only another change causes a new attempt

	for i, t := range r.targets {
		if err := t.apply(ctx, next); err != nil {
			for _, done := range r.targets[:i] {
				err = errors.Join(err, done.apply(rpc.Undoing(ctx), r.running))
			}
			return nil, err
		}
	}

	var changed []string
	for i, t := range r.targets {
		t.node.SetWarnings(conf.Warnings(t.options(next)))
		changed = union(changed, differences(s.rules[i], rules[i]))
	}

	r.running, r.secrets = next, secrets
	r.tel.Level.Configure(r.own(next).LogLevel)
	s.rules, s.watched = rules, r.own(next).WatchConfig
	s.values = r.values(next)
	if len(changed) > 0 {
		s.loaded = time.Now()
	}
	return changed, nil
}

// union returns the sorted keys of both lists.
func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// rules returns the digests of the options of each service, and the files of secrets that they name.
func (r *Reloader[C]) rules(cfg C) (rules []map[string]string, secrets map[string]string) {
	secrets = map[string]string{}
	for _, t := range r.targets {
		rules = append(rules, conf.Rules(t.options(cfg), func(path string) string {
			secrets[path] = content(path)
			return strings.TrimSpace(secrets[path])
		}))
	}
	return rules, secrets
}

// values returns what each service reports about the values of its options.
func (r *Reloader[C]) values(cfg C) (values []map[string]string) {
	for _, t := range r.targets {
		values = append(values, conf.Public(t.options(cfg)))
	}
	return values
}

// differences returns the most specific keys whose digests differ.
func differences(before, after map[string]string) []string {
	var keys []string
	for _, key := range slices.Concat(slices.Collect(maps.Keys(before)), slices.Collect(maps.Keys(after))) {
		// The row of namespaces["room:*"].join is namespaces["room:*"]. For a key without a row, this yields its first
		// character, which neither map has.
		row := key[:strings.LastIndex(key, `"]`)+2]
		mostSpecific := row == key || before[row] == after[row]
		if before[key] != after[key] && mostSpecific { // the keys within a new or removed row are omitted
			keys = append(keys, key)
		}
	}

	// A table is omitted if the list has one of its rows or their keys.
	return slices.DeleteFunc(slices.Clone(keys), func(table string) bool {
		return slices.ContainsFunc(keys, func(key string) bool { return strings.HasPrefix(key, table+"[") })
	})
}

// text returns the message of an error for a protobuf message, or "" for nil.
func text(err error) string {
	if err == nil {
		return ""
	}
	return strings.ToValidUTF8(conf.RedactText(err.Error()), "?")
}
