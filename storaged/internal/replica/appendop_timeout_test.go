package replica

import (
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/lib/storage"
)

func TestATimeoutOfZeroStillWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got *storage.AppendResult
		op := NewAppendOp(&storage.AppendRequest{Partitions: make([]storage.PartitionAppend, 1)}, func(r *storage.AppendResult) { got = r })
		op.advance(0, stageQueued)
		op.Watch(0)
		<-time.After(time.Millisecond)
		if !op.advance(0, stageWriting) {
			t.Fatal("the queued batch timed out, want it written")
		}
		op.replicating(0)
		if got == nil || got.Partitions[0].Error != errcode.RequestTimedOut || !got.Partitions[0].OutcomeUnknown {
			t.Errorf("got %+v, want REQUEST_TIMED_OUT with an unknown outcome, without waiting for followers", got)
		}
	})
}
