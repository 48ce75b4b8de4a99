// Package feed is the committed end of the metadata log in one controller: the image after the last durable batch, recent
// batches for followers, and what followers have applied.
//
// It owns what other services see. It must never hold anything that is not durable on a quorum.
package feed

import (
	"context"
	"fmt"
	"slices"
	"sort"
	"sync"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"

	"google.golang.org/protobuf/proto"

	"chancery.example/chancery.git/controllerd/internal/metalog"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/rpc/transport"
)

// ringBytes is how much of the log is kept in memory; a follower that is further behind gets a snapshot.
const ringBytes = 64 << 20

// frame is a batch as followers get it, encoded once for all of them.
type frame struct {
	base, end   int64
	epoch       int32
	timestampMs int64
	message
}

// Feed gets its batches from the goroutine that follows the log. In the active controller, the goroutine that appends offers them too, and
// the later copy is ignored. The other methods may be called from any goroutine.
type Feed struct {
	mu     sync.Mutex
	loader *metadata.Loader
	// loaded means that there is a state at all: an empty log's, a snapshot's, or a later one.
	loaded bool
	image  *metadata.Image
	// inTransaction means that the log ends within a transaction.
	inTransaction bool
	// ring holds the most recent batches, without gaps; startEpoch is the epoch of the batch before the first.
	ring       []frame
	ringSize   int
	start      int64
	startEpoch int32
	holder     metalog.Holder
	// timestampMs is the time of the last batch.
	timestampMs int64
	// changed is closed and replaced whenever something above changes.
	changed chan struct{}
	// grown is how many bytes of log were appended since the last snapshot.
	grown int64
	// snapshot is the last one that was encoded for followers.
	snapshot *encodedSnapshot
	// limit is ringBytes, except in tests.
	limit int
}

// New creates a feed without a state.
func New() *Feed {
	return &Feed{changed: make(chan struct{}), image: metadata.Empty(""), limit: ringBytes}
}

// Reset starts the feed from the image of a snapshot or of an empty log; epoch is that of the last batch in it. Followers that are
// behind it need a snapshot.
func (f *Feed) Reset(image *metadata.Image, epoch int32) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.loader = metadata.NewLoader(image)
	f.image = image
	f.loaded = true
	f.inTransaction = false
	f.ring = nil
	f.ringSize = 0
	f.snapshot = nil
	f.start = image.Offset() + 1
	f.startEpoch = epoch
	f.grown = 0
	f.signalLocked()
}

func (f *Feed) signalLocked() {
	close(f.changed)
	f.changed = make(chan struct{})
}

// Offer adds a durable batch. Duplicates are ignored; a gap is an error, after which the feed needs a Reset. records may be nil,
// or the batch already decoded.
func (f *Feed) Offer(b *metalog.Batch, records []metarecord.Record) error {
	if records == nil {
		var err error
		records, err = metarecord.DecodeAll(b.Records)
		if err != nil {
			return fmt.Errorf("batch at offset %d: %w", b.BaseOffset, err)
		}
	}
	frames := slices.Clone(b.Records)
	encoded, err := newMessage(&controllerv1.FollowMetadataResponse{Event: &controllerv1.FollowMetadataResponse_Batch{Batch: &controllerv1.Batch{
		BaseOffset: b.BaseOffset, Epoch: b.Epoch, TimestampMs: b.TimestampMs, Records: frames,
	}}}, frames, records)
	if err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.loaded || b.BaseOffset < f.nextLocked() {
		return nil
	}
	if err := f.loader.Add(b.BaseOffset, b.Epoch, records); err != nil {
		f.loaded = false
		return err
	}
	f.inTransaction = transactionOpen(f.inTransaction, records)
	if delta := f.loader.Take(); delta != nil {
		f.image = delta.Image()
	}
	f.timestampMs = b.TimestampMs
	f.ring = append(f.ring, frame{b.BaseOffset, b.EndOffset(), b.Epoch, b.TimestampMs, encoded})
	f.ringSize += len(encoded.full)
	f.grown += int64(len(encoded.full))
	if f.snapshot != nil {
		f.snapshot.historyBytesLeft -= len(encoded.full)
		if f.snapshot.historyBytesLeft < 0 {
			f.snapshot = nil
		}
	}
	f.trimLocked()
	f.signalLocked()
	return nil
}

