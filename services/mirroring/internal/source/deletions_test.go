package source

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/uuid"
)

// silentLeader ends at offset 10, and sends no batch for offset 4.
type silentLeader struct {
	localStart int64
	throttleMs int32
	lastBatch  []byte
}

func (l silentLeader) Request(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	asked, ok := req.(*kmsg.FetchRequest)
	if !ok {
		return &kmsg.ListOffsetsResponse{Version: firstListOffsetsWithTiers, Topics: []kmsg.ListOffsetsResponseTopic{{
			Partitions: []kmsg.ListOffsetsResponseTopicPartition{{Offset: l.localStart}},
		}}}, nil
	}
	answer := kmsg.FetchResponseTopicPartition{HighWatermark: 10}
	if asked.Topics[0].Partitions[0].FetchOffset == 9 {
		answer.RecordBatches = l.lastBatch
	}
	return &kmsg.FetchResponse{ThrottleMillis: l.throttleMs, Topics: []kmsg.FetchResponseTopic{{
		Partitions: []kmsg.FetchResponseTopicPartition{answer},
	}}}, nil
}

func TestOnlyCompactionExplainsAGapAtTheEnd(t *testing.T) {
	for name, c := range map[string]struct {
		leader        silentLeader
		compacts, gap bool
	}{
		"compacted":                   {silentLeader{localStart: 4}, true, true},
		"not compacted":               {silentLeader{}, false, false},
		"in the remote tier":          {silentLeader{localStart: 5}, true, false},
		"the last offset has a batch": {silentLeader{lastBatch: []byte{1}}, true, false},
		"throttled":                   {silentLeader{throttleMs: 1}, true, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			p := &Partition{Leader: c.leader, TopicID: uuid.UUID{1}, Compacts: c.compacts}
			chunk, err := p.Read(ctx, 4, 1000)
			if gap := err == nil && chunk.End == 10; gap != c.gap {
				t.Errorf("%s: got %+v and %v, want a gap: %t", name, chunk, err, c.gap)
			}
		})
	}
}
