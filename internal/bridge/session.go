package bridge

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/redis/rueidis"
	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/redis"
	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/pkg/ring"
)

const (
	// sendInterval is the maximum time for which items are collected into one message.
	sendInterval = 2 * time.Millisecond
	// checkInterval is the time between two checks of the server, and between two statuses.
	checkInterval = time.Second
	// retryInterval is the time between two attempts to connect or to subscribe.
	retryInterval = 500 * time.Millisecond
	// publishTimeout is the time after which a server counts as unreachable.
	publishTimeout = 2 * time.Second
)

// Run exchanges messages until ctx ends. Then it sends the items that still wait.
func (b *Bridge) Run(ctx context.Context, to Receiver) error {
	for ctx.Err() == nil {
		err := b.connect(ctx, to)
		if err == nil {
			break
		}

		b.setProblem(ctx, err)
		b.sendQueue.noteFailure(nil, time.Now())
		// Until the next session, this process misses the messages of every group that it needs.
		for i, interested := range to.Interests() {
			b.groups[i].missed.Store(interested || b.groups[i].wanted.Load())
		}
		wait.Sleep(ctx, retryInterval)
	}

	if n := b.sendQueue.len(); n > 0 {
		b.config.Log.WarnContext(ctx, "stopping with messages that other sites have not received", "messages", n)
	}
	return nil
}

// session is one connection. Each failure ends it, so that the library hides no interruption.
//
// It opens, then serves, and finishes when the process stops. A group gets at most one receiver, and all receivers
// have returned before the next session begins. Only the goroutine of [Bridge.Run] uses begun and roundTrip.
type session struct {
	*Bridge

	client    rueidis.Client
	to        Receiver
	reporter  Reporter // nil unless to is one
	fail      context.CancelCauseFunc
	receivers sync.WaitGroup
	begun     [ring.Groups]bool // groups with a receiver
	roundTrip time.Duration     // of the last publish
}

// connect runs a session. It returns nil if ctx has ended and everything is sent.
func (b *Bridge) connect(ctx context.Context, to Receiver) error {
	options, err := b.server.Options()
	if err != nil {
		return err
	}
	options.DisableRetry = true
	options.PipelineMultiplex = -1 // one connection, so that a check covers publishes and subscriptions

	client, err := redis.Connect(ctx, options, b.config.Dialer)
	if err != nil {
		return err
	}
	defer client.Close()

	// The session outlasts ctx, so that it can still send what waits.
	alive, fail := context.WithCancelCause(context.WithoutCancel(ctx))
	s := &session{Bridge: b, client: client, to: to, fail: fail}
	s.reporter, _ = to.(Reporter)

	err = s.open(alive)
	if err == nil {
		b.setProblem(ctx, nil)
		err = s.serve(alive, ctx.Done())
	}

	fail(err)
	s.receivers.Wait()
	if err != nil {
		return context.Cause(alive) // the first failure, which may be that of a receiver
	}
	return nil
}

// open returns when the server has accepted a publish and all subscriptions.
func (s *session) open(ctx context.Context) error {
	if err := s.publish(ctx, s.sendQueue.status(nil)); err != nil {
		return err
	}

	s.readInterests()
	s.subscribe(ctx)

	for i, begun := range s.begun {
		for begun && !s.groups[i].receives.Load() {
			select {
			case <-s.wake:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}
	return nil
}

func (s *session) readInterests() {
	for i, interested := range s.to.Interests() {
		if interested {
			s.groups[i].wanted.Store(true)
		}
	}
}

func (s *session) subscribe(ctx context.Context) {
	for i := range s.groups {
		if !s.begun[i] && s.groups[i].wanted.Load() {
			s.begun[i] = true
			r := &receiver{bridge: s.Bridge, to: s.to, reporter: s.reporter, group: i, senders: map[sender]latest{}}
			s.receivers.Go(func() { s.fail(r.run(ctx, s.client)) })
		}
	}
}

func (s *session) serve(ctx context.Context, stop <-chan struct{}) error {
	ticker := time.NewTicker(checkInterval)
	defer ticker.Stop()

	s.statusDue.Store(true)
	for {
		s.subscribe(ctx)

		statusDue := s.statusDue.Swap(false)
		if statusDue {
			if err := s.sendStatus(ctx, false); err != nil {
				return err
			}
		}

		sent, err := s.sendBatch(ctx)
		if err != nil {
			return err
		}
		if sent {
			wait.Wake(s.wake) // more items may wait than fit into one batch
		}

		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-stop:
			return s.finish(ctx)
		case <-ticker.C:
			s.statusDue.Store(true)
			s.readInterests()
		case <-s.wake:
			wait.Sleep(ctx, sendInterval)
		}
	}
}

// finish sends all items, and then the last status.
func (s *session) finish(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*publishTimeout)
	defer cancel()

	for {
		sent, err := s.sendBatch(ctx)
		if err != nil {
			return err
		}
		if !sent {
			return s.sendStatus(ctx, true)
		}
	}
}

func (s *session) sendBatch(ctx context.Context) (sent bool, err error) {
	yield := s.yield.Swap(false)
	if yield {
		wait.Sleep(ctx, min(2*s.roundTrip+10*sendInterval, retryInterval))
	}
	if err := ctx.Err(); err != nil {
		return false, err
	}

	batch := s.sendQueue.takeBatch(time.Now())
	if len(batch) == 0 {
		return false, nil
	}

	err = s.publish(ctx, batch...)
	if err != nil {
		s.sendQueue.noteFailure(batch, time.Now())
	}
	return true, err
}

// sendStatus publishes the reporter's status; last marks the final one of this process. It first checks that the server
// is still the primary. A cluster needs no check: its replicas pass messages on, and the library pings the connections
// of all subscriptions.
func (s *session) sendStatus(ctx context.Context, last bool) error {
	if s.client.Mode() != rueidis.ClientModeCluster {
		if err := redis.Verify(ctx, s.client); err != nil {
			return err
		}
	}

	if s.reporter != nil {
		return s.publish(ctx, s.sendQueue.status(s.reporter.Status(last)))
	}
	return nil
}

func (s *session) publish(ctx context.Context, batch ...message) error {
	ctx, cancel := context.WithTimeout(ctx, publishTimeout)
	defer cancel()

	commands := make(rueidis.Commands, len(batch))
	for i, m := range batch {
		m.Site = s.config.Site
		m.Sender = s.config.Process
		m.Format = format
		m.Database = s.database
		m.SentUs = uint64(time.Now().UnixMicro())

		data, err := proto.Marshal(m.SiteMessage)
		if err != nil {
			return fmt.Errorf("encode a message for other sites: %w", err)
		}

		s.counts.sentMessages.Add(uint64(len(m.GetItems())))
		s.counts.sentBytes.Add(uint64(len(data)))
		commands[i] = s.client.B().Spublish().Channel(s.channel(m.group)).Message(rueidis.BinaryString(data)).Build()
	}

	began := time.Now()
	if err := redis.DoAll(ctx, s.client, commands); err != nil {
		return fmt.Errorf("publish: %w", err)
	}
	s.roundTrip = time.Since(began)
	return nil
}
