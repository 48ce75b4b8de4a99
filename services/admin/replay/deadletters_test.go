package replay

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestADeadLetterStaysInItsTenant(t *testing.T) {
	for _, c := range []struct{ letters, header, want string }{
		{"dlq.jobs", "jobs", "jobs"},
		{"_t4k3x9q-dlq.jobs", "jobs", "_t4k3x9q-jobs"},
		{"_t4k3x9q-dlq.jobs", "_t7m2p5w-jobs", "_t4k3x9q-_t7m2p5w-jobs"},
	} {
		id, ok := originOf(&kgo.Record{Topic: c.letters, Headers: []kgo.RecordHeader{
			{Key: "__dlq.errors.topic", Value: []byte(c.header)},
			{Key: "__dlq.errors.partition", Value: []byte("0")},
			{Key: "__dlq.errors.offset", Value: []byte("7")},
		}})
		if !ok || id.Topic != c.want {
			t.Errorf("a letter in %s that names %s goes to %q, want %s", c.letters, c.header, id.Topic, c.want)
		}
	}
}
