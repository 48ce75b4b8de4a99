package controllerclient

import (
	"context"
	"testing"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

func TestABlockFromBeforeTheRandomBaseIsDropped(t *testing.T) {
	const clock, random = 1 << 46, metadata.MinRandomProducerID + 5000
	var next int64
	ids := &ProducerIDs{allocate: func(context.Context) (int64, int64, error) { return next, next + 1000, nil }}
	for _, step := range []struct{ next, want int64 }{{clock, clock}, {clock + 1000, clock + 1}, {random, random}, {random + 1000, random + 1}} {
		next = step.next
		d := metadata.NewDelta(metadata.Empty("c"))
		if err := d.Apply(0, 1, &metarecord.ProducerIDsRecord{NextProducerID: next}); err != nil {
			t.Fatal(err)
		}
		ids.Follow(d.Image())
		if got, err := ids.Next(t.Context()); err != nil || got != step.want {
			t.Errorf("got %d and %v, want %d", got, err, step.want)
		}
	}
}
