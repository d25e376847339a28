package redisstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"github.com/redis/rueidis"

	"github.com/skein-mesh/skein/internal/redis"
	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/services/router/internal/ledger"
)

const (
	// quickAttempts suffice for a call that only has to be corrected, as when the server lacks the script.
	quickAttempts = 5
	// retryPause comes before further attempts, and before each one while a slot of a cluster moves.
	retryPause = 20 * time.Millisecond
	// retryTime is the time after which a call that has had its quickAttempts is not retried. The client needs up to a
	// second to learn where a slot has moved.
	retryTime = 1500 * time.Millisecond
	// replicaTime is the time in which replicas must confirm a batch.
	replicaTime = callTimeout / 2
)

// This does not compile unless maxWait covers all retries of a publish, which could otherwise fail for their duration.
const _ = uint64(maxWait - retryTime - callTimeout)

var (
	errReplicas = errors.New("too few replicas have the history")
	errLost     = errors.New("the history lacks acknowledged messages, and has not ended yet")
)

// refusedError is the error of a call that has certainly added nothing.
type refusedError struct{ error }

// NotAppended reports to the router that the outcome of the publishes is certain.
func (refusedError) NotAppended() bool { return true }

// invocation is one command of a pipeline. Its calls share one ticket of the ledger, which says what mark Redis must
// already have, and what mark a write stores.
type invocation struct {
	calls     []*scriptCall // one, or several that share short.lua
	publishes int           // the number of publishes for short.lua; 0 means another script
	ticket    ledger.Ticket
}

func (inv *invocation) parse(response rueidis.RedisResult) (serverTime int64, err error) {
	if inv.publishes > 0 {
		return parseShort(inv, response)
	}
	return inv.calls[0].parse(response)
}

// sendDirectly runs a call that needs no order, without a queue. It returns when the result is final.
func (s *Store) sendDirectly(ctx context.Context, replicas int, c *scriptCall) {
	c.waitingSince = time.Now()
	for {
		s.roundTrip(ctx, replicas, []*scriptCall{c})
		pause, again := s.prepareRetry(c)
		if !again {
			return
		}
		if pause > 0 && !wait.Sleep(ctx, pause) {
			c.err = s.explain(ctx.Err())
			return
		}
	}
}

// roundTrip sends calls for one primary as one pipeline, which ends with one WAIT if replicas must confirm them.
// It makes one attempt, and leaves the result in each call.
func (s *Store) roundTrip(ctx context.Context, replicas int, calls []*scriptCall) {
	conn := s.acquire()
	if conn == nil {
		failAll(calls, refusedError{errors.New(s.Problem())})
		return
	}
	defer conn.pipelines.Done()

	invocations := s.invocations(conn, calls)
	if len(invocations) == 0 {
		return
	}
	commands := make(rueidis.Commands, len(invocations), len(invocations)+1)
	deadline := s.clock.deadline(ctx)
	for i := range invocations {
		commands[i] = s.command(conn.client, &invocations[i], deadline)
	}

	var results []rueidis.RedisResult
	var unconfirmed error
	if replicas == 0 {
		results = conn.client.DoMulti(ctx, commands...)
	} else {
		anchor := invocations[rand.N(len(invocations))].calls[0].root //nolint:gosec // it need not be secret
		results, unconfirmed = replicate(ctx, conn.client, anchor, replicas, commands)
	}

	now := time.Now()
	for i := range invocations {
		s.settle(&invocations[i], results[i], unconfirmed, now)
	}
}

// invocations begins an attempt of each call, and groups the calls into commands. The caller must send these in their
// order and settle each one, because the ledger now counts their writes as running.
func (s *Store) invocations(conn *conn, calls []*scriptCall) []invocation {
	invocations := make([]invocation, 0, len(calls))
	now := moment{generation: s.Generation(), era: s.options.Writers.Era(), micros: s.now().UnixMicro()}
	short := map[shortGroup]int{} // the index of the invocation that takes further calls
	for i, c := range calls {
		c.attempt = attempt{conn: conn, sent: now, endsHistory: c.announces}
		c.attempts++
		if !c.isProbe && c.script != &verifyScript {
			c.lostBefore, c.endsHistory = s.ledger.IsLost(c.topic)
		}

		switch {
		case c.endsHistory && c.script == &readScript:
			// Ending a history writes a mark, which reads cannot do because they overlap. On this error, [Store.read]
			// ends the history with an empty append, and reads again.
			c.err = errLost
		case c.onlyIfLost && !c.endsHistory:
			c.skipped = true
		case s.canUseShort(c):
			group := shortGroup{conn.unitOf(c), c.limits.TTL}
			n, found := short[group]
			if !found || invocations[n].publishes >= maxShort {
				n = len(invocations)
				invocations = append(invocations, invocation{})
				short[group] = n
			}
			inv := &invocations[n]
			inv.calls = append(inv.calls, c)
			inv.publishes += len(c.publishes)
			c.short = true
		default:
			invocations = append(invocations, invocation{calls: calls[i : i+1 : i+1]})
		}
	}

	// Each write expects the mark of the one before it, so tickets are issued only now that the order is final. A probe
	// stores no mark, because no client relies on its message.
	for i := range invocations {
		c := invocations[i].calls[0]
		changesHistory := len(c.publishes) > 0 || c.endsHistory || c.script == &clearScript
		if changesHistory && !c.isProbe {
			invocations[i].ticket = s.ledger.Write(conn.unitOf(c))
		} else {
			invocations[i].ticket = s.ledger.Check(conn.unitOf(c))
		}
	}
	return invocations
}

