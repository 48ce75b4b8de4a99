package node_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/sharestate"
	"chancery.example/chancery.git/storaged/internal/sharewindow"
)

const widePartitions = 3

// acquireWide makes member x hold offsets 0 and 1 of each partition of a new topic.
func (q *queue) acquireWide() {
	q.id = q.topic("wide", widePartitions, 1)
	req := q.request("x", 100)
	for p := range int32(widePartitions) {
		records := appendRequest(q.id, storage.AcksAll, batch("a", "b"))
		records.Partitions[0].Partition = p
		q.append(records)
		req.Partitions[0].Partition = p
		q.want("fetch", q.run(q.t.Context(), req), `[{0 1 1}] ["a" "b"]`)
	}
	q.locked(func() { q.singleWrites = 0 })
}

// acceptWide accepts an offset in all partitions, and returns once that is answered or waits.
func (q *queue) acceptWide(offset int64) <-chan []string {
	req := &storagev1.ShareAcknowledgeRequest{Session: shareSession("x")}
	for p := range int32(widePartitions) {
		req.Partitions = append(req.Partitions, &storagev1.ShareAcknowledgePartition{
			Key:     &storagev1.PartitionKey{TopicId: q.id[:], Partition: p},
			Batches: []*storagev1.AcknowledgementBatch{{FirstOffset: offset, LastOffset: offset, Types: []byte{sharewindow.Accept}}},
		})
	}
	answer := make(chan []string, 1)
	go func() {
		resp, _ := q.leader().ShareAcknowledge(q.t.Context(), req)
		var codes []string
		for _, p := range resp.GetPartitions() {
			codes = append(codes, errcode.Code(p.GetErrorCode()).Name())
		}
		answer <- codes
	}()
	synctest.Wait()
	return answer
}

func (q *queue) wantWrites(gathered, single string) {
	q.t.Helper()
	synctest.Wait()
	q.want("partitions in each gathered write", q.gathered, gathered)
	q.want("single writes", q.singleWrites, single)
}

func TestShareAcknowledgementsShareOneWrite(t *testing.T) {
	onQueue(t, func(t *testing.T, q *queue) {
		q.acquireWide()
		durable := make(chan struct{})
		q.tryWrite = func(ctx context.Context, entries []sharestate.Entry) []bool {
			select {
			case <-durable:
			case <-ctx.Done():
			}
			return slices.Repeat([]bool{ctx.Err() == nil}, len(entries))
		}
		first := q.acceptWide(0)
		second := q.acceptWide(1)
		q.wantWrites("[3]", "0")
		q.want("answers before the first write is durable", len(first)+len(second), "0")
		durable <- struct{}{}
		q.want("first answer", <-first, "[NONE NONE NONE]")
		q.wantWrites("[3 3]", "0")
		q.want("answers before the second write is durable", len(second), "0")
		durable <- struct{}{}
		q.want("second answer", <-second, "[NONE NONE NONE]")
		q.wantWrites("[3 3]", "0")
	})
}

func TestShareWritesContinueAlone(t *testing.T) {
	for _, tt := range []struct {
		name         string
		written      []bool
		silent       bool
		alone        errcode.Code
		want, single string
	}{
		{name: "an older coordinator", written: []bool{false, false, false}, want: "[NONE NONE NONE]", single: "3"},
		{name: "a silent coordinator", written: []bool{false, false, false}, silent: true, want: "[NONE NONE NONE]", single: "3"},
		{name: "a shard has moved", written: []bool{true, false, true}, want: "[NONE NONE NONE]", single: "1"},
		{name: "fenced", written: []bool{true, false, true}, alone: errcode.FencedLeaderEpoch, want: "[NONE NOT_LEADER_OR_FOLLOWER NONE]", single: "1"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			onQueue(t, func(t *testing.T, q *queue) {
				q.acquireWide()
				q.locked(func() { q.stateErr = tt.alone.Err() })
				q.tryWrite = func(ctx context.Context, _ []sharestate.Entry) []bool {
					if tt.silent {
						<-ctx.Done()
					}
					return tt.written
				}
				answer := q.acceptWide(0)
				pass(time.Second)
				q.want("answers after a second", len(answer), "1")
				q.want("answer", <-answer, tt.want)
				q.wantWrites("[3]", tt.single)
			})
		})
	}
}
