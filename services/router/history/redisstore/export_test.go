package redisstore

import "strconv"

// TopicsOfOneQueue returns n topics whose calls wait for each other.
func (s *Store) TopicsOfOneQueue(n int) []string {
	var topics []string
	for i := 0; len(topics) < n; i++ {
		if topic := strconv.Itoa(i); s.queueOf(topic) == &s.queues[0] {
			topics = append(topics, topic)
		}
	}
	return topics
}
