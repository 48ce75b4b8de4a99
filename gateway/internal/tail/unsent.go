package tail

import "chancery.example/chancery.git/services/kafka"

// A node counts what it sends as read by consumers, and a counter cannot fall. So bytes that the gateway has dropped are set off
// against the next ones that it reads from that partition, which are usually the same records again.

// AddUnsent notes bytes of a partition that count as read, and that no client has received.
func (r *Reader) AddUnsent(key kafka.TopicIDPartition, bytes int64) {
	c := r.cursors[key]
	if c == nil || bytes == 0 {
		return
	}
	s := c.subscriber.subscription
	s.mu.Lock()
	defer s.mu.Unlock()
	c.tail.uncountedBytes -= bytes
}

// TakeUnsent returns the bytes for storage.FetchPartition.CountedBytes. What the read does not use up goes back to AddUnsent.
func (r *Reader) TakeUnsent(p *Position) int64 {
	c := r.cursors[p.key()]
	if c == nil || c.subscriber.subscription.source != p.Source {
		return 0
	}
	s := c.subscriber.subscription
	s.mu.Lock()
	defer s.mu.Unlock()
	bytes := max(-c.tail.uncountedBytes, 0)
	c.tail.uncountedBytes += bytes
	return bytes
}

// takeUncounted takes what a tail has yet to settle with its node, for a cursor that goes on in another subscription to a source.
func (c *cursor) takeUncounted(source Source) (bytes int64) {
	s := c.subscriber.subscription
	if s.source != source {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	bytes = c.tail.uncountedBytes
	c.tail.uncountedBytes = 0
	return bytes
}
