package rules

import (
	"testing"

	"chancery.example/chancery.git/services/kafka"
)

func TestAnElectionPrefersAReplicaWithHistory(t *testing.T) {
	for _, test := range []struct {
		skipped []int32
		leader  int32
	}{{nil, 2}, {[]int32{2}, 3}, {[]int32{2, 3}, 2}} {
		w := newWorld(t, nil)
		w.up(1, 2, 3)
		k := kafka.TopicIDPartition{TopicID: w.mustCreate(assigned("a", []int32{1, 2, 3})).ID}
		w.apply(w.m.ApplyBalancing(&Balancing{Seen: w.m.Image(), Unregister: -1, WithoutHistory: map[kafka.TopicIDPartition][]int32{k: test.skipped}}))
		w.silence(1)
		w.wantPartition("a", 0, test.leader, []int32{2, 3}, nil)
	}
}