// replicate runs commands on the primary of the key anchor, and waits for its replicas. It returns an error if too
// few of them have the results.
func replicate(
	ctx context.Context, client rueidis.Client, anchor string, replicas int, commands rueidis.Commands,
) ([]rueidis.RedisResult, error) {
	commands = append(commands, waitCommand(client, replicas))
	var sender rueidis.CommandClient = client // it takes a connection of its own for a pipeline that blocks
	if client.Mode() == rueidis.ClientModeCluster {
		// WAIT covers only its own connection. The usual client would follow a redirection to another server, and
		// return a result that no replica has confirmed. A dedicated one returns the redirection, but accepts only
		// one slot. If the slot of the anchor has moved, the others fail once, and probably get another anchor.
		dedicated, release := client.Dedicate()
		defer func() { go release() }() // it takes a round trip
		for i := range commands {
			commands[i] = commands[i].SetSlot(anchor)
		}
		sender = dedicated
	}

	results := sender.DoMulti(ctx, commands...)
	return results, explainWait(checkConfirmations(results[len(results)-1], replicas))
}

func explainWait(err error) error {
	switch {
	case err == nil:
		return nil
	case isUnknownCommand(err):
		return fmt.Errorf("history-wait: %w; the server lacks WAIT, so set history-wait to 0", err)
	}
	return fmt.Errorf("history-wait: %w", err)
}

func waitCommand(client rueidis.Client, replicas int) rueidis.Completed {
	return client.B().Wait().Numreplicas(int64(replicas)).Timeout(replicaTime.Milliseconds()).Build()
}

// checkConfirmations returns an error unless the response to WAIT has enough replicas.
func checkConfirmations(response rueidis.RedisResult, replicas int) error {
	n, err := response.AsInt64()
	if err == nil && n < int64(replicas) {
		return fmt.Errorf("%w: %d of %d", errReplicas, n, replicas)
	}
	return err
}

// settle passes the result of an invocation to its calls. The ledger learns of each write before its caller does, so
// the router never acknowledges a publish that the ledger lacks.
func (s *Store) settle(inv *invocation, response rueidis.RedisResult, unconfirmed error, now time.Time) {
	isWrite := inv.ticket.Mark > 0
	if isWrite {
		defer s.ledger.Finish(inv.ticket)
	}

	serverTime, err := inv.parse(response)
	code := errorCode(err)
	switch {
	case err == nil:
		s.clock.record(serverTime)
	case code == "EXPIRED":
		s.clock.record(numberIn(err))
	case code == "MARK":
		showsLoss := s.ledger.Refused(inv.ticket, uint64(numberIn(err))) //nolint:gosec // never negative
		if showsLoss {
			s.possibleLosses.Add(1) // the server has probably lost writes of other units too
		}
	}

	unreadable := code == "FORMAT" || code == "WRONGTYPE"
	for _, c := range inv.calls {
		c.err = cmp.Or(err, c.err, unconfirmed)      // parse has set c.err if short.lua has declined this call
		asGoodAsEnded := c.endsHistory && unreadable // no client can resume from such a history either
		succeeded := c.err == nil || asGoodAsEnded
		if isWrite && succeeded {
			s.ledger.Acknowledge(inv.ticket, c.topic, c.lostBefore, now)
		}
	}

	// The verifier must know which Redis process has the mark, to notice if it is replaced; see [witnesses]. This step
	// comes last, so that a verification which it causes expects the new mark.
	first := inv.calls[0]
	witnessed := isWrite || first.script == &verifyScript
	if err == nil && witnessed && inv.ticket.Unit != ledger.Server { // each check verifies that mark itself
		s.witnesses.add(first.process, inv.ticket.Unit)
	}
}

