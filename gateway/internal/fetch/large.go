package fetch

import (
	"context"
	"slices"
	"sync"

	"chancery.example/chancery.git/gateway/internal/memory"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/lib/storage"
)

// The readers of one large batch share one copy of it. Each of them asks the node, which answers as ever, but sends only the batch's
// header. So the node decides for each fetch what it may read, and nothing here can be out of date. The first reader then gets the
// bytes, and they stay for as long as any response has them.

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
	// account is charged with size.
	account *memory.Account
	size    int64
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

// join adds a reader, who must load the batch if it is the first. It returns nil if there is no memory to share.
func (l *largeBatches) join(key largeKey, size int64, reader *memory.Account) (b *largeBatch, first bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if b = l.batches[key]; b != nil {
		b.readers++
		return b, false
	}
	account := reader.OpenShared()
	if !account.Share(size) {
		account.Close()
		return nil, false
	}
	if l.batches == nil {
		l.batches = map[largeKey]*largeBatch{}
	}
	b = &largeBatch{account: account, size: size, loaded: make(chan struct{}), readers: 1}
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
	b.account.ReleaseKept(b.size)
	b.account.Close()
}

// get returns a reference to a batch, or false if the reader needs a copy of its own.
func (l *largeBatches) get(key largeKey, size int64, reader *memory.Account, load func() storage.Records) (storage.Records, bool) {
	b, first := l.join(key, size, reader)
	if b == nil {
		return storage.Records{}, false
	}
	if first {
		b.records = load()
		// The cleaner or a truncation may have replaced the batch between the two calls.
		if int64(b.records.Buffers.Len()) != size || !beginsWith(&b.records, key.header) {
			b.records.Release()
		}
		close(b.loaded)
	}
	<-b.loaded // That takes no longer than this reader's own call to the same node could.
	if b.records.Len() == 0 {
		l.leave(key)
		return storage.Records{}, false
	}
	b.records.Buffers.Ref()
	reader.Refer(size)
	return storage.Records{Buffers: slices.Clone(b.records.Buffers), Shared: func() {
		reader.Refer(-size)
		l.leave(key)
	}}, true
}

func beginsWith(records *storage.Records, header string) bool {
	for first := range records.Headers {
		return string(first[:recordbatch.HeaderSize]) == header
	}
	return false
}

// addLargeBatches completes the results of which a node has sent only a header. It may run for several nodes at once.
func (f *fetching) addLargeBatches(ctx context.Context, id int32, node storage.Node, req *storage.FetchRequest, res *storage.FetchResult) {
	for i := range res.Partitions {
		p := &res.Partitions[i]
		if p.WithheldHeader == "" {
			continue
		}
		again := *req
		again.WithholdAboveBytes = 0
		again.MaxBytes = p.WithheldBytes
		again.Partitions = []storage.FetchPartition{req.Partitions[i]}
		again.Partitions[0].CountedBytes = int64(p.WithheldBytes)

		key := largeKey{f.r.Conn.Tenant, id, kafka.TopicIDPartition{TopicID: p.TopicID, Partition: p.Partition}, p.WithheldHeader}
		load := func() storage.Records { return fetchOne(ctx, node, again, nil).Records }
		records, shared := f.h.large.get(key, int64(p.WithheldBytes), f.r.Conn.Memory, load)
		if !shared {
			*p = fetchOne(ctx, node, again, req.Room)
			continue
		}
		p.Records = records
		p.WithheldBytes = 0
	}
}

func fetchOne(ctx context.Context, node storage.Node, req storage.FetchRequest, room storage.Room) storage.FetchPartitionResult {
	req.Room = room
	res, err := node.Fetch(ctx, &req)
	if err != nil {
		return failedResult(errcode.NotLeaderOrFollower)
	}
	return res.Partitions[0]
}
