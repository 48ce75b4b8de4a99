package crossings

import (
	"testing"
	"time"

	"chancery.example/chancery.git/services/testkit/s3"
)

// consumers are the ways to read that are measured, with the most that may cross for each byte.
var consumers = []struct {
	name   string
	access access
	bound  float64
}{
	{"no client setting", access{}, 0.03},
	{"client.rack", access{rack: true}, 0.03},
	{"an older client with client.rack", access{rack: true, old: true}, 0.03},
	{"a folded view with client.rack", access{rack: true, folded: true}, 0.03},
	{"direct addresses, no client setting", access{direct: true}, 0.7},
	{"direct addresses, client.rack", access{direct: true, rack: true}, 0.03},
	{"direct addresses, an older client with client.rack", access{direct: true, rack: true, old: true}, 0.03},
	{"direct addresses, a folded view with client.rack", access{direct: true, rack: true, folded: true}, 0.75},
}

func TestCrossings(t *testing.T) {
	c := start(t, s3.Latency{})
	check := func(work string, got, least, most float64) {
		t.Helper()
		t.Logf("%s: %.3f", work, got)
		if got < least || got > most {
			t.Errorf("%s: %.3f bytes crossed between zones for each byte, want %.2f to %.2f", work, got, least, most)
		}
	}
	// Two followers must get each byte, so a count below 2 would be one that misses sockets. Two thirds of them also go to
	// a leader in another zone, and the headers of records, batches and requests add up to 3%.
	produced, _, end := c.fill(t, "orders", load{bytesPerSecond: 48 << 20, time: 2 * time.Second})
	check("produce", produced, 2, 2.75)
	for _, consumer := range consumers {
		check("consume, "+consumer.name, c.consume(t, "orders", consumer.access, end), 0, consumer.bound)
	}
	check("copy to the store", c.copyToStore(t, "orders", end), 0, 0.06)
	check("remote read", c.consume(t, "orders", access{}, end), 0, 0.03)
}
