package share

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/grpc/mem"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// Records below the local log are read from tiering one chunk at a time, and locked only once they are here. A slow object store
// therefore uses up neither lock time nor deliveries, and consumers that take a few records each share one read.
const (
	largeChunkBytes = 1 << 20
	// Chunks are small while the node holds more than chunkBudgetBytes.
	smallChunkBytes  = 64 << 10
	chunkBudgetBytes = 64 << 20
	// chunkLifetime is how long a chunk stays after its last use.
	chunkLifetime = 30 * time.Second
	// chunkTimeout is long because a read that is given up starts again from its first byte, which a slow link would never get past.
	chunkTimeout = 5 * time.Minute
)

// chunk holds the batches of the offsets from startOffset up to endOffset. It is immutable.
type chunk struct {
	startOffset, endOffset int64
	data                   []byte
	readCommitted          bool
	aborted                []storage.AbortedTransaction
}

// remoteReader is a partition's position in the remote tier, guarded by the partition's mutex.
type remoteReader struct {
	chunk   chunk
	expiry  *time.Timer
	reading bool
	// failures counts failed reads in a row; err is for the next fetch.
	failures int
	err      error
}

// readChunkLocked completes a read that the replica has marked as tiered. If the chunk lacks the offset, the read stays empty and the
// right chunk is fetched in the background.
func (p *partition) readChunkLocked(offset int64, read *storage.FetchPartitionResult) error {
	r := &p.remote
	readCommitted := p.settings().ReadCommitted
	if c := &r.chunk; c.startOffset <= offset && offset < c.endOffset && c.readCommitted == readCommitted {
		read.Records.Buffers = storage.Buffers{mem.SliceBuffer(c.data)}
		read.AbortedTransactions = c.aborted
		r.expiry.Reset(chunkLifetime)
		return nil
	}
	if err := r.err; err != nil {
		r.err = nil
		return err
	}
	if !r.reading {
		r.reading = true
		failures := r.failures
		p.manager.background.Go(func() { p.loadChunk(offset, failures) })
	}
	return nil
}

// loadChunk reads the chunk at an offset in the background, and then lets fetches go on. After a failure it pauses first, so that they do
// not retry at once.
func (p *partition) loadChunk(offset int64, failures int) {
	c, err := p.readChunk(offset)
	if err != nil {
		p.backOff(failures, "cannot read the remote tier for a share fetch; retrying", err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	r := &p.remote
	r.reading = false
	switch errcode.Of(err) {
	case errcode.None:
		r.failures = 0
	case errcode.RequestTimedOut, errcode.OffsetOutOfRange: // tiering is moving, or retention has passed the offset
		r.failures++
	default:
		r.failures++
		r.err = errcode.KafkaStorageError.Wrap(err)
	}
	if p.closed != nil {
		return
	}
	p.setChunkLocked(c)
	if r.expiry == nil {
		r.expiry = time.AfterFunc(chunkLifetime, p.dropChunk)
	}
	r.expiry.Reset(chunkLifetime)
	p.reconcileLocked()
}

func (p *partition) dropChunk() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.setChunkLocked(chunk{})
}

func (p *partition) setChunkLocked(c chunk) {
	p.manager.chunkBytes.Add(int64(len(c.data) - len(p.remote.chunk.data)))
	p.remote.chunk = c
}

// readChunk copies at least one batch into memory, from whichever tier has the offset. The end offset is set for the remote tier only.
func (p *partition) readChunk(offset int64) (chunk, error) {
	size := largeChunkBytes
	if p.manager.chunkBytes.Load() > chunkBudgetBytes {
		size = smallChunkBytes
	}
	p.manager.chunkBytes.Add(int64(size))
	defer p.manager.chunkBytes.Add(-int64(size))

	c := chunk{startOffset: offset, readCommitted: p.settings().ReadCommitted}
	read := p.readLog(offset, size, true)
	defer read.Records.Release()
	if read.Error != errcode.None {
		return chunk{}, read.Error.Err()
	}
	if read.Tiered {
		ctx, cancel := context.WithTimeout(p.ctx, chunkTimeout)
		defer cancel()
		key := p.replica.Key()
		limit := read.LocalLogStart
		if c.readCommitted && offset < read.LastStableOffset {
			limit = min(limit, read.LastStableOffset)
		}
		remote, err := p.group.remoteReads.Read(ctx, p.manager.config.Tiering, &tieringv1.ReadRequest{
			TopicId: key.TopicID[:], Partition: key.Partition, FetchOffset: offset, Epoch: read.TieredEpoch, LeaderEpoch: read.TieredLeaderEpoch,
			MaxBytes: int32(size), MinOne: true, ReadCommitted: c.readCommitted, LimitOffset: limit,
		})
		if err != nil {
			return chunk{}, err
		}
		read.Records = remote.Records
		c.endOffset = remote.EndOffset
		c.aborted = slices.Concat(remote.AbortedTransactions, read.AbortedTransactions)
		slices.SortFunc(c.aborted, func(a, b storage.AbortedTransaction) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) })
	}
	if read.Records.Len() == 0 {
		return chunk{}, errcode.RequestTimedOut.Errorf("no records are readable at offset %d yet", offset)
	}
	var err error
	c.data, err = read.Records.ReadAll()
	if err != nil {
		return chunk{}, err
	}
	return c, nil
}
