package routing

import (
	"testing"
	"time"
)

func TestOnlyALibrdkafkaThatKeepsAskingIsStuck(t *testing.T) {
	for _, c := range []struct {
		software, keys string
		interval       time.Duration
		want           string
	}{
		{"confluent-kafka-go", "gggggg", time.Second, "..x..x"},
		{"librdkafka", "gggggg", time.Minute, "......"},
		{"librdkafka", "abcdef", time.Second, "......"},
		{"kgo", "gggggg", time.Second, "......"},
	} {
		var lookups Lookups
		got := []byte("......")
		for i, key := range c.keys {
			if lookups.IsStuck(c.software, string(key), time.Unix(0, int64(i)*int64(c.interval))) {
				got[i] = 'x'
			}
		}
		if string(got) != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
