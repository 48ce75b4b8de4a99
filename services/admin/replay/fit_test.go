package replay

import (
	"hash/maphash"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/browse"
)

func TestAKeyThatAPartialSearchFindsMayBeElsewhereToo(t *testing.T) {
	key := []byte("k")
	home := Java.Of(key, 4)
	for name, row := range map[string]struct {
		whole     bool
		partition int32
		warnings  int
	}{
		"the whole topic was searched": {true, browse.AnyPartition, 0},
		"a part of it was":             {false, browse.AnyPartition, 1},
		"the partition was chosen":     {false, home, 1},
		"another partition was chosen": {false, (home + 1) % 4, 2},
	} {
		f := &Fit{topic: &Destination{Partitions: 4, compacted: true}, searched: true, whole: row.whole, holders: map[uint64][]int32{}, seed: maphash.MakeSeed()}
		f.note(&kgo.Record{Key: key, Value: key}, home)
		if got := f.CheckKey(t.Context(), &kgo.Record{Key: key, Partition: row.partition}); len(got) != row.warnings {
			t.Errorf("%s: got %v, want %d warnings", name, got, row.warnings)
		}
	}
}
