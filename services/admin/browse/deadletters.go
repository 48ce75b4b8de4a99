package browse

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// letterPrefixes begin the headers that share groups, Kafka Connect and Kafka Streams add to a dead letter.
var letterPrefixes = []string{"__dlq.errors.", "__connect.errors.", "__streams.errors."}

// LetterField returns what a header of a dead letter is about, such as "topic".
func LetterField(h kgo.RecordHeader) (string, bool) {
	for _, prefix := range letterPrefixes {
		if field, ok := strings.CutPrefix(h.Key, prefix); ok {
			return field, true
		}
	}
	return "", false
}

// schemaTopic returns the topic whose schema ids a record has. A dead letter from a shared topic has those of that topic's owner.
func (r *Registry) schemaTopic(record *kgo.Record) string {
	if r.shares[record.Topic] != nil {
		return record.Topic
	}
	for _, h := range record.Headers {
		if field, _ := LetterField(h); field == "topic" && r.shares[string(h.Value)] != nil {
			return string(h.Value)
		}
	}
	return record.Topic
}
