package tiering

import (
	"context"
	"fmt"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

func TestAPassCostsTheSameAmongManyPartitions(t *testing.T) {
	few := allocatedPerPass(t, 100)
	many := allocatedPerPass(t, 1000)
	if many > 2*few {
		t.Errorf("a pass allocates %d bytes among 100 partitions, and %d among 1,000", few, many)
	}
}

// allocatedPerPass lets the loop make one pass over each partition, in a single slot and before its first tick.
func allocatedPerPass(t *testing.T, partitions int32) (bytes uint64) {
	run(t, func(w *world) {
		id := uuid.UUID{8}
		w.push(&metarecord.RemoveTopicRecord{TopicID: tieredID})
		w.topic("tiered", id, partitions)
		w.configure("remote.storage.enable", "true")
		ctx, cancel := context.WithCancel(w.t.Context())
		defer cancel()

		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		w.passes.Go(func() { w.s.passes.Run(ctx) })
		synctest.Wait()
		runtime.ReadMemStats(&after)
		bytes = (after.TotalAlloc - before.TotalAlloc) / uint64(partitions)

		var passed int32
		for _, task := range w.s.passes.All() {
			if !task.Ended.IsZero() {
				passed++
			}
		}
		if passed != partitions {
			w.t.Errorf("%d of %d partitions have had a pass", passed, partitions)
		}
	}, "remote.log.manager.copier.thread.pool.size", "1")
	return bytes
}

// slowNode takes ten seconds for each copy.
type slowNode struct{ *fakeNode }

func (n slowNode) DescribeSegment(ctx context.Context, req *storagev1.DescribeSegmentRequest) (*storagev1.DescribeSegmentResponse, error) {
	if err := lifecycle.Sleep(ctx, 10*time.Second); err != nil {
		return nil, err
	}
	return n.fakeNode.DescribeSegment(ctx, req)
}

func TestABacklogHoldsUpNoOtherTopicAndShowsItsLag(t *testing.T) {
	const partitions, segments = 40, 5
	run(t, func(w *world) {
		w.nodes = func(int32) (storage.Node, error) { return slowNode{w.node}, nil }
		w.node.end = 10*segments + 5
		w.push(&metarecord.RemoveTopicRecord{TopicID: tieredID})
		w.topic("tiered", uuid.UUID{8}, partitions)
		w.configure("remote.storage.enable", "true")
		ctx, cancel := context.WithCancel(w.t.Context())
		defer cancel()
		w.passes.Go(func() { w.s.passes.Run(ctx) })

		time.Sleep(5 * time.Second)
		waiting := int64(0)
		for _, p := range w.s.status.Partitions() {
			waiting += p.CopyLagSegments
		}
		if waiting != partitions*segments {
			w.t.Errorf("%d segments are reported to wait, want %d", waiting, partitions*segments)
		}

		enable := "true"
		neighbour := kafka.TopicIDPartition{TopicID: uuid.UUID{9}}
		w.topic("neighbour", neighbour.TopicID, 1)
		w.push(&metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceTopic), ResourceName: "neighbour", Name: "remote.storage.enable", Value: &enable})
		time.Sleep(2 * segments * 10 * time.Second)
		if got := w.task(neighbour).Lag.RemoteSegments; got != segments {
			w.t.Errorf("%d of the neighbour's %d segments were copied in twice the time that they take", got, segments)
		}
	}, "remote.log.manager.copier.thread.pool.size", "2")
}

func TestATenantGainsNoUploadsByHavingManyTopics(t *testing.T) {
	const segments = 5
	run(t, func(w *world) {
		w.nodes = func(int32) (storage.Node, error) { return slowNode{w.node}, nil }
		w.node.end = 10*segments + 5
		w.push(&metarecord.RemoveTopicRecord{TopicID: tieredID})
		addTiered := func(name string, id uuid.UUID) {
			w.topic(name, id, 1)
			w.push(&metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceTopic), ResourceName: name, Name: "remote.storage.enable", Value: new("true")})
		}
		for n := range byte(30) {
			addTiered(fmt.Sprint("_t4k3x9q-imports", n), uuid.UUID{8, n})
		}
		modest := kafka.TopicIDPartition{TopicID: uuid.UUID{9}}
		addTiered("_t2b3c4d-orders", modest.TopicID)
		ctx, cancel := context.WithCancel(w.t.Context())
		defer cancel()
		w.passes.Go(func() { w.s.passes.Run(ctx) })

		time.Sleep(2 * segments * 10 * time.Second)
		if got := w.task(modest).Lag.RemoteSegments; got != segments {
			w.t.Errorf("%d of the modest tenant's %d segments were copied in twice the time that they take", got, segments)
		}
	}, "remote.log.manager.copier.thread.pool.size", "2")
}
