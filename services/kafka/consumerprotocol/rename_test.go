package consumerprotocol

import (
	"bytes"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func prefixed(name string) string { return "p-" + name }

// encode appends the fields of a later version to both messages.
func encode(version int16, topic string) (subscription, assignment []byte) {
	s := kmsg.ConsumerMemberMetadata{
		Version: version, Topics: []string{topic, topic + "2"}, UserData: []byte("orders"), Generation: 7, Rack: new("orders"),
		OwnedPartitions: []kmsg.ConsumerMemberMetadataOwnedPartition{{Topic: topic, Partitions: []int32{1, 2}}},
	}
	a := kmsg.ConsumerMemberAssignment{
		Version: version, Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: topic, Partitions: []int32{1, 2}}, {Topic: topic + "2"}},
	}
	return append(s.AppendTo(nil), "later"...), append(a.AppendTo(nil), "later"...)
}

func TestOnlyTopicsChange(t *testing.T) {
	for version := range int16(5) {
		subscription, assignment := encode(version, "orders")
		wantSubscription, wantAssignment := encode(version, "p-orders")
		if got := RenameSubscription(subscription, prefixed); !bytes.Equal(got, wantSubscription) {
			t.Errorf("version %d: got the subscription %q, want %q", version, got, wantSubscription)
		}
		if got := RenameAssignment(assignment, prefixed); !bytes.Equal(got, wantAssignment) {
			t.Errorf("version %d: got the assignment %q, want %q", version, got, wantAssignment)
		}
	}
}

func TestAnAssignmentLosesTheTopicsWithoutAName(t *testing.T) {
	assign := func(topics ...string) []byte {
		a := kmsg.ConsumerMemberAssignment{UserData: []byte("data")}
		for _, topic := range topics {
			a.Topics = append(a.Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: topic, Partitions: []int32{1, 2}})
		}
		return a.AppendTo(nil)
	}
	for _, kept := range [][]string{nil, {"a"}, {"b"}, {"a", "c"}} {
		got := RenameAssignment(assign("a", "b", "c"), func(name string) string {
			if slices.Contains(kept, name) {
				return name
			}
			return ""
		})
		if want := assign(kept...); !bytes.Equal(got, want) {
			t.Errorf("got the assignment %q, want %q", got, want)
		}
	}
}

func TestWhatCannotBeRenamedStays(t *testing.T) {
	subscription, assignment := encode(3, "orders")
	longSubscription, longAssignment := encode(3, strings.Repeat("x", math.MaxInt16-1))
	for _, b := range [][]byte{nil, {0}, subscription[:12], longSubscription} {
		if got := RenameSubscription(b, prefixed); !bytes.Equal(got, b) {
			t.Errorf("got the subscription %.40q, want %.40q", got, b)
		}
	}
	for _, b := range [][]byte{nil, {0}, assignment[:20], longAssignment} {
		if got := RenameAssignment(b, prefixed); !bytes.Equal(got, b) {
			t.Errorf("got the assignment %.40q, want %.40q", got, b)
		}
	}
}

// Members choose these bytes, so any of them must be renamed or left alone.
func FuzzRename(f *testing.F) {
	for version := range int16(4) {
		for _, topic := range []string{"orders", ""} {
			subscription, assignment := encode(version, topic)
			f.Add(subscription)
			f.Add(assignment)
		}
	}
	// The way back keeps a part of the prefix, because an empty name would leave the topic out.
	shortened := func(name string) string { return strings.TrimPrefix(name, "p") }
	restored := func(name string) string { return "p" + name }
	f.Fuzz(func(t *testing.T, data []byte) {
		renamed := RenameSubscription(data, prefixed)
		if again := RenameSubscription(RenameSubscription(renamed, shortened), restored); !bytes.Equal(again, renamed) {
			t.Errorf("got the subscription %q after the way back, want %q", again, renamed)
		}
		renamed = RenameAssignment(data, prefixed)
		if again := RenameAssignment(renamed, func(name string) string { return name }); !bytes.Equal(again, renamed) {
			t.Errorf("got the assignment %q with the same names, want %q", again, renamed)
		}
	})
}
