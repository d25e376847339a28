package redisstore

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"

	"github.com/redis/rueidis"

	"github.com/skein-mesh/skein/services/router/internal/ledger"
)

// sharding says which keys one script may use. A proxy can hide several servers behind one address, and have its own
// hash and its own rule for hash tags. No command reveals these, so each new connection tries them out.
//
// A script stores a mark together with its messages, so the scope decides how many marks a router needs. A scope that
// is too narrow only costs more marks. One that is too wide could let a mark survive the loss of its messages.
type sharding struct {
	scope        scope
	refusedBytes string // bytes that would separate a key from the others of its topic
	guessed      bool   // some servers have not answered, so a later connection may find out more
}

// scope is the largest group of keys that is known to stay on one server.
type scope int

const (
	oneTopic  scope = iota // the keys with the same hash tag, which is true of every server
	oneSlot                // the keys of a hash slot of Redis Cluster
	oneServer              // all keys
)

// unitOf returns the unit whose mark the calls for a topic use.
func (sh sharding) unitOf(topic string, slot int) ledger.Unit {
	switch sh.scope {
	case oneServer:
		return ledger.Server
	case oneSlot:
		return ledger.Unit{Slot: slot}
	default:
		return ledger.Unit{Slot: slot, Topic: topic}
	}
}

// recordKey returns the name of the record of an idempotency key. It spells the key in hex only if the server refuses
// one of its bytes. Both forms are stored formats: with another name, a router would not recognize a retry.
func (sh sharding) recordKey(head string, key []byte) string {
	if bytes.ContainsAny(key, sh.refusedBytes) {
		return head + ":hex:" + hex.EncodeToString(key)
	}
	return head + ":log:" + string(key)
}

// samples is the number of keys or pairs that must be together to prove a scope, or that a byte is harmless.
const samples = 32

// specialBytes may confuse a server that finds hash tags with a regular expression. The last one stands for all that
// are not UTF-8, as it does in [bytes.ContainsAny].
const specialBytes = "{}\n\r\x00\xff"

// learnSharding finds the widest scope that works. It tries pairs of keys for each scope, beginning with the widest.
func (s *Store) learnSharding(ctx context.Context, client rueidis.Client) (sharding, error) {
	var neighbors, sameSlot [][]string
	for i := range samples {
		number := strconv.Itoa(i)
		neighbors = append(neighbors, []string{s.root(number), s.root(strconv.Itoa(i + 1))})
		topic := "{" + number + "}" + number // its slot also depends on the rule for hash tags
		sameSlot = append(sameSlot, []string{s.root(topic), s.markKey(ledger.Unit{Slot: slotOf(topic)})})
	}

	// If the keys of unrelated topics are always together, there is only one server.
	cluster := client.Mode() == rueidis.ClientModeCluster
	guessed := false
	if !cluster {
		found, err := locate(ctx, client, neighbors)
		if !slices.ContainsFunc(found, placement.isKnown) {
			return sharding{}, err
		}
		if !slices.ContainsFunc(found, placement.isSplit) {
			if err == nil {
				return sharding{scope: oneServer}, nil
			}
			guessed = true
		}
	}

	// If each topic is together with the mark of its slot, the server hashes like Redis Cluster.
	found, err := locate(ctx, client, sameSlot)
	if !slices.ContainsFunc(found, placement.isSplit) {
		// A cluster must work while a primary is down, and its protocol promises this scope.
		if err == nil || cluster {
			return sharding{scope: oneSlot, guessed: guessed}, nil
		}
		guessed = true
	}

	// The server may have its own rule for hash tags, which some bytes of an idempotency key could confuse.
	sh := sharding{scope: oneTopic, guessed: guessed}
	if i := slices.IndexFunc(found, placement.isKnown); i >= 0 {
		markKey := sameSlot[i][1] // its server has just responded, and its hash tag has no further braces
		sh.refusedBytes, err = findRefusedBytes(ctx, client, markKey)
		sh.guessed = guessed || err != nil
	}
	return sh, nil
}

// findRefusedBytes returns the special bytes that a script must not append to a key, and the reason if it may have
// missed one. All routers must find the same bytes, so nothing is left to chance:
//
//   - A name that has lost its hash tag can still be near the key, so a trial has many names. They differ in length,
//     because names of the same length share their fate under a CRC.
//   - A transient error looks like a refusal, so each trial runs twice.
func findRefusedBytes(ctx context.Context, client rueidis.Client, key string) (string, error) {
	var trials [][]string
	for i := range len(specialBytes) {
		keys := []string{key}
		for length := range samples {
			keys = append(keys, key+strings.Repeat("k", length)+specialBytes[i:i+1])
		}
		// locate also runs the first and the last key alone, to tell a refusal from an outage. So both are the plain
		// key: with a special byte, that run could be refused too, and the result would be unknown.
		trials = append(trials, append(keys, key))
	}

	found, err := locate(ctx, client, slices.Concat(trials, trials))
	var all []byte
	for i := range trials {
		if found[i] == refused && found[i+len(trials)] == refused {
			all = append(all, specialBytes[i])
		}
	}
	return string(all), err
}

// placement says where two keys are.
type placement int

const (
	unknown  placement = iota // a server has failed, or the keys are moving
	together                  // in one process
	apart                     // in two processes, and a script with both runs in one of them
	refused                   // no script may use both
)

func (p placement) isKnown() bool { return p != unknown }
func (p placement) isSplit() bool { return p == apart || p == refused }

// locate returns the placement of the first and the last key of each group, and the reason if one is unknown.
//
// Providers refuse a script with different texts. So an error for a whole group counts as a refusal if the same script
// succeeds with either key alone, just before and after it. That rules out a server that is loading, busy or down.
func locate(ctx context.Context, client rueidis.Client, groups [][]string) (found []placement, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*callTimeout)
	defer cancel()

	// The script returns the address of a Lua table, which identifies the process, as in guard.lua.
	var commands rueidis.Commands
	for _, group := range groups {
		for _, keys := range [][]string{group[:1], group, group[len(group)-1:]} {
			command := client.B().Eval().Script("return tostring(redis)").Numkeys(int64(len(keys))).Key(keys...)
			commands = append(commands, command.Build())
		}
	}

	for results := range slices.Chunk(client.DoMulti(ctx, commands...), 3) {
		first, badFirst := results[0].ToString()
		second, badSecond := results[2].ToString()
		failure := cmp.Or(badFirst, badSecond, results[1].NonRedisError())
		switch {
		case failure != nil:
			found = append(found, unknown)
			err = failure
		case errorCode(results[1].Error()) == "TRYAGAIN": // a cluster is moving their slot
			found = append(found, unknown)
			err = results[1].Error()
		case results[1].Error() != nil:
			found = append(found, refused)
		case first != second:
			found = append(found, apart)
		default:
			found = append(found, together)
		}
	}
	return found, err
}
