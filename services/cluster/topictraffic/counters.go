// Package topictraffic counts clients' bytes and records by topic, for the metrics.
//
// It owns the choice of the topics that have series of their own. Their number must never exceed MaxTopics, and no series may fall.
package topictraffic

import "chancery.example/chancery.git/services/base/telemetry"

const (
	// MaxTopics is how many topics a process names.
	MaxTopics = 1000
	// Others is the label of the sum over all other topics. No topic can have this name.
	Others = "(other)"
	// decay makes a topic's weight ten intervals of its traffic. So a topic needs ten times the rate of another to replace it, and
	// equal ones do not take turns.
	decay = 0.9
)

// Traffic is what clients have written and read.
type Traffic struct{ BytesIn, RecordsIn, BytesOut int64 }

// series is a topic's totals. weight is its recent bytes, which decay with each interval. The topic with the least weight is the first to
// lose its series.
type series struct {
	Traffic
	weight float64
}

// Counters holds the series. The zero value is ready for use. It is not safe for concurrent use.
type Counters struct {
	named  map[string]*series
	others series
	// unnamed has the bytes of the other topics in this interval.
	unnamed map[string]float64
}

// Add counts traffic.
func (c *Counters) Add(topic string, t Traffic) {
	if t == (Traffic{}) {
		return
	}
	if c.named == nil {
		c.named = map[string]*series{}
		c.unnamed = map[string]float64{}
	}
	if c.named[topic] == nil && len(c.named) < MaxTopics {
		c.named[topic] = new(series)
	}
	bytes := float64(t.BytesIn + t.BytesOut)
	s := c.named[topic]
	if s == nil {
		s = &c.others
		c.unnamed[topic] += bytes
	}
	s.BytesIn += t.BytesIn
	s.RecordsIn += t.RecordsIn
	s.BytesOut += t.BytesOut
	s.weight += bytes
}

// EndInterval drops the topics that no longer exist, and lets the busiest topic without a series replace a much quieter one.
func (c *Counters) EndInterval(exists func(topic string) bool) {
	var quietest, busiest string
	for topic, s := range c.named {
		if quietest == "" || s.weight < c.named[quietest].weight {
			quietest = topic
		}
	}
	for topic, bytes := range c.unnamed {
		if bytes > c.unnamed[busiest] {
			busiest = topic
		}
	}
	if busiest != "" && c.unnamed[busiest] > c.named[quietest].weight {
		delete(c.named, quietest)
		c.named[busiest] = &series{weight: c.unnamed[busiest] / (1 - decay)}
	}
	clear(c.unnamed)
	for topic, s := range c.named {
		s.weight *= decay
		if !exists(topic) {
			delete(c.named, topic)
		}
	}
}

// all yields the series by their labels.
func (c *Counters) all(yield func(string, Traffic) bool) {
	for topic, s := range c.named {
		if !yield(topic, s.Traffic) {
			return
		}
	}
	if c.others.Traffic != (Traffic{}) {
		yield(Others, c.others.Traffic)
	}
}

// CollectIn reports what was written.
func (c *Counters) CollectIn(to *telemetry.Scrape) {
	for topic, t := range c.all {
		to.Counter("chancery_topic_bytes_in_total", "Bytes appended by clients.", t.BytesIn, "topic", topic)
		to.Counter("chancery_topic_messages_in_total", "Records appended by clients.", t.RecordsIn, "topic", topic)
	}
}

// CollectOut reports what was read from a service.
func (c *Counters) CollectOut(to *telemetry.Scrape, from string) {
	for topic, t := range c.all {
		to.Counter("chancery_topic_bytes_out_total", "Bytes read by consumers: from storage, which the nodes count, or from tiering, which the gateways count.",
			t.BytesOut, "topic", topic, "from", from)
	}
}
