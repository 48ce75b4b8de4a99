package sim

import (
	"bytes"
	"slices"
	"time"

	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
)

// relay models the object store and the tiering instances in front of it. Which references a leader hands to its followers, and
// how they are checked and joined, is the product's.
type relay struct {
	// objects are indexed by the Random of their identity; a deleted one is nil.
	objects [][]byte
	off     bool
	// awayUntil is when the store works again.
	awayUntil time.Duration
}

// relayFaults come on top of the others in a run with the relay.
func (w *World) relayFaults() []fault {
	recent := func(change func(object []byte) []byte) func() bool {
		return func() bool {
			objects := w.relay.objects[max(0, len(w.relay.objects)-20):]
			for i := range objects {
				objects[i] = change(objects[i])
			}
			return len(objects) > 0
		}
	}
	return []fault{
		{"relay objects deleted", 8, recent(func([]byte) []byte { return nil })},
		{"relay objects damaged", 8, recent(func(object []byte) []byte {
			object = slices.Clone(object)
			if len(object) > 0 {
				object[w.draw(len(object))] ^= 1 << w.draw(8)
			}
			return object
		})},
		{"store stopped", 5, always(func() { w.relay.awayUntil = w.now + w.between(100*time.Millisecond, 3*time.Second) })},
		{"relay switched off", 5, always(func() {
			w.relay.off = true
			w.after(w.between(10*time.Millisecond, 2*time.Second), func() { w.relay.off = false })
		})},
	}
}

// upload stores a batch, and returns nil if it has to be sent directly.
func (w *World) upload(batch []byte) *storage.Reference {
	if !w.o.Relay || w.relay.off || w.now < w.relay.awayUntil || w.chance(10) {
		return nil
	}
	position := w.draw(100)
	object := append(make([]byte, position), batch...)
	w.relay.objects = append(w.relay.objects, object)
	return &storage.Reference{
		Object:   storage.RelayObject{Random: uint64(len(w.relay.objects) - 1), Bytes: int32(len(object))},
		Position: int32(position), Length: int32(len(batch)), CRC32C: storage.Checksum(storage.Buffers{mem.SliceBuffer(batch)}),
	}
}

// resolve returns the checked bytes of a reference, or nil.
func (w *World) resolve(r *storage.Reference) storage.Buffers {
	object := w.relay.objects[r.Object.Random]
	if object == nil || w.now < w.relay.awayUntil {
		return nil
	}
	batch := storage.Buffers{mem.SliceBuffer(object[r.Position:][:r.Length])}
	if r.Check(batch) != nil {
		return nil
	}
	return batch
}

// leadersBytes returns what a leader's log has where it has answered a fetch with references; nil if it cannot be read.
func leadersBytes(leader *node, k kafka.TopicIDPartition, offset int64, res *storage.FetchPartitionResult) []byte {
	if len(res.Relayed) == 0 || !leader.up {
		return nil
	}
	data, err := leader.core.Records(k, offset)
	if err != nil {
		return nil
	}
	return data[:min(len(data), res.RecordBytes())]
}

// join turns a follower's references into records, which must be the leader's. It reports false if the follower has to ask for bytes.
func (w *World) join(n *node, res *storage.FetchPartitionResult, want []byte) bool {
	var resolved []storage.Buffers
	for i := range res.Relayed {
		batch := w.resolve(&res.Relayed[i].Reference)
		if batch == nil {
			w.report.Unresolved++
			return false
		}
		resolved = append(resolved, batch)
	}
	w.report.Relayed += len(resolved)
	res.Join(resolved)
	if got := res.Records.Buffers.Materialize(); want != nil && !bytes.Equal(got, want) {
		w.fail("%s has made %x of references, where its leader has %x", n.name, got, want)
	}
	return true
}