// trimLocked evicts batches over the limit, but never the newest.
func (f *Feed) trimLocked() {
	n := 0
	for ; f.ringSize > f.limit && n < len(f.ring)-1; n++ {
		f.ringSize -= len(f.ring[n].full)
		f.start = f.ring[n].end
		f.startEpoch = f.ring[n].epoch
	}
	if n == 0 {
		return
	}
	// The slice keeps its backing array until it outgrows it; clearing frees the batches immediately.
	clear(f.ring[:n])
	f.ring = f.ring[n:]
	if f.snapshot != nil && f.snapshot.end < f.start {
		f.snapshot = nil
	}
}

func transactionOpen(open bool, records []metarecord.Record) bool {
	for _, r := range records {
		switch r.(type) {
		case *metarecord.BeginTransactionRecord:
			open = true
		case *metarecord.EndTransactionRecord, *metarecord.AbortTransactionRecord:
			open = false
		}
	}
	return open
}

func (f *Feed) nextLocked() int64 {
	if len(f.ring) == 0 {
		return f.start
	}
	return f.ring[len(f.ring)-1].end
}

// SetHolder records a claim.
func (f *Feed) SetHolder(h metalog.Holder) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if h.Epoch <= f.holder.Epoch {
		return
	}
	f.holder = h
	f.signalLocked()
}

// State is the feed at one moment.
type State struct {
	Image *metadata.Image
	// Next is the offset of the next batch.
	Next int64
	// InTransaction means that the log ends within a transaction.
	InTransaction bool
	// Loaded means that there is a state at all.
	Loaded bool
	Holder metalog.Holder
	// TimestampMs is the time of the last batch, 0 while unknown.
	TimestampMs int64
	// Changed is closed when anything has changed.
	Changed <-chan struct{}
}

// State returns the current state.
func (f *Feed) State() State {
	f.mu.Lock()
	defer f.mu.Unlock()
	return State{f.image, f.nextLocked(), f.inTransaction, f.loaded, f.holder, f.timestampMs, f.changed}
}

// Image returns the image after the last durable batch.
func (f *Feed) Image() *metadata.Image { return f.State().Image }

// Await waits until the state satisfies the condition.
func (f *Feed) Await(ctx context.Context, wanted func(State) bool) (State, error) {
	for {
		s := f.State()
		if wanted(s) {
			return s, nil
		}
		select {
		case <-s.Changed:
		case <-ctx.Done():
			return s, ctx.Err()
		}
	}
}

// EpochAt is the epoch of the batch at a base offset. False means that no such batch is known.
func (f *Feed) EpochAt(base int64) (int32, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	i := f.findLocked(base)
	if i >= len(f.ring) || f.ring[i].base != base {
		return 0, false
	}
	return f.ring[i].epoch, true
}

// findLocked returns the index of the first batch at or after an offset.
func (f *Feed) findLocked(base int64) int {
	return sort.Search(len(f.ring), func(i int) bool { return f.ring[i].base >= base })
}

// GrownBytes returns how much log was appended since the last snapshot.
func (f *Feed) GrownBytes() int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.grown
}

// Snapshotted records that a snapshot was stored. grown is what GrownBytes returned when that snapshot began.
func (f *Feed) Snapshotted(grown int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.grown -= min(grown, f.grown)
}

func encode(m *controllerv1.FollowMetadataResponse) (transport.Encoded, error) {
	b, err := proto.Marshal(m)
	return transport.Encoded(b), err
}

// encodedSnapshot is a snapshot as followers get it.
type encodedSnapshot struct {
	// end is the offset after the snapshot, which is where the log continues.
	end    int64
	frames []message
	// historyBytesLeft is how much more log may follow, before a new snapshot is cheaper to send. The feed's mutex guards it.
	historyBytesLeft int
}

// snapshotChunkBytes is the target size of a snapshot chunk.
const snapshotChunkBytes = 512 << 10

