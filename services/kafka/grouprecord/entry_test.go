package grouprecord

import (
	"encoding/hex"
	"reflect"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/kafka/uuid"
)

type goldenEntry struct {
	recordType int16
	value      Value
	// encoded is the value after its version.
	encoded string
}

func goldenEntries() []goldenEntry {
	id := uuid.UUID{15: 1}
	idHex := strings.Repeat("00", 15) + "01"
	return []goldenEntry{
		{TypeShareMember, &ShareMember{ClientID: "c", ClientHost: "h", Topics: []string{"t"}}, "00 0263 0268 020274 00"},
		{TypeShareGroup, &ShareEpoch{Epoch: 2}, "00000002 0000000000000000 00"},
		{TypeShareCurrent, &ShareCurrent{Epoch: 3, PreviousEpoch: 2, Assigned: []TopicPartitions{{TopicID: id, Partitions: []int32{4}}}},
			"00000003 00000002 00 02" + idHex + "0200000004 00 00"},
		{TypeSharePartitions, &SharePartitions{Initialized: []ShareTopic{{id, "t", []int32{4}}}, Deleting: []DeletingTopic{{id, "u"}}},
			"01 02" + idHex + "0274 0200000004 00 02" + idHex + "0275 00 00"},
		{TypeStreamsGroup, &StreamsEpoch{Epoch: 2, ValidatedTopologyEpoch: NoEpoch}, "00000002 0000000000000000 00"},
		{TypeStreamsGroup, &StreamsEpoch{Epoch: 2, AssignmentConfigs: []KeyValue{{"k", "v"}}}, "00000002 0000000000000000 02 0004 00000000 0106 02026b027600"},
		{TypeStreamsMember, &StreamsMember{ProcessID: "p"}, "00 00 01 01 00000000 00000000 0270 ff 01 00"},
		{TypeStreamsMember, &StreamsMember{Endpoint: &Endpoint{"h", 40000}}, "00 00 01 01 00000000 00000000 01 01 0268 9c40 00 01 00"},
		{TypeStreamsTargetMember, &TargetTasks{TasksByRole{1: {{"0", []int32{4}, nil}}}}, "01 02 0230 0200000004 00 01 00"},
		{TypeStreamsCurrent, &StreamsCurrent{Epoch: 3, State: 1, Assigned: TasksByRole{{{"0", []int32{4}, []int32{2}}}}},
			"00000003 00000000 01 02 0230 0200000004 01 0005 0200000002 01 01 01 01 01 00"},
		{TypeStreamsTopology, &StreamsTopology{Subtopologies: []Subtopology{{
			SubtopologyID: "0", SourceTopics: []string{"t"}, StateChangelogTopics: []TopicInfo{{Topic: "u", ReplicationFactor: 3}},
			CopartitionGroups: []CopartitionGroup{{SourceTopics: []int16{0}}},
		}}}, "00000000 02 0230 020274 01 02 0275 00000000 0003 01 00 01 01 02 020000 01 01 00 00 00"},
		{TypeStreamsTopology, &StreamsTopology{Description: &TopologyDescription{Subtopologies: []SubtopologyDescription{{
			SubtopologyID: "0", Nodes: []TopologyNode{{Name: "n", NodeType: 2}},
		}}}}, "00000000 01 01 904e10 01 02 0230 02 026e 02 01 00 01 01 00 00 01 00 "},
		{TypeStreamsTopology, &StreamsTopology{Subtopologies: []Subtopology{{
			RepartitionSourceTopics: []TopicInfo{{Configs: []KeyValue{{Key: "k", Value: "v"}}}},
		}}}, "00000000 02 01 01 01 01 01 02 01 00000000 0000 02 026b 0276 00 00 01 00 00"},
		{TypeStreamsTopology, &StreamsTopology{Description: &TopologyDescription{GlobalStores: []GlobalStore{{
			Source: TopologyNode{Name: "n"},
		}}}}, "00000000 01 01 904e14 01 01 02 026e 00 01 00 01 01 00 01 00 01 00 01 01 00 00 00"},
	}
}

func TestGoldenShareAndStreams(t *testing.T) {
	for _, tt := range goldenEntries() {
		e := &Entry{Type: tt.recordType, Group: "g", Value: tt.value}
		value, _ := AppendValue(nil, e.Value)
		if got, want := hex.EncodeToString(value), "0000"+strings.ReplaceAll(tt.encoded, " ", ""); got != want {
			t.Errorf("type %d is encoded as\n%s, want\n%s", e.Type, got, want)
		}
		if got, err := Decode(AppendEntryKey(nil, e), value); err != nil || !reflect.DeepEqual(got.Entry, e) {
			t.Errorf("type %d is decoded as %+v, %v, want %+v", e.Type, got.Entry, err, e.Value)
		}
	}
}
