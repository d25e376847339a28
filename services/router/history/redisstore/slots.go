package redisstore

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync"

	"github.com/redis/rueidis"
)

// slotCount is the number of hash slots in a Redis cluster.
const slotCount = 16384

// slotOf returns the hash slot of all keys of a topic: the CRC16 of their hash tag, which ends at the first brace.
func slotOf(topic string) int {
	topic, _, _ = strings.Cut(topic, "}")
	var crc uint16
	for _, text := range [...]string{keyPrefix[1:], topic} {
		for i := range len(text) {
			x := crc>>8 ^ uint16(text[i])
			x ^= x >> 4
			crc = crc<<8 ^ x<<12 ^ x<<5 ^ x
		}
	}
	return int(crc % slotCount)
}

// slotNumbers returns, for each slot, the lowest number that hashes to this slot when it is used as a topic. That lets
// the store put a mark or a probe into a slot of its choice.
var slotNumbers = sync.OnceValue(func() []int { //nolint:gochecknoglobals // a constant table
	numbers := make([]int, slotCount)
	found := make([]bool, slotCount)
	missing := slotCount
	for n := 0; missing > 0; n++ {
		if slot := slotOf(strconv.Itoa(n)); !found[slot] {
			numbers[slot] = n
			found[slot] = true
			missing--
		}
	}
	return numbers
})

// layout says which primary has which slots. It only decides which calls wait for each other, and where the checks
// go. So an outdated layout does no harm: Redis refuses a call for a slot that it does not have.
//
// The layout of a [Store] never changes, and the checker replaces it as a whole. The [queues] correct their own copy.
type layout struct {
	primaries []string // the address for each slot; nil without a cluster
	// probeTopics maps the address of each primary to a topic, a number, whose keys are on that primary. All releases
	// must choose the same topics, because routers notify each other through the histories of their probes.
	probeTopics map[string]string
	replicas    int // the highest number of replicas that a primary has
}

// primaryOf returns the address of the primary of a slot, which is "" without a cluster.
func (l *layout) primaryOf(slot int) string {
	if l.primaries == nil || slot < 0 {
		return ""
	}
	return l.primaries[slot]
}

// readLayout asks the primary of a key for the layout, or any server if the key is "".
func readLayout(ctx context.Context, client rueidis.Client, key string) (layout, error) {
	if client.Mode() != rueidis.ClientModeCluster {
		return layout{probeTopics: map[string]string{"": "0"}}, nil
	}

	ctx, cancel := context.WithTimeout(ctx, 2*callTimeout)
	defer cancel()
	command := client.B().ClusterSlots().Build()
	if key != "" {
		command = command.SetSlot(key)
	}
	rows, err := client.Do(ctx, command).ToArray()
	if err != nil {
		return layout{}, err
	}

	// Each row has the first and the last slot of a range, their primary, and then one field for each replica.
	l := layout{primaries: make([]string, slotCount), probeTopics: map[string]string{}}
	for _, row := range rows {
		fields, _ := row.ToArray() // after an error, parseSlots finds too few fields
		first, last, address, ok := parseSlots(fields)
		if !ok {
			return layout{}, errors.New("invalid response to CLUSTER SLOTS")
		}

		lowest := slotNumbers()[first]
		for slot := first; slot <= last; slot++ {
			l.primaries[slot] = address
			lowest = min(lowest, slotNumbers()[slot])
		}
		l.probeTopics[address] = strconv.Itoa(lowest)
		l.replicas = max(l.replicas, len(fields)-3)
	}
	if len(l.probeTopics) == 0 {
		return layout{}, errors.New("no server of the cluster has slots")
	}
	return l, nil
}

// parseSlots returns a range of slots, and the address of their primary as MOVED has it.
func parseSlots(fields []rueidis.RedisMessage) (first, last int64, address string, ok bool) {
	if len(fields) < 3 {
		return 0, 0, "", false
	}

	first, badFirst := fields[0].AsInt64()
	last, badLast := fields[1].AsInt64()
	primary, badPrimary := fields[2].ToArray()
	if errors.Join(badFirst, badLast, badPrimary) != nil || len(primary) < 2 {
		return 0, 0, "", false
	}

	host, _ := primary[0].ToString() // it is null if clients must use the host that they have asked
	port, err := primary[1].AsInt64()
	ok = err == nil && 0 <= first && first <= last && last < slotCount
	return first, last, host + ":" + strconv.FormatInt(port, 10), ok
}
