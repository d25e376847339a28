package stores

import (
	"net"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/skein-mesh/skein/tests/process"
)

func connectRedis(t *testing.T, options redis.Options) *redis.Client {
	options.MaxRetries = -1
	options.ReadTimeout = process.Patience
	client := redis.NewClient(&options)
	t.Cleanup(func() { client.Close() })
	return client
}

func startRedis(t *testing.T, args ...string) (client *redis.Client, kill func()) {
	address, port := freeAddress(t)
	host, _, _ := net.SplitHostPort(address)
	usual := []string{"--bind", host, "--port", port, "--dir", t.TempDir(), "--save", "", "--loglevel", "warning"}
	kill = start(t, "redis-server", append(usual, args...)...)

	client = connectRedis(t, redis.Options{Addr: address})
	process.Eventually(t, process.Patience, "Redis is ready", func() bool {
		return client.Info(t.Context()).Err() == nil
	})
	return client, kill
}

// expectOfWrites tries each way to write, because Redis has a different form of error for each.
func expectOfWrites(t *testing.T, situation string, db *redis.Client) {
	t.Helper()
	ctx := t.Context()
	expect(t, retries, situation, db.Set(ctx, "k", 1, 0).Err())
	expect(t, retries, situation+" in a script", db.Eval(ctx, "return redis.call('SET', 'k', 1)", nil).Err())

	_, err := db.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.Set(ctx, "k", 1, 0).Err() })
	expectRetry(t, situation+" in a transaction", err)
}

func TestRedisRejectsTheMessage(t *testing.T) {
	ctx := t.Context()
	db, _ := startRedis(t)
	db.XGroupCreateMkStream(ctx, "stream", "group", "$")

	expect(t, fails, "a missing key", db.Get(ctx, "missing").Err())
	expect(t, fails, "a wrong type", db.Incr(ctx, "stream").Err())
	expect(t, fails, "a duplicate group", db.XGroupCreate(ctx, "stream", "group", "$").Err())
	expect(t, fails, "an oversized value", db.SetRange(ctx, "k", 1<<30, "x").Err())
	expect(t, fails, "an error that quotes the message", db.Do(ctx, "unknown", " -OOM ").Err())

	_, err := db.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.Do(ctx, "SET", "k").Err() })
	expect(t, retriesAtFirst, "a malformed transaction", err)
}

func TestRedisRejectsWrites(t *testing.T) {
	primary, port := freeAddress(t)
	host, _, _ := net.SplitHostPort(primary)

	for situation, args := range map[string]string{
		"full memory":       "--maxmemory 1",
		"a replica":         "--replicaof " + host + " " + port,
		"a lost primary":    "--replica-serve-stale-data no --replica-read-only no --replicaof " + host + " " + port,
		"a lost replica":    "--min-replicas-to-write 1",
		"a stopped cluster": "--cluster-enabled yes --cluster-port " + port,
	} {
		t.Run(situation, func(t *testing.T) {
			db, _ := startRedis(t, strings.Fields(args)...)
			if situation == "a stopped cluster" { // a script without keys has no slot
				expect(t, retries, situation, db.Set(t.Context(), "k", 1, 0).Err())
				return
			}
			expectOfWrites(t, situation, db)
		})
	}
}

func TestRedisIsBusyOrDown(t *testing.T) {
	ctx := t.Context()
	db, kill := startRedis(t, "--lua-time-limit", "1")
	address := db.Options().Addr

	expect(t, retries, "a changed watched key", db.Watch(ctx, func(tx *redis.Tx) error {
		db.Incr(ctx, "k")
		_, err := tx.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.Incr(ctx, "k").Err() })
		return err
	}, "k"))

	for situation, options := range map[string]redis.Options{
		"a pool timeout":    {Addr: address, PoolSize: 1, PoolTimeout: time.Millisecond},
		"an exhausted pool": {Addr: address, PoolSize: 2, MaxActiveConns: 1},
	} {
		small := connectRedis(t, options)
		expect(t, retries, situation, small.Watch(ctx, func(*redis.Tx) error { return small.Ping(ctx).Err() }, "k"))
	}

	go connectRedis(t, redis.Options{Addr: address}).Eval(ctx, "while true do end", nil)
	process.Eventually(t, process.Patience, "the script runs", func() bool { return db.Ping(ctx).Err() != nil })
	expectOfWrites(t, "a long script", db)

	kill()
	expect(t, retries, "a stop", connectRedis(t, redis.Options{Addr: address}).Ping(ctx).Err())
	proxied := connectRedis(t, redis.Options{Addr: emptyProxy(t)})
	expect(t, retriesAtFirst, "a stop behind a proxy", proxied.Ping(ctx).Err())

	failover := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "m", SentinelAddrs: []string{address}})
	defer failover.Close()
	expect(t, retries, "a stop of all sentinels", failover.Ping(ctx).Err())
}

func TestRedisIsLoading(t *testing.T) {
	ctx := t.Context()
	folder := t.TempDir()
	first, kill := startRedis(t, "--dir", folder, "--rdbcompression", "no")
	first.Eval(ctx, "for i = 1, 2000 do redis.call('SET', i, string.rep('x', 1024)) end", nil)
	first.Save(ctx)
	kill()

	second, _ := startRedis(t, "--dir", folder,
		"--key-load-delay", "50000", "--loading-process-events-interval-bytes", "1024")
	expectOfWrites(t, "a start", second)
}

func TestRedisHasTooManyClients(t *testing.T) {
	db, _ := startRedis(t, "--maxclients", "1")
	err := connectRedis(t, redis.Options{Addr: db.Options().Addr}).Ping(t.Context()).Err()
	expectRetry(t, "too many clients", err)
}
