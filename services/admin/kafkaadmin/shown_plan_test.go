package kafkaadmin

import (
	"reflect"
	"testing"
)

func TestAResetCountsTheRecordsThatAQueueHasFinished(t *testing.T) {
	type counts struct {
		replayed, skipped int64
		atMost            bool
	}
	// The group stands at offset 2 of 100.
	for _, c := range []struct {
		finished, to int64
		want         counts
	}{
		{0, 0, counts{replayed: 2}},
		{0, 50, counts{skipped: 48}},
		{97, 0, counts{replayed: 99}},
		{97, 2, counts{replayed: 97}},
		{97, 100, counts{skipped: 1}},
		{10, 50, counts{10, 48, true}},
	} {
		change := OffsetChange{New: &c.to, finished: c.finished}
		change.count(2, 100)
		if got := (counts{change.Replayed, change.Skipped, change.AtMost}); got != c.want {
			t.Errorf("%d finished, to %d: got %+v, want %+v", c.finished, c.to, got, c.want)
		}
	}
}

func TestAFormCarriesAWholePlan(t *testing.T) {
	want := ResetPlan{Group: "g", Type: ShareGroup, Changes: []OffsetChange{{
		TopicPartition: TopicPartition{"t", 1}, Old: new(int64(2)), Replayed: 3, oldMetadata: "a", newMetadata: "b", topicID: "id", finished: 4,
	}}}
	if got, ok := UnpackPlan("g", want.Pack()); !ok || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	for _, text := range []string{"", "{}", `{"Changes":[{}]`} {
		if _, ok := UnpackPlan("g", text); ok {
			t.Errorf("%q: got a plan, want none", text)
		}
	}
}

func TestALeaderThatHasSkippedTheRemotePartFreesNoDisk(t *testing.T) {
	p := Partition{TopicPartition: TopicPartition{"t", 0}, Leader: 2, Replicas: []int32{1, 2}}
	sizes := map[replicaKey]int64{{p.key(), 1}: 100, {p.key(), 2}: 50}
	if got := deref(localSize(sizes, &p)); got != 100 {
		t.Errorf("got %d bytes, want the 100 of the largest replica", got)
	}
}