func encodeSnapshot(image *metadata.Image) (*encodedSnapshot, error) {
	s := &encodedSnapshot{end: image.Offset() + 1, historyBytesLeft: snapshotChunkBytes}
	var records []metarecord.Record
	add := func(m *controllerv1.FollowMetadataResponse) error {
		b, err := newMessage(m, m.GetSnapshotChunk().GetRecords(), records)
		s.frames = append(s.frames, b)
		records = nil
		s.historyBytesLeft += len(b.full)
		return err
	}
	err := add(&controllerv1.FollowMetadataResponse{Event: &controllerv1.FollowMetadataResponse_SnapshotBegin{
		SnapshotBegin: &controllerv1.SnapshotBegin{ClusterId: image.ClusterID(), Offset: image.Offset(), Epoch: image.Epoch()},
	}})
	if err != nil {
		return nil, err
	}
	chunk := &controllerv1.SnapshotChunk{}
	size := 0
	flush := func() error {
		err := add(&controllerv1.FollowMetadataResponse{Event: &controllerv1.FollowMetadataResponse_SnapshotChunk{SnapshotChunk: chunk}})
		chunk = &controllerv1.SnapshotChunk{}
		size = 0
		return err
	}
	for r := range image.Records() {
		b := metarecord.Encode(r)
		records = append(records, r)
		chunk.Records = append(chunk.Records, b)
		size += len(b)
		if size >= snapshotChunkBytes {
			if err := flush(); err != nil {
				return nil, err
			}
		}
	}
	if size > 0 {
		if err := flush(); err != nil {
			return nil, err
		}
	}
	return s, add(&controllerv1.FollowMetadataResponse{Event: &controllerv1.FollowMetadataResponse_SnapshotEnd{SnapshotEnd: &controllerv1.SnapshotEnd{}}})
}

// snapshotFor returns an encoded snapshot from which a follower can continue with the ring.
func (f *Feed) snapshotFor() (*encodedSnapshot, error) {
	f.mu.Lock()
	cached := f.snapshot
	image := f.image
	loaded := f.loaded
	f.mu.Unlock()
	if !loaded {
		return nil, errNotLoaded
	}
	if cached != nil {
		return cached, nil
	}
	// Two followers may encode concurrently, which only wastes time.
	s, err := encodeSnapshot(image)
	if err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if s.end >= f.start {
		f.snapshot = s
	}
	return s, nil
}

// diverges reports whether a follower's last batch differs from the batch that this log has at offset end-1, as it does after a restore from
// a backup. The arguments describe the follower's batch, and a timestamp of 0 matches any. Only the ring is searched, so an older batch
// never counts as different.
func (f *Feed) diverges(end int64, epoch int32, timestampMs int64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	i := f.findLocked(end) - 1
	if i < 0 || end > f.ring[i].end {
		return false
	}
	last := f.ring[i]
	timestampDiffers := timestampMs != 0 && timestampMs != last.timestampMs
	return last.end != end || last.epoch != epoch || timestampDiffers
}

// begin determines where a follower begins: at its offset in the ring, or with a snapshot.
func (f *Feed) begin(from int64, lastEpoch int32) (needSnapshot bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	// Only a snapshot names the cluster, so a new follower always gets one, even if it is empty.
	if from <= 0 || from < f.start || from > f.nextLocked() {
		return true
	}
	i := f.findLocked(from)
	if i < len(f.ring) && f.ring[i].base != from {
		return true
	}
	before := f.startEpoch
	if i > 0 {
		before = f.ring[i-1].epoch
	}
	return lastEpoch != before
}

// after returns the batches from an offset on, at most a few at a time. False means that the ring no longer has the offset.
func (f *Feed) after(from int64) ([]frame, State, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	s := State{f.image, f.nextLocked(), f.inTransaction, f.loaded, f.holder, f.timestampMs, f.changed}
	if from < f.start || from > s.Next {
		return nil, s, false
	}
	i := f.findLocked(from)
	if i < len(f.ring) && f.ring[i].base != from {
		return nil, s, false
	}
	return append([]frame(nil), f.ring[i:min(i+framesAtOnce, len(f.ring))]...), s, true
}

// framesAtOnce is how many batches are taken from the ring at a time.
const framesAtOnce = 16
