package coldread

import (
	"cmp"
	"iter"
	"maps"
	"time"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/lru"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
)

// Each read of the remote tier is a request of its own, and does not say who is reading. A sequential reader, or stream, is recognized by
// asking for the offset at which an earlier read has ended. This file remembers the streams, and reads ahead of each by a window that
// grows while the reader keeps returning.

const (
	// maxStreams is how many readers are remembered between two reads, and maxPassedStreams how many of their earlier positions.
	maxStreams       = 32768
	maxPassedStreams = 4096
	// firstWindow is the read-ahead window on a reader's second read.
	firstWindow = 2 * objectstore.BlockBytes
	// windowShare is how many requests a reader's window is split into: enough for several times the throughput of one
	// connection.
	windowShare = 16
	// maxRequestBlocks is the largest request, in blocks.
	maxRequestBlocks = 8
	// consumedShare bounds the window by what the reader has consumed: one that reads little gets little read ahead.
	consumedShare = 8
	// aheadTime bounds the window by how fast the reader has been: what it will not read within that time can wait. So a reader
	// that is slow, or is throttled, causes no burst of requests.
	aheadTime = time.Second
	// pressurePause is the minimum interval between halvings of the largest window.
	pressurePause = time.Second
)

// streamKey is where a sequential reader is expected to read next.
type streamKey struct {
	topic     uuid.UUID
	partition int32
	offset    int64
}

// stream is the state of a sequential reader.
type stream struct {
	// segment and position are where its next batch begins.
	segment  uuid.UUID
	position int64
	// window is how many bytes are read ahead of it.
	window   int64
	consumed int64
	// read is when its last read began, perSecond how fast it has been recently, in bytes; 0 while it is not known.
	read      time.Time
	perSecond float64
	// aheadSegment and aheadBlock are where reading ahead continues.
	aheadSegment uuid.UUID
	aheadBlock   int32
	// batchBytes is the size of its largest recent batch, and needsBlocks a segment whose batches cannot be verified by themselves.
	batchBytes  int
	needsBlocks uuid.UUID
}

// streams tracks the most recent readers. The reader's lock guards it.
type streams struct {
	// expected has each reader under the offset that it reads next. A used entry moves to passed, because others may read at the same
	// pace. So a fast reader does not make a slow one lose its position, which would cost the segment's indexes.
	expected, passed lru.Map[streamKey, stream]
	// largest caps all windows. It shrinks when blocks are evicted unread.
	largest int64
	shrunk  time.Time
	// partitions holds the time of each partition's last read; idle ones were last removed at pruned.
	partitions map[kafka.TopicIDPartition]time.Time
	pruned     time.Time
}

// notePartition records a read, and returns how many partitions are being read.
func (s *streams) notePartition(now time.Time, p kafka.TopicIDPartition) int64 {
	if now.Sub(s.pruned) >= readerTimeout/10 {
		s.pruned = now
		maps.DeleteFunc(s.partitions, func(_ kafka.TopicIDPartition, read time.Time) bool { return now.Sub(read) > readerTimeout })
	}
	s.partitions[p] = now
	return int64(len(s.partitions))
}

// resume returns the reader that was expected at an offset.
func (s *streams) resume(key streamKey) (stream, bool) {
	st, ok := s.expected.Remove(key)
	if !ok {
		return s.passed.Get(key)
	}
	s.passed.Put(key, st, 1)
	if s.passed.Size() > maxPassedStreams {
		s.passed.Remove(s.passed.Oldest())
	}
	return st, true
}

func (s *streams) put(key streamKey, value stream) {
	s.expected.Put(key, value, 1)
	if s.expected.Size() > maxStreams {
		s.expected.Remove(s.expected.Oldest())
	}
}

// pressure halves the largest window, because prefetched blocks are being evicted unread.
func (s *streams) pressure(now time.Time) {
	if now.Sub(s.shrunk) >= pressurePause {
		s.shrunk = now
		s.largest = max(s.largest/2, min(s.largest, firstWindow))
	}
}

// grow returns the next window for a returning reader, and lets the largest window recover.
func (s *streams) grow(now time.Time, st *stream, limit int64) {
	if now.Sub(s.shrunk) >= pressurePause {
		s.largest = min(limit, s.largest+objectstore.BlockBytes)
	}
	most := max(objectstore.BlockBytes, consumedShare*st.consumed)
	if st.perSecond > 0 {
		most = min(most, max(firstWindow, int64(st.perSecond*aheadTime.Seconds())))
	}
	st.window = min(s.largest, max(firstWindow, 2*st.window), most)
}

// speedWeight is the weight of the latest read in a reader's average speed.
const speedWeight = 0.25

// took records a read's size and start time. The time since the previous read started is attributed to that read's bytes.
func (st *stream) took(began time.Time, bytes int64) {
	if d := began.Sub(st.read); !st.read.IsZero() && d > 0 {
		speed := float64(bytes) / d.Seconds()
		st.perSecond = cmp.Or(st.perSecond, speed)
		st.perSecond += speedWeight * (speed - st.perSecond)
	}
	st.read = began
}

// requestBlocks returns the number of blocks per request for a window.
func requestBlocks(window int64) int32 {
	return int32(max(1, min(maxRequestBlocks, window/windowShare/objectstore.BlockBytes)))
}

// Reachable returns as many of the segments as a read that starts in the first one can use, including its read-ahead.
func (r *Reader) Reachable(segments iter.Seq[Segment], maxBytes int) []Segment {
	var list []Segment
	leftBytes := int64(max(0, maxBytes)) + r.config.ReadAheadMaxBytes
	for s := range segments {
		// Only segments that are read in full count: any other may have no batch to return.
		if len(list) > 0 && s.FirstOffset == s.BaseOffset && s.LastOffset == s.EndOffset {
			leftBytes -= segmentobject.Blocks(s.SizeBytes) * objectstore.BlockBytes
		}
		list = append(list, s)
		if leftBytes < 0 {
			break
		}
	}
	return list
}

// readAhead prefetches the unrequested part of the window of a reader at a position in segment i.
func (r *Reader) readAhead(segments []Segment, i int, position int64, st *stream) {
	if st.window == 0 {
		return
	}
	count := requestBlocks(st.window)
	at := int32(position / objectstore.BlockBytes)
	// The next block to request is block number at of segments[ai]. ahead is how many bytes beyond the reader's position it begins.
	ai := i
	ahead := int64(at)*objectstore.BlockBytes - position
	// Resume from the read-ahead position, unless the reader has passed it.
	skipped := ahead
	for j, first := i, at; j < len(segments) && skipped <= st.window; j, first = j+1, 0 {
		if segments[j].ID == st.aheadSegment && st.aheadBlock >= first {
			ahead = skipped + int64(st.aheadBlock-first)*objectstore.BlockBytes
			at = st.aheadBlock
			ai = j
			break
		}
		skipped += (segmentobject.Blocks(segments[j].SizeBytes) - int64(first)) * objectstore.BlockBytes
	}
	for ai < len(segments) && ahead+int64(count)*objectstore.BlockBytes <= st.window {
		left := segmentobject.Blocks(segments[ai].SizeBytes) - int64(at)
		if left <= 0 {
			ai++
			at = 0
			continue
		}
		n := int32(min(int64(count), left))
		if !r.prefetch(segments[ai].SegmentMetadata, at, n) {
			break
		}
		at += n
		ahead += int64(n) * objectstore.BlockBytes
	}
	if ai < len(segments) {
		st.aheadSegment = segments[ai].ID
		st.aheadBlock = at
	}
}