// prepareRetry decides whether a call is sent again, and corrects it for that attempt. Otherwise the result is final,
// and it explains any error. Only reads and calls that had no effect are retried, because an append with an uncertain
// outcome could add its messages twice.
func (s *Store) prepareRetry(c *scriptCall) (pause time.Duration, again bool) {
	if c.withSource { // the source is no longer on its way, so shareScriptLoad may elect another read
		s.loadingScript.Delete(s.layout.Load().primaryOf(c.slot))
	}
	if c.err == nil || errors.Is(c.err, errLost) || errors.As(c.err, new(refusedError)) {
		return 0, false
	}

	c.code = errorCode(c.err)
	c.movedTo = ""
	again = true
	cluster := c.conn.client.Mode() == rueidis.ClientModeCluster
	switch {
	case errors.Is(c.err, errDeclined):
		c.declined = true
	case c.code == "NOSCRIPT":
		anotherLoads := s.shareScriptLoad(c)
		if anotherLoads {
			pause = retryPause
		} else {
			c.withSource = true
		}
	case c.code == "EXPIRED": // retry unchanged: the clock of the server has jumped, or it is another server
	case c.code == "MARK": // retry unchanged: the ledger has noted any loss, or an earlier call of the pipeline failed
	case c.code == "ELSEWHERE": // the history is under the other of its two possible keys
		c.knownHead = knownHead{hasClusterName: !c.hasClusterName}
	case cluster && c.code == "MOVED":
		reply := c.err.Error()
		c.movedTo = reply[strings.LastIndex(reply, " ")+1:]
		pause = retryPause
	case cluster && c.slotIsMoving():
		pause = retryPause
	case strings.Contains(c.err.Error(), "CROSSSLOT"): // the provider has changed the sharding behind the address
		s.clientOutdated.Store(true)
		again = false
	default:
		repeatable := c.script.retryable && !errors.Is(c.err, errReplicas)
		again = repeatable && s.conn.Load() != c.conn // only a new client can do better
	}

	if c.attempts >= quickAttempts {
		pause = retryPause
	}
	if !again || c.outOfAttempts() {
		c.err = s.explain(c.err)
		return 0, false
	}

	c.err, c.code = nil, ""
	return pause, true
}

// slotIsMoving reports whether the call has failed because a cluster is migrating its slot.
func (c *scriptCall) slotIsMoving() bool { return c.code == "TRYAGAIN" || c.code == "ASK" }

// outOfAttempts reports whether the call must not be retried any more. It always gets its quick attempts, because it
// may have spent all of retryTime in a queue.
func (c *scriptCall) outOfAttempts() bool {
	return time.Since(c.waitingSince) > retryTime && c.attempts >= quickAttempts
}

// shareScriptLoad elects one read to send the script's source to a primary that lacks it. It returns true if another
// read is doing so already.
//
// Hundreds of reads begin at once, and megabytes of source would make the appends behind them time out. A read relies
// on another one only once, because a proxy can hide several servers.
func (s *Store) shareScriptLoad(c *scriptCall) (anotherLoads bool) {
	if c.script != &readScript || c.attempts > 1 {
		return false
	}
	_, loading := s.loadingScript.LoadOrStore(s.layout.Load().primaryOf(c.slot), true)
	return loading
}

func failAll(calls []*scriptCall, err error) {
	for _, c := range calls {
		c.err = err
	}
}

// errorCode returns the first word of an error reply of Redis, or "" for other errors.
func errorCode(err error) string {
	if _, ok := rueidis.IsRedisErr(err); !ok {
		return ""
	}
	code, _, _ := strings.Cut(err.Error(), " ")
	return code
}

// numberIn returns the second word of an error reply of guard.lua.
func numberIn(err error) int64 {
	_, text, _ := strings.Cut(err.Error(), " ")
	text, _, _ = strings.Cut(text, " ")
	n, _ := strconv.ParseInt(text, 10, 64) // the script has formatted it
	return n
}

// explain returns an error for logs and callers. It is a [refusedError] if the reply shows that nothing was added.
func (s *Store) explain(err error) error {
	explained := fmt.Errorf("redis at %s: %w", s.hosts, redis.Explain(err))
	switch errorCode(err) {
	case "OOM", "READONLY", "NOPERM", "TRYAGAIN", "LOADING", "CLUSTERDOWN", "NOREPLICAS", "WRONGTYPE", "FORMAT", "MARK":
		return refusedError{explained}
	}
	return explained
}
