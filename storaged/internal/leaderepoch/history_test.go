package leaderepoch

import (
	"reflect"
	"slices"
	"testing"

	"chancery.example/chancery.git/services/cluster/storage"
)

func TestEpochsThatContradict(t *testing.T) {
	e := History{{Epoch: 1, StartOffset: 0}, {Epoch: 2, StartOffset: 10}}
	if !e.Assign(3, 5) || !slices.Equal(e, History{{Epoch: 1, StartOffset: 0}, {Epoch: 3, StartOffset: 5}}) {
		t.Errorf("an epoch that begins before its predecessor: %v", e)
	}
	if !e.Assign(2, 8) || !slices.Equal(e, History{{Epoch: 1, StartOffset: 0}, {Epoch: 2, StartOffset: 8}}) {
		t.Errorf("an epoch after a later one: %v", e)
	}
	if e.Assign(2, 9) || !slices.Equal(e, History{{Epoch: 1, StartOffset: 0}, {Epoch: 2, StartOffset: 8}}) {
		t.Errorf("the same epoch again: %v", e)
	}
}

func FuzzParseEpochs(f *testing.F) {
	f.Add([]byte("0\n2\n0 0\n3 17\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		e, err := Parse(data)
		if err != nil {
			return
		}
		again, err := Parse(e.Encode())
		if err != nil || !reflect.DeepEqual(again, e) {
			t.Fatalf("got %v, again %v, error %v; want %v and no error", e, again, err, e)
		}
	})
}

func TestEndOffsets(t *testing.T) {
	const logEnd, leaderEpoch = 30, 8
	history := History{{Epoch: 2, StartOffset: 10}, {Epoch: 5, StartOffset: 20}}
	end := func(epoch int32, offset int64) storage.EpochEndOffset {
		return storage.EpochEndOffset{Epoch: epoch, EndOffset: offset}
	}
	for epoch, want := range map[int32]struct{ follower, leader storage.EpochEndOffset }{
		-1: {storage.NoDivergence, storage.NoDivergence},
		1:  {end(1, 10), end(1, 10)},
		2:  {end(2, 20), end(2, 20)},
		4:  {end(2, 20), end(2, 20)},
		5:  {end(5, logEnd), end(5, logEnd)},
		7:  {storage.NoDivergence, end(5, logEnd)},
		8:  {storage.NoDivergence, end(8, logEnd)},
		9:  {storage.NoDivergence, storage.NoDivergence},
	} {
		if got := history.EndOffsetFor(epoch, logEnd); got != want.follower {
			t.Errorf("epoch %d: got %v, want %v", epoch, got, want.follower)
		}
		if got := history.EndOffsetAsLeader(epoch, leaderEpoch, logEnd); got != want.leader {
			t.Errorf("epoch %d at a leader: got %v, want %v", epoch, got, want.leader)
		}
	}
}
