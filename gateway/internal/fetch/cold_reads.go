package fetch

import (
	"context"
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/gateway/internal/memory"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/rpc/storagerpc"
	"chancery.example/chancery.git/services/rpc/tieringclient"
)

// A cold read is a read from the remote tier. It may take longer than a fetch may wait, so it runs in the background. A fetch that ends
// without the result leaves the read with its connection (keep), and the consumer's next fetch for the same position takes it over
// (resume).

// coldReadLifetime is how long a read is kept after the last fetch that asked for it.
const coldReadLifetime = 30 * time.Second

// largeReadPatience is how long a finished read may hold room for a large batch while others wait. A stalled connection gets as long.
const largeReadPatience = 5 * time.Second

// coldPosition is what a fetch must ask for to use the result of an earlier fetch's read.
type coldPosition struct {
	offset             int64
	epoch, leaderEpoch int32
	readCommitted      bool
}

// coldRead is a read from the remote tier. It may outlast the fetch that started it: cancelling it would waste what has crossed the
// link, and on a slow link no read would ever finish.
type coldRead struct {
	partition kafka.TopicIDPartition
	position  coldPosition
	maxBytes  int32
	began     time.Time
	// localStart is where the remote part ends.
	localStart int64
	// localAborted are the aborted transactions that the replica named when the read began. They are complete only below
	// committedEnd: a lagging follower may not have a later marker yet.
	localAborted []storage.AbortedTransaction
	committedEnd int64
	// drop cancels the read, and releases a result that nobody has taken.
	drop   context.CancelFunc
	ctx    context.Context
	expiry *time.Timer
	// keptBytes is charged to memory while the read is kept.
	keptBytes int64
	memory    *memory.Account

	// The fields below are set before finished. A read that got no turn has neither a result nor an error.
	finished atomic.Bool
	result   atomic.Pointer[storagerpc.TierRead]
	bytes    int
	err      error
	// room is charged for a first batch that is larger than the read's limit; nil if there was none.
	room *memory.Records
	// fault is a panic of the read, which continues in the fetch that would deliver it.
	fault string
}

// coldReads holds a connection's reads from the remote tier between its fetches, one for each partition. A read belongs either to
// this set or to one fetch. The zero value is ready to use.
type coldReads struct {
	limiter tieringclient.ReadLimiter

	mu    sync.Mutex
	kept  map[kafka.TopicIDPartition]*coldRead
	turns coldTurns
	// progress is closed when a read finishes.
	progress chan struct{}
}

// start runs a read in the background, until it is dropped or the connection's context ends.
func (c *coldReads) start(ctx context.Context, r *coldRead, read func(context.Context) (*storagerpc.TierRead, error)) {
	ctx, r.drop = context.WithCancel(ctx)
	r.ctx = ctx
	go func() {
		got, err := r.guard(ctx, read)
		if ctx.Err() == nil {
			r.err = err
		}
		if got != nil {
			r.bytes = got.Records.Len()
		}
		r.result.Store(got)
		r.finished.Store(true)
		c.mu.Lock()
		if c.progress != nil {
			close(c.progress)
			c.progress = nil
		}
		c.mu.Unlock()

		// The goroutine stays to clean up after the read. Meanwhile it drops a large result whose memory another fetch waits for.
		for r.room != nil && lifecycle.Sleep(ctx, largeReadPatience) == nil {
			if r.room.Contended() {
				r.drop()
			}
		}
		<-ctx.Done()
		c.mu.Lock()
		if c.kept[r.partition] == r {
			c.removeLocked(r)
		}
		c.mu.Unlock()
		if unused := r.result.Swap(nil); unused != nil {
			unused.Records.Release()
		}
	}()
}

// guard runs the read, and stores a panic in fault, because nothing would recover it on this goroutine.
func (r *coldRead) guard(ctx context.Context, read func(context.Context) (*storagerpc.TierRead, error)) (*storagerpc.TierRead, error) {
	defer func() {
		if p := recover(); p != nil {
			r.fault = fmt.Sprintf("%v\n%s", p, debug.Stack())
		}
	}()
	return read(ctx)
}

// nextProgress returns a channel that is closed when the next read finishes.
func (c *coldReads) nextProgress() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.progress == nil {
		c.progress = make(chan struct{})
	}
	return c.progress
}

// resume hands over the read that an earlier fetch left for a position; nil if there is none.
func (c *coldReads) resume(partition kafka.TopicIDPartition, position coldPosition) *coldRead {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := c.kept[partition]
	if r == nil {
		return nil
	}
	c.removeLocked(r)
	if r.position != position {
		r.drop()
		return nil
	}
	return r
}

// inTurn returns the indexes of some partitions, first of the one that has waited longest.
func (c *coldReads) inTurn(partitions []kafka.TopicIDPartition) []int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.turns.order(partitions)
}

// served notes that a partition has had its turn.
func (c *coldReads) served(partition kafka.TopicIDPartition) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.turns.serve(partition)
}

// keep stores the reads that a fetch did not deliver. If the connection's other reads ask for more than maxBytes, they are dropped,
// and so is a read for which the account has no room.
func (c *coldReads) keep(reads []*coldRead, maxBytes int32, account *memory.Account) {
	if len(reads) == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	room := int64(maxBytes)
	for _, other := range c.kept {
		room -= int64(other.maxBytes)
		if room < 0 {
			c.removeLocked(other)
			other.drop()
		}
	}
	if c.kept == nil {
		c.kept = map[kafka.TopicIDPartition]*coldRead{}
	}
	for _, r := range reads {
		if other := c.kept[r.partition]; other != nil {
			c.removeLocked(other)
			other.drop()
		}
		r.keptBytes = int64(r.maxBytes)
		r.memory = account
		if r.finished.Load() && r.room == nil {
			r.keptBytes = int64(r.bytes)
		}
		if r.ctx.Err() != nil || !account.Keep(r.keptBytes) {
			r.drop()
			continue
		}
		c.kept[r.partition] = r
		r.expiry = time.AfterFunc(coldReadLifetime, r.drop)
	}
}

func (c *coldReads) removeLocked(r *coldRead) {
	r.expiry.Stop()
	r.memory.ReleaseKept(r.keptBytes)
	delete(c.kept, r.partition)
}
