package fetch

import (
	"context"
	"slices"
	"sync"

	"chancery.example/chancery.git/gateway/internal/memory"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// The readers of one large batch share one copy of it. Each of them asks the node, which answers as ever, but sends only the batch's
// header. So the node decides for each fetch what it may read, and nothing here can be out of date. The first reader then gets the
// bytes, and they stay for as long as any response has them.
//
// A result of several batches is not shared, so a consumer that raises max.partition.fetch.bytes above its batches has a copy of its own.

// largeBatchBytes is the size above which that is worth a second call to the node.
const largeBatchBytes = 4 << 20

// largeKey identifies a batch. Its header has the offsets, the leader epoch, the size and the checksum.
type largeKey struct {
	tenant    tenant.Prefix
	node      int32
	partition kafka.TopicIDPartition
	header    string
}

type largeBatch struct {
	// room is charged to the first reader's owner, as that reader's own copy would be.
	room *memory.Records
	// records do not change once loaded is closed. They are empty if the first reader has failed.
	loaded  chan struct{}
	records storage.Records
	// The mutex of largeBatches guards readers.
	readers int
}

// largeBatches are those that a gateway is reading or sending. The zero value is ready to use.
type largeBatches struct {
	mu      sync.Mutex
	batches map[largeKey]*largeBatch
}

// join adds a reader, who must load the batch if it is the first. It returns nil if there is no room for that.
func (l *largeBatches) join(key largeKey, findRoom func() *memory.Records) (b *largeBatch, first bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	b = l.batches[key]
	if b != nil {
		b.readers++
		return b, false
	}
	room := findRoom()
	if room == nil {
		return nil, false
	}
	if l.batches == nil {
		l.batches = map[largeKey]*largeBatch{}
	}
	b = &largeBatch{room: room, loaded: make(chan struct{}), readers: 1}
	l.batches[key] = b
	return b, true
}

func (l *largeBatches) leave(key largeKey) {
	l.mu.Lock()
	defer l.mu.Unlock()
	b := l.batches[key]
	b.readers--
	if b.readers > 0 {
		return
	}
	delete(l.batches, key)
	b.records.Release()
	b.room.Settle(0)
	b.room.Account.Close()
}

// addLargeBatch completes the i-th result of a node, which has only a header. It may run for several nodes at once.
//
// If it cannot, the batch stays withheld, and the connection's next fetch waits for room as after any records that did not fit.
func (f *fetching) addLargeBatch(ctx context.Context, id int32, req *storage.FetchRequest, i int, p *storage.FetchPartitionResult) {
	key := largeKey{f.r.Conn.Tenant, id, kafka.TopicIDPartition{TopicID: p.TopicID, Partition: p.Partition}, p.WithheldHeader}
	if f.reservedFor != nil && *f.reservedFor != key.partition {
		return
	}
	size := int64(p.WithheldBytes)
	batches := &f.h.large
	b, first := batches.join(key, func() *memory.Records { return f.r.Records.Detach(size, f.reservedFor != nil) })
	if b == nil {
		return
	}
	if first {
		b.records = f.loadLargeBatch(ctx, key, *req, req.Partitions[i])
		close(b.loaded)
	}
	<-b.loaded // That takes no longer than this reader's own call to the same node could.
	if b.records.Len() == 0 {
		batches.leave(key)
		return
	}
	reader := f.r.Conn.Memory
	reader.Refer(size)
	b.records.Buffers.Ref()
	p.WithheldBytes = 0
	p.Records = storage.Records{Buffers: slices.Clone(b.records.Buffers), Shared: func() {
		reader.Refer(-size)
		batches.leave(key)
	}}
}

// loadLargeBatch repeats a fetch for one batch. It returns no records if the node fails, or has replaced the batch meanwhile.
func (f *fetching) loadLargeBatch(ctx context.Context, key largeKey, req storage.FetchRequest, at storage.FetchPartition) storage.Records {
	size := recordbatch.Header(key.header).Size()
	at.CountedBytes = int64(size)
	req.Partitions = []storage.FetchPartition{at}
	req.MaxBytes = int32(size)
	req.WithholdAboveBytes = 0
	req.Room = nil
	node, err := f.h.Storage(key.node)
	if err != nil {
		return storage.Records{}
	}
	called := f.h.Now()
	res, err := f.h.FetchInTurn(ctx, f.r.Conn.Tenant, key.node, node, &req)
	if err != nil {
		return storage.Records{}
	}
	f.noteRead(key.node, called, res)
	records := res.Partitions[0].Records
	if records.Buffers.Len() != size || records.FirstHeader() != key.header {
		records.Release()
	}
	return records
}
