package fetch

import (
	"context"
	"slices"

	"chancery.example/chancery.git/services/cluster/storage"
)

// After records were dropped for lack of memory, the connection's next fetch waits for room, and spends it on the partition that lacked
// the most. Clients rotate their partitions, so busy ones would otherwise take that room every time.

// noRoom is the memory of the other nodes in such a fetch.
type noRoom struct{}

func (noRoom) Grow(int, int) bool { return false }

// awaitRoom reports whether the fetch has the memory that the connection's last one lacked.
func (f *fetching) awaitRoom(ctx context.Context) bool {
	began := f.h.Now()
	ok := f.r.Records.AwaitRoom(ctx)
	f.r.Waited += f.h.Now().Sub(began)
	if reserved := f.r.Records.ReservedBytes(); reserved > 0 {
		f.q.maxWaitMs = 0
		f.q.maxBytes = min(f.q.maxBytes, reserved)
		f.reservedFor = f.conn.lacking.Load()
	}
	return ok
}

// roomOf returns the memory for a node's records, and which of the node's partitions must be read first.
func (f *fetching) roomOf(node int32, asked []storage.FetchPartition) (room storage.Room, first int) {
	if f.reservedFor == nil {
		return f.r.Records, 0
	}
	for i := range f.places {
		if at := f.places[i].node; at != noNode && at != node && f.key(i) == *f.reservedFor {
			return noRoom{}, 0
		}
	}
	isOwed := func(p storage.FetchPartition) bool {
		return p.TopicID == f.reservedFor.TopicID && p.Partition == f.reservedFor.Partition
	}
	return f.r.Records, max(0, slices.IndexFunc(asked, isOwed))
}

// noteDropped makes the next fetch wait for room, if the i-th partition has lacked more than any other and did not just give way.
func (f *fetching) noteDropped(i int) {
	if bytes := f.results[i].WithheldBytes; bytes > f.droppedBytes && (f.reservedFor == nil || *f.reservedFor == f.key(i)) {
		f.droppedBytes = bytes
		f.conn.lacking.Store(new(f.key(i)))
		f.r.Records.Lacked(int(bytes))
	}
}

func swapFirst[T any](list []T, i int) {
	if i > 0 && i < len(list) {
		list[0], list[i] = list[i], list[0]
	}
}
