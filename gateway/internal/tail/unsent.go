package tail

import "chancery.example/chancery.git/services/kafka"

// A node counts what it sends as read by consumers, and a counter cannot fall. So bytes that the gateway has dropped are set off
// against the next ones that it reads from that partition, which are usually the same records again.
//
// In the other direction, each poll tells the node how much more the readers have taken than it has sent. So a node's bytes out, in its
// metrics, its reports and the balancer, are what consumers get. Neither difference is settled after a partition's last read. Bytes between
// zones count what leaves the node, except for records that the gateway reads again after dropping them.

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
