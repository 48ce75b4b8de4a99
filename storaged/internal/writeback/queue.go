// Package writeback hands growing segments to the disk steadily. Left alone, Linux lets gigabytes gather in the page cache, and
// appends stall while it writes them all at once.
//
// It asks for the writes with sync_file_range, and polls for their end with cachestat. Each log directory has one goroutine for that,
// which opens the files by name, because the call can block. A blocked call does not count as a hung disk.
//
// It only gives hints. Nothing may wait for it, and no promise of durability may depend on it.
package writeback

import (
	"container/list"
	"context"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/vfs"
)

const (
	// stepBytes is the least that is handed over, and the alignment of all that is.
	stepBytes = 256 << 10
	// windowBytes is what the disk gets at first before it has finished. A burst thus stays in the page cache, and not in the
	// device's queue, where a sync would wait behind it.
	windowBytes = 2 << 20
	// A disk that takes a full window within fastWindow gets twice as much, up to windowPerProcessor for each processor. A window takes at
	// least a millisecond, so the smallest carries 2 GB/s at most, and many processors can append more.
	fastWindow         = slowWindow / 2
	windowPerProcessor = 1 << 20
	// roundInterval lets a busy segment's steps gather for one call.
	roundInterval = 100 * time.Millisecond
	// A window that takes slowWindow has noticeably delayed the syncs behind it. They are then owed syncsShare times as long,
	// up to maxRest. Write-back rests only for what exceeds maxOwed, because a disk that keeps up is also slow now and then.
	slowWindow = 10 * time.Millisecond
	syncsShare = 20
	maxRest    = 2 * time.Second
	maxOwed    = 5 * time.Second
	// kernelExpiry is Linux's default of vm.dirty_expire_centisecs. The kernel has begun to write a step that took longer to fill.
	// Such a step is left to the kernel, so that slow partitions cause no additional write operations.
	kernelExpiry = 30 * time.Second
)

// Queue writes back the segments of one log directory in turns. Its goroutine runs only while some have grown.
type Queue struct {
	ctx     context.Context
	fs      vfs.FS
	enabled func() bool
	// syncBegan is set by each sync of a segment.
	syncBegan atomic.Bool
	// owedUntil is when syncs will have had the time that they are owed. Only the running round uses it.
	owedUntil time.Time
	// window is the current size of a window, which only the running round uses too.
	window, maxWindow int64

	// mu is never held during a call of the file system. It also guards each file's growth.
	mu      sync.Mutex
	waiting list.List // of *growth
	running bool
}

// growth is the steps of a segment that have yet to be handed over. from and to count only while place is set.
type growth struct {
	name       string
	from, to   int64
	place      *list.Element
	lastStepAt time.Time
}

// New returns a queue that works until the context ends. A call that blocks then is left behind.
func New(ctx context.Context, fs vfs.FS, enabled func() bool) *Queue {
	return &Queue{ctx: ctx, fs: fs, enabled: enabled, window: windowBytes, maxWindow: int64(runtime.GOMAXPROCS(0)) * windowPerProcessor}
}

// PendingBytes returns what waits to be handed to the disk.
func (q *Queue) PendingBytes() (bytes int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for e := q.waiting.Front(); e != nil; e = e.Next() {
		g := e.Value.(*growth)
		bytes += g.to - g.from
	}
	return bytes
}

// add queues the steps that a write has completed.
func (q *Queue) add(g *growth, from, to int64) {
	if !q.enabled() {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if time.Since(g.lastStepAt) > kernelExpiry {
		from += stepBytes
	}
	g.lastStepAt = time.Now()
	if from == to {
		return
	}
	if g.place == nil {
		g.place = q.waiting.PushBack(g)
		g.from = from
	}
	g.from = min(g.from, from) // A segment that was truncated grows again from further back.
	g.to = to
	if !q.running {
		q.running = true
		go q.run()
	}
}

func (q *Queue) remove(g *growth) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if g.place != nil {
		q.waiting.Remove(g.place)
		g.place = nil
	}
}

// run is one round. It lasts until nothing waits.
func (q *Queue) run() {
	if lifecycle.Tick(q.ctx, roundInterval) != nil {
		return
	}
	for window := q.nextWindow(); len(window) > 0 && q.ctx.Err() == nil; window = q.nextWindow() {
		began := time.Now()
		q.syncBegan.Store(false)
		q.write(window)
		took := time.Since(began)
		q.resize(window, took)
		if q.syncBegan.Load() && took >= slowWindow {
			q.giveWay(took)
		}
	}
}

// resize keeps a window's time on the disk short of what would delay a sync.
func (q *Queue) resize(written []vfs.Range, took time.Duration) {
	var bytes int64
	for _, r := range written {
		bytes += r.Length
	}
	switch {
	case took >= slowWindow:
		q.window = max(q.window/2, windowBytes)
	case took < fastWindow && bytes == q.window && 2*q.window <= q.maxWindow:
		q.window *= 2
	}
}

// giveWay follows a window that has delayed a sync. Such windows get about 5 % of the time, and write-back rests beyond that. So on a slow
// or saturated disk, topics with flush.messages go first, and the others can stall as they would without write-back.
func (q *Queue) giveWay(took time.Duration) {
	owed := max(time.Until(q.owedUntil), 0) + min(syncsShare*took, maxRest)
	q.owedUntil = time.Now().Add(owed)
	if owed > maxOwed {
		_ = lifecycle.Sleep(q.ctx, owed-maxOwed) // The round sees the context's end.
	}
}

// nextWindow takes up to a window from the segments whose turn it is. An empty window ends the round.
func (q *Queue) nextWindow() (window []vfs.Range) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for room := q.window; room > 0 && q.waiting.Len() > 0 && q.enabled(); {
		g := q.waiting.Remove(q.waiting.Front()).(*growth)
		g.place = nil
		length := min(g.to-g.from, room)
		window = append(window, vfs.Range{Name: g.name, Offset: g.from, Length: length})
		room -= length
		g.from += length
		if g.from < g.to {
			g.place = q.waiting.PushBack(g)
		}
	}
	q.running = len(window) > 0
	return window
}

// write returns when the disk has finished. It polls, because the calls that wait for a write also consume its error.
func (q *Queue) write(window []vfs.Range) {
	for _, r := range window {
		q.fs.WriteBack(r)
	}
	pause := time.Millisecond
	for lifecycle.Sleep(q.ctx, pause) == nil && slices.ContainsFunc(window, q.fs.WritingBack) {
		pause = min(pause+pause/4, roundInterval)
	}
}
