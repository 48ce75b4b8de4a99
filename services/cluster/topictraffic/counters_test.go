package topictraffic

import (
	"maps"
	"strconv"
	"testing"

	"chancery.example/chancery.git/services/base/telemetry"
)

func everyTopicExists(string) bool { return true }

func TestSeriesAreBoundedAndAddUp(t *testing.T) {
	const topics, intervals = 100_000, 3
	var c Counters
	for range intervals {
		for i := range topics {
			c.Add(strconv.Itoa(i), Traffic{BytesIn: 5, RecordsIn: 1, BytesOut: 7})
		}
		c.EndInterval(everyTopicExists)
	}
	if got := len(maps.Collect(c.all)); got != MaxTopics+1 {
		t.Errorf("got %d labels, want %d", got, MaxTopics+1)
	}
	var scrape telemetry.Scrape
	c.CollectIn(&scrape)
	c.CollectOut(&scrape, "storage")
	for name, each := range map[string]float64{"bytes_in": 5, "messages_in": 1, "bytes_out": 7} {
		if got, _ := scrape.Sum("chancery_topic_" + name + "_total"); got != each*topics*intervals {
			t.Errorf("%s: got %v, want %v", name, got, each*topics*intervals)
		}
	}
}

func TestABusyLatecomerGetsASeriesUntilItIsDeleted(t *testing.T) {
	var c Counters
	for range 2 {
		for i := range MaxTopics {
			c.Add(strconv.Itoa(i), Traffic{BytesIn: 1})
		}
		c.Add("busy", Traffic{BytesIn: 100})
		c.EndInterval(everyTopicExists)
	}
	got := maps.Collect(c.all)
	if got["busy"].BytesIn != 100 || got[Others].BytesIn != 101 {
		t.Errorf("got %v for the topic and %v for the others, want 100 and 101 bytes", got["busy"], got[Others])
	}
	c.EndInterval(func(topic string) bool { return topic != "busy" })
	if left, ok := maps.Collect(c.all)["busy"]; ok {
		t.Errorf("got %v for a deleted topic, want no series", left)
	}
}
