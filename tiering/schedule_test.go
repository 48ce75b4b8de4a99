package tiering

import (
	"context"
	"runtime"
	"testing"
	"testing/synctest"

	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

func TestAPassCostsTheSameAmongManyPartitions(t *testing.T) {
	few, many := allocatedPerPass(t, 100), allocatedPerPass(t, 1000)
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
		w.passes.Go(func() { w.s.schedule(ctx) })
		synctest.Wait()
		runtime.ReadMemStats(&after)
		bytes = (after.TotalAlloc - before.TotalAlloc) / uint64(partitions)

		var passed int32
		for _, task := range w.s.tasks {
			if !task.ended.IsZero() {
				passed++
			}
		}
		if passed != partitions {
			w.t.Errorf("%d of %d partitions have had a pass", passed, partitions)
		}
	}, "remote.log.manager.copier.thread.pool.size", "1")
	return bytes
}
