package tail

import (
	"sort"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/services/cluster/storage"
)

// copyBytes is the size up to which records are copied, so that they pin neither a file nor a larger buffer.
const copyBytes = 16 << 10

// chunk is what one poll has brought of a partition: all batches from an offset up to last. Once it is in a tail, only holders changes.
type chunk struct {
	from    int64
	last    storage.EpochEndOffset
	batches []batch
	records storage.Records
	aborted []storage.AbortedTransaction
	cameAt  time.Time
	// holders counts the tail, and the responses that have a part of the file.
	holders atomic.Int32
}

// batch is where a batch ends, in the log and in its chunk.
type batch struct {
	next     int64
	endBytes int
}

// newChunk takes the records of a result. It returns nil if there are none, or if they cannot be read.
func newChunk(p *storage.FetchPartitionResult, now time.Time) *chunk {
	size := p.Records.Len()
	if size == 0 {
		return nil
	}
	if size <= copyBytes {
		b, err := p.Records.ReadAll()
		if err != nil {
			return nil
		}
		p.Records.Release()
		p.Records.Buffers = storage.Buffers{mem.SliceBuffer(b)}
	}
	c := &chunk{records: p.Records, aborted: p.AbortedTransactions, cameAt: now}
	for h := range c.records.Headers {
		c.last = storage.EpochEndOffset{Epoch: h.LeaderEpoch(), EndOffset: h.NextOffset()}
		c.batches = append(c.batches, batch{h.NextOffset(), c.size() + h.Size()})
	}
	if c.size() != size || len(c.records.Files) > 1 {
		return nil
	}
	p.Records = storage.Records{}
	c.holders.Store(1)
	return c
}

// memoryBytes is what the chunk is charged. With small batches, its index is a considerable part of that.
func (c *chunk) memoryBytes() int64 {
	return int64(c.size() + chunkBytes + (cap(c.batches)+cap(c.aborted))*entryBytes)
}

func (c *chunk) size() int { return c.start(len(c.batches)) }

// start returns the position of the i-th batch.
func (c *chunk) start(i int) int {
	if i == 0 {
		return 0
	}
	return c.batches[i-1].endBytes
}

// find returns the index of the batch that has or follows an offset.
func (c *chunk) find(offset int64) int {
	return sort.Search(len(c.batches), func(i int) bool { return c.batches[i].next > offset })
}

// read adds whole batches from an offset on to a result, and returns the offset after them and their size.
func (c *chunk) read(to *storage.FetchPartitionResult, offset int64, maxBytes int, minOne bool) (next int64, bytes int) {
	first := c.find(offset)
	start := c.start(first)
	count := sort.Search(len(c.batches), func(i int) bool { return c.batches[i].endBytes-start > maxBytes })
	if minOne {
		count = max(count, first+1)
	}
	if count <= first {
		return offset, 0
	}
	end := c.batches[count-1]
	continues := len(to.Records.Buffers)+len(to.Records.Files) > 0
	// A transaction that began before this chunk and is aborted was listed by the chunk before it. A result must have it only once.
	for _, a := range c.aborted {
		if a.FirstOffset < end.next && (!continues || a.FirstOffset >= c.from) {
			to.AbortedTransactions = append(to.AbortedTransactions, a)
		}
	}
	c.lend(&to.Records, start, end.endBytes)
	return end.next, end.endBytes - start
}

// lend adds a range of the chunk's bytes to a response, which may outlive the chunk's place in the tail. A slice of a buffer counts
// its own references; a region of a file holds the whole chunk.
func (c *chunk) lend(to *storage.Records, start, end int) {
	for _, f := range c.records.Files {
		c.holders.Add(1)
		to.Files = append(to.Files, storage.FileRegion{File: f.File, Offset: f.Offset + int64(start), Length: end - start, Done: c.release})
	}
	for _, b := range c.records.Buffers {
		if n := b.Len(); start < n && end > 0 {
			to.Buffers = append(to.Buffers, b.Slice(max(start, 0), min(end, n)))
		}
		start -= b.Len()
		end -= b.Len()
	}
}

func (c *chunk) release() {
	if c.holders.Add(-1) == 0 {
		c.records.Release()
	}
}
