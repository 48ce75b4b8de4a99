package sharestore

import (
	"testing"
	"time"

	"chancery.example/chancery.git/services/kafka/errcode"
)

func TestOnlyADurableSnapshotPrunesTheLog(t *testing.T) {
	s := newShard(t)
	s.do(initOp, "g", state{StateEpoch: 1, StartOffset: 3})
	s.do(initOp, "g", state{StateEpoch: 2, StartOffset: 5})
	s.Manual = true
	s.Do(request(initOp, "g", state{StateEpoch: 3, StartOffset: 9}))
	s.After(time.Minute)
	if s.pruned != 1 {
		t.Errorf("pruned to %d, want 1, the last durable snapshot", s.pruned)
	}
	s.Fail(errcode.CoordinatorNotAvailable)
	s.reload()
	s.want("after the failed append", "g", "{2 0 5 0 []}")
}
