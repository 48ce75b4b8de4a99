package streams

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/grouprecord"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

func imageOf(t *testing.T, topics map[string]int32) *metadata.Image {
	t.Helper()
	d := metadata.NewDelta(metadata.Empty("c"))
	var records []metarecord.Record
	for name, n := range topics {
		id := uuid.Random()
		records = append(records, &metarecord.TopicRecord{Name: name, TopicID: id})
		for p := range n {
			records = append(records, &metarecord.PartitionRecord{TopicID: id, PartitionID: p, Replicas: []int32{1}, ISR: []int32{1}, Leader: 1})
		}
	}
	if err := d.Apply(int64(len(records)), 1, records...); err != nil {
		t.Fatal(err)
	}
	return d.Image()
}

// parse reads subtopologies separated by "|". A word is a source topic, or with a prefix a repartition source (<, with an
// optional :count), a repartition sink (>) or a changelog (+). The word = copartitions the sources before it.
func parse(text string) []grouprecord.Subtopology {
	var list []grouprecord.Subtopology
	for i, part := range strings.Split(text, "|") {
		s := grouprecord.Subtopology{SubtopologyID: strconv.Itoa(i)}
		for word := range strings.FieldsSeq(part) {
			name, count, _ := strings.Cut(word[1:], ":")
			n, _ := strconv.ParseInt(count, 10, 32)
			switch info := (grouprecord.TopicInfo{Topic: name, NumPartitions: int32(n)}); word[0] {
			case '<':
				s.RepartitionSourceTopics = append(s.RepartitionSourceTopics, info)
			case '>':
				s.RepartitionSinkTopics = append(s.RepartitionSinkTopics, name)
			case '+':
				s.StateChangelogTopics = append(s.StateChangelogTopics, info)
			case '=':
				s.CopartitionGroups = []grouprecord.CopartitionGroup{{
					SourceTopics: []int16{0, 1}[:len(s.SourceTopics)], RepartitionSourceTopics: []int16{0, 1}[:len(s.RepartitionSourceTopics)],
				}}
			default:
				s.SourceTopics = append(s.SourceTopics, word)
			}
		}
		list = append(list, s)
	}
	return list
}

func TestConfigure(t *testing.T) {
	image := imageOf(t, map[string]int32{"two": 2, "four": 4})
	for _, tt := range []struct{ name, topology, want string }{
		{"largest source sets the tasks", "two four", "tasks map[0:4]"},
		{"source is its own changelog", "two +two", "tasks map[0:2]"},
		{"missing sources", "e d c b a two", "1 Source topics a, b, c and 2 additional topics are missing."},
		{"changelog", "two four +log", "create log:4"},
		{"chain in any order", "<b +log | <a >b | four >a", "create b:4 log:4 a:4"},
		{"largest of several writers", "two >a | four >a | <a", "create a:4"},
		{"fixed count spreads downstream", "four >a | <a:3 >b | <b", "create a:3 b:3"},
		{"loop with an input", "two <b >a | <a >b", "create b:2 a:2"},
		{"join with a source", "four >a | two <a = +log", "create a:2 log:2"},
		{"join of repartition topics", "two >a | four >b | <a <b =", "create a:4 b:4"},
		{"join with a fixed count", "two >a | four >b | <a:3 <b =", "create a:3 b:3"},
		{"joined sources differ", "two four =", "2 Following topics do not have the same number of partitions: [{four=4, two=2}]"},
		{"fixed count differs from the source", "four >a | two <a:3 =", "2 Following topics do not have the same number of partitions: [{a=3, two=2}]"},
		{"existing internal topic differs", "two +four", "2 Existing topic four has different number of partitions: expected 2, found 4"},
		{"repartition topic without a writer", "two | <a", "STREAMS_INVALID_TOPOLOGY"},
		{"loop without an input", "<b >a | <a >b", "STREAMS_INVALID_TOPOLOGY"},
		{"no source", "+log", "STREAMS_INVALID_TOPOLOGY"},
	} {
		var got string
		switch c, err := NewTopology(grouprecord.StreamsTopology{Subtopologies: parse(tt.topology)}).Configure(image); {
		case err != nil:
			got = errcode.Of(err).Name()
		case c.Problem == nil:
			got = fmt.Sprint("tasks ", c.tasks)
		case c.Problem.StatusCode == MissingInternalTopics:
			got = "create"
			for _, topic := range c.Missing {
				got += fmt.Sprintf(" %s:%d", topic.Topic, topic.NumPartitions)
			}
		default:
			got = fmt.Sprint(c.Problem.StatusCode, " ", c.Problem.StatusDetail)
		}
		if got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestInvalidTopologies(t *testing.T) {
	badIndex := parse("a b =")
	badIndex[0].CopartitionGroups[0].SourceTopics[1] = 2
	for name, subtopologies := range map[string][]grouprecord.Subtopology{
		"internal topic":    parse("a +__consumer_offsets"),
		"illegal name":      parse("a >b/c"),
		"sized changelog":   parse("a +log:2"),
		"negative count":    parse("a >b | <b:-1"),
		"duplicate id":      append(parse("a"), parse("b")...),
		"copartition index": badIndex,
	} {
		if err := CheckTopology(grouprecord.StreamsTopology{Subtopologies: subtopologies}); errcode.Of(err) != errcode.StreamsInvalidTopology {
			t.Errorf("%s: got %v, want STREAMS_INVALID_TOPOLOGY", name, err)
		}
	}
}
