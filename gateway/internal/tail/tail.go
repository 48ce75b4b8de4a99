// Package tail lets a gateway's readers wait at the logs' ends and share what arrives there.
//
// A subscription keeps one poll standing on a node (subscription.go), and has a tail for each partition (tail.go): its offsets, and
// the records that some reader has yet to take. A connection's Reader has a cursor on each of its partitions (reader.go).
//
// A tail gives a fetch records, or an empty answer, only once the node has confirmed it after that fetch arrived. So nothing depends
// on how fast a change gets here. The package must never make an error: whatever a tail cannot answer, the caller asks the node.
//
// Locks are taken in the order Set.mu, subscription.mu, Reader.mu. Nobody holds the locks of two subscriptions.
package tail

import (
	"sort"
	"time"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
)

const (
	// maxTailBytes is how far a reader may be behind and still share.
	maxTailBytes = 8 << 20
	// maxAge is how long before a fetch its records may have come. A confirmation does not say whether they were compacted since.
	maxAge = time.Second
)

// state is a partition's offsets. end is where the subscription's readers must stop.
type state struct{ start, end, stable, high int64 }

// stateOf reports false for a result that is more than records and offsets.
func stateOf(p *storage.FetchPartitionResult, isolation int8) (state, bool) {
	s := state{start: p.LogStartOffset, end: p.HighWatermark, stable: p.LastStableOffset, high: p.HighWatermark}
	if isolation == storage.ReadCommitted {
		s.end = s.stable
	}
	return s, p.Error == errcode.None && p.Diverging == storage.NoDivergence && p.PreferredReadReplica < 0 && !p.Tiered
}

func (s state) latest(o state) state {
	return state{max(s.start, o.start), max(s.end, o.end), max(s.stable, o.stable), max(s.high, o.high)}
}

// tail is the end of a partition in one leader epoch. It is always polled at state.end, so what a poll could not bring is a gap
// between its chunks. The subscription's mutex guards it.
type tail struct {
	key   kafka.TopicIDPartition
	epoch int32
	// firstPoll is the number of the first poll that has the tail. It is 0 while no cursor is active, and the tail is not polled.
	firstPoll int64
	state     state
	// last is an epoch that is known to reach an offset.
	last    storage.EpochEndOffset
	chunks  []*chunk
	bytes   int
	cursors []*cursor
	active  int
	// uncountedBytes is what readers have taken, less what the node has sent or polls have reported. It counts both as read by consumers.
	uncountedBytes int64
	// due means that the next poll tells the node of a change.
	due bool
}

// cursor is a reader's place in a tail.
type cursor struct {
	subscriber *subscriber
	tail       *tail

	// The subscription's mutex guards these. offset is the first that the reader may need, and seen the latest that it was told.
	offset   int64
	seen     state
	maxBytes int32
	// active means that the reader is in the tail. Any other cursor only keeps records for a reader that is catching up.
	// void means that the reader must ask the node before it uses the tail again.
	active, void bool

	// queued is set while the cursor is among the reader's changes, whose mutex guards it.
	queued bool
	// The reader owns these. used is cleared by each sweep.
	parked, used bool
}

// agrees reports whether the node would find no divergence at a position in the tail.
func (t *tail) agrees(p *Position) bool {
	epoch := p.LastFetchedEpoch
	return epoch < 0 || epoch == t.epoch || epoch == t.last.Epoch && p.FetchOffset <= t.last.EndOffset
}

// locate returns the chunks from a position on, and whether the tail may answer it. At the end there are none.
func (c *cursor) locate(p *Position, began time.Time) ([]*chunk, bool) {
	t := c.tail
	offset := p.FetchOffset
	otherEpoch := p.CurrentLeaderEpoch >= 0 && p.CurrentLeaderEpoch != t.epoch
	mayDiverge := !p.Checked && !t.agrees(p)
	if c.void || otherEpoch || mayDiverge {
		return nil, false
	}
	known := c.seen
	if t.firstPoll > 0 {
		known = known.latest(t.state)
	}
	if offset < known.start {
		return nil, false
	}
	passed := sort.Search(len(t.chunks), func(i int) bool { return t.chunks[i].last.EndOffset > offset })
	chunks := t.chunks[passed:]
	if len(chunks) == 0 {
		// Below the end, the tail lacks the records. Beyond it, only the node can tell whether the offset is out of range.
		return nil, offset == known.end || offset > known.end && p.Checked
	}
	// A reader that began after an abort's marker would take the producer's next transaction for the aborted one.
	first := chunks[0]
	mayStart := offset == first.from || offset > first.from && len(first.aborted) == 0
	return chunks, mayStart && began.Sub(first.cameAt) <= maxAge
}

// available returns how many bytes count towards the minimum of a fetch. After a gap the node has more.
func (t *tail) available(chunks []*chunk, p *Position) int {
	if len(chunks) == 0 {
		return 0
	}
	first := chunks[0].find(p.FetchOffset)
	skippedBytes := chunks[0].start(first)
	firstBatchBytes := chunks[0].start(first+1) - skippedBytes
	bytes := -skippedBytes
	next := chunks[0].from
	most := max(int(p.MaxBytes), firstBatchBytes)
	for _, c := range chunks {
		if c.from == next && bytes < most {
			bytes += c.size()
			next = c.last.EndOffset
		}
	}
	if next < t.state.end {
		return most
	}
	return min(bytes, most)
}
