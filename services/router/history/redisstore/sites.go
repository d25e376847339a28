package redisstore

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"strings"

	"github.com/redis/rueidis"

	"github.com/skein-mesh/skein/pkg/namespace"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/history"
)

// Identity is equal for stores with the same histories. It is "" until Run has connected.
func (s *Store) Identity() string { return *s.identity.Load() }

// identify reads the identity. If Redis has lost it, the previous one stays.
func (s *Store) identify(ctx context.Context, client rueidis.Client) error {
	proposed := cmp.Or(s.Identity(), rand.Text())
	stored, err := client.Do(ctx, client.B().Set().Key(s.root("0")+":id:"+s.options.Cluster).Value(proposed).Nx().Get().Build()).ToString()
	if err != nil && !rueidis.IsRedisNil(err) {
		return err
	}
	s.identity.Store(new(cmp.Or(stored, proposed)))
	return nil
}

// Invalidate ends the recovery of all existing cursors of some topics. Each of their histories
// skips an offset, and drops its messages.
func (s *Store) Invalidate(ctx context.Context, match func(topic string) bool) error {
	conn := s.conn.Load()
	if conn == nil {
		return errors.New(s.Problem())
	}
	roots, err := s.probeRoots(ctx, conn.client)
	if err != nil {
		return err
	}
	for _, root := range roots {
		for page, more := (rueidis.ScanEntry{}), true; more; more = page.Cursor != 0 {
			limited, cancel := context.WithTimeout(ctx, maxWait)
			scan := conn.client.B().Scan().Cursor(page.Cursor).Match(s.root("*") + "*").Count(500).Build()
			page, err = conn.client.Do(limited, scan.SetSlot(root)).AsScanEntry()
			err = cmp.Or(err, s.skipOffsets(limited, page.Elements, match))
			cancel()
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// skipOffsets invalidates the matching histories whose heads are among keys.
func (s *Store) skipOffsets(ctx context.Context, keys []string, match func(topic string) bool) error {
	suffix := strings.TrimPrefix(s.root(""), keyPrefix)
	var calls []*scriptCall
	for _, key := range keys {
		root := strings.TrimSuffix(key, ":cluster:"+s.options.Cluster)
		if topic, ok := strings.CutSuffix(strings.TrimPrefix(root, keyPrefix), suffix); ok && match(topic) {
			calls = append(calls, appendCall(root, known{}, namespace.History{}, []*meshv1.Publish{{}}))
		}
	}
	s.send(ctx, s.options.Replicas, calls...)
	for _, c := range calls {
		// An idempotency key can look like a head.
		if c.err != nil && c.code != "FORMAT" {
			return c.err
		}
	}
	return nil
}

var _ history.Identified = (*Store)(nil)
