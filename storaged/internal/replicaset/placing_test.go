package replicaset

import (
	"slices"
	"testing"

	"chancery.example/chancery.git/services/kafka/uuid"
)

func TestTightDirs(t *testing.T) {
	a := uuid.Random()
	b := uuid.Random()
	for _, c := range []struct {
		freeA, freeB int64
		share        float64
		want         []uuid.UUID
	}{
		{1000, 600, newReplicaShare, nil}, {1000, 400, newReplicaShare, []uuid.UUID{b}},
		{990, 1000, addedReplicaShare, nil}, {600, 1000, addedReplicaShare, []uuid.UUID{a}}, {0, 0, addedReplicaShare, nil},
	} {
		if got := tightDirs(map[uuid.UUID]int64{a: c.freeA, b: c.freeB}, c.share); !slices.Equal(got, c.want) {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
