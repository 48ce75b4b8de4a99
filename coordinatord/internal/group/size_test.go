package group

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestHeartbeatsWriteWhenTheyJoinOrSubscribe(t *testing.T) {
	for want, request := range map[int]*kmsg.ConsumerGroupHeartbeatRequest{
		0:               {Group: "g", MemberEpoch: 3},
		recordBytes + 1: {Group: "g"},
		recordBytes + 4: {Group: "g", MemberEpoch: 3, SubscribedTopicRegex: new("a.*")},
		recordBytes + 8: {Group: "g", MemberEpoch: 3, SubscribedTopicNames: []string{"orders"}},
	} {
		if _, got := EstimateWrite(&ConsumerHeartbeat{Request: request}); got != want {
			t.Errorf("%+v: got %d bytes, want %d", request, got, want)
		}
	}
}

func TestADeletionOfOffsetsIsCountedAndMayBeSplit(t *testing.T) {
	w := newWorld(t)
	w.commitOutside("g", "t", 0, 1)
	deletion := &DeleteOffsets{Group: "g", Partitions: w.client("g").commitCommand("t", 0, 1).keys()}
	w.Do(deletion)
	if _, got := EstimateWrite(deletion); got != recordBytes+2 || !w.MaySplit {
		t.Errorf("got %d bytes, and may be split is %t; want %d and true", got, w.MaySplit, recordBytes+2)
	}
}

func TestAnOffsetThatIsNamedTwiceIsDeletedOnce(t *testing.T) {
	w := newWorld(t)
	w.commitOutside("g", "t", 0, 1)
	keys := w.client("g").commitCommand("t", 0, 1).keys()
	before := len(w.Log)
	w.Do(&DeleteOffsets{Group: "g", Partitions: append(keys, keys...)})
	if got := len(w.Log) - before; got != 1 {
		t.Errorf("got %d tombstones, want 1", got)
	}
}
