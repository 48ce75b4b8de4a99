package points

import (
	"bytes"
	"cmp"
	"container/list"
	"context"
	"slices"
	"sync"

	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
)

const (
	// One request reads up to maxRangeBytes, and spans gaps of up to maxGapBytes between the pieces that it is for.
	maxRangeBytes = 8 << 20
	maxGapBytes   = 1 << 20
	// windowBytes is how far a pieceReader reads ahead, in the order of the logs. It keeps up to twice as much.
	windowBytes = 64 << 20
	// topicWindowBytes is that for a single topic, of which several are restored at a time.
	topicWindowBytes = 16 << 20
)

// packRange is a range of a pack.
type packRange struct{ start, end int64 }

func rangeOf(p Piece) packRange { return packRange{p.Position, p.Position + p.Bytes} }

// extend adds another range, and reports false instead if one request should not read both.
func (r *packRange) extend(other packRange) bool {
	both := packRange{min(r.start, other.start), max(r.end, other.end)}
	gap := max(other.start-r.end, r.start-other.end)
	if gap > maxGapBytes || both.end-both.start > maxRangeBytes {
		return false
	}
	*r = both
	return true
}

// cut returns a part of the bytes that were read for the range, or nil if the pack ends too early.
func (r *packRange) cut(data []byte, part packRange) []byte {
	if part.end-r.start > int64(len(data)) {
		return nil
	}
	return data[part.start-r.start : part.end-r.start]
}

func (p Piece) matches(data []byte) bool {
	return int64(len(data)) == p.Bytes && segmentobject.Checksum(data) == p.CRC32C
}

// pieceReader reads the pieces of some topics with few requests, if their logs are read in about the order of the point.
//
// A shared pack has a small piece of each of many logs, and a log has a piece in each of many packs. The logs are therefore divided
// into windows. The request for a piece also gets its neighbours of the same window, which wait in memory until their logs take them.
// A piece is part of only one such request. If it is asked for again, or was dropped for lack of room, it is read alone, so no order
// of reading can make the same range be read over and over.
//
// It is safe for concurrent use.
type pieceReader struct {
	bucket      Bucket
	windowBytes int64

	mu sync.Mutex
	// packs has the wanted pieces of each shared pack, sorted by position.
	packs map[string][]wantedPiece
	// waiting lists the *rangeRead that have pieces, oldest first, and waitingBytes is the size of those.
	waiting      list.List
	waitingBytes int64
}

type wantedPiece struct {
	packRange
	window int32
	// read is nil until a request includes the piece.
	read *rangeRead
}

// rangeRead is one request for neighbouring pieces.
type rangeRead struct {
	packRange
	members []*wantedPiece
	// done is closed when the request has ended. data then has the pieces that nobody has taken, by position.
	done    chan struct{}
	data    map[int64][]byte
	element *list.Element
}

func newPieceReader(b Bucket, windowBytes int64, topics ...Topic) *pieceReader {
	r := &pieceReader{bucket: b, windowBytes: windowBytes, packs: map[string][]wantedPiece{}}
	var before int64
	for _, t := range topics {
		for _, l := range t.Logs {
			for _, p := range l.Pieces {
				if p.isShared() {
					r.packs[p.Key] = append(r.packs[p.Key], wantedPiece{packRange: rangeOf(p), window: int32(before / windowBytes)})
					before += p.Bytes
				}
			}
		}
	}
	for _, pieces := range r.packs {
		slices.SortFunc(pieces, func(a, b wantedPiece) int { return cmp.Compare(a.start, b.start) })
	}
	return r
}

// read returns the verified bytes of a piece.
func (r *pieceReader) read(ctx context.Context, p Piece) ([]byte, error) {
	shared, isNew := r.join(p)
	if shared == nil {
		return r.bucket.Read(ctx, p)
	}
	if isNew {
		data, err := r.bucket.get(ctx, p.Key, shared.start, shared.end-shared.start)
		if err != nil && !isDamage(err) {
			r.abandon(shared)
			return nil, err
		}
		r.deliver(shared, data)
	}
	select {
	case <-shared.done:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if data := r.take(shared, p.Position); p.matches(data) {
		return data, nil
	}
	return r.bucket.Read(ctx, p) // If the pack is damaged, this tells whether the piece is.
}

// join returns the request that includes a piece, or nil if the piece is in no shared pack. If no request includes it yet, join plans one
// for the piece and its neighbors and sets isNew. The caller must then make that request, and call deliver or abandon.
func (r *pieceReader) join(p Piece) (_ *rangeRead, isNew bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	pieces := r.packs[p.Key]
	at, found := slices.BinarySearchFunc(pieces, p.Position, func(w wantedPiece, position int64) int { return cmp.Compare(w.start, position) })
	if !found {
		return nil, false
	}
	own := &pieces[at]
	if own.read != nil {
		return own.read, false
	}
	read := &rangeRead{packRange: own.packRange, members: []*wantedPiece{own}, done: make(chan struct{})}
	for _, direction := range []int{+1, -1} {
		for i := at + direction; i >= 0 && i < len(pieces); i += direction {
			neighbour := &pieces[i]
			wider := read.packRange
			if !wider.extend(neighbour.packRange) {
				break
			}
			if neighbour.read == nil && neighbour.window == own.window {
				read.packRange = wider
				read.members = append(read.members, neighbour)
			}
		}
	}
	for _, member := range read.members {
		member.read = read
	}
	return read, true
}

// abandon ends a request that has failed, so that a later one can include its pieces.
func (r *pieceReader) abandon(read *rangeRead) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, member := range read.members {
		member.read = nil
	}
	close(read.done)
}

// deliver ends a request. Each piece gets its own copy, so that neither gaps nor pieces that were taken stay in memory.
func (r *pieceReader) deliver(read *rangeRead, data []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	read.data = make(map[int64][]byte, len(read.members))
	for _, member := range read.members {
		piece := bytes.Clone(read.cut(data, member.packRange))
		read.data[member.start] = piece
		r.waitingBytes += int64(len(piece))
	}
	read.members = nil
	read.element = r.waiting.PushBack(read)
	for r.waitingBytes > 2*r.windowBytes && r.waiting.Len() > 1 {
		r.drop(r.waiting.Front().Value.(*rangeRead))
	}
	close(read.done)
}

func (r *pieceReader) take(read *rangeRead, position int64) []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	data, ok := read.data[position]
	if !ok {
		return nil
	}
	delete(read.data, position)
	r.waitingBytes -= int64(len(data))
	if len(read.data) == 0 {
		r.drop(read)
	}
	return data
}

// drop forgets what is left of a request. The caller has the lock.
func (r *pieceReader) drop(read *rangeRead) {
	for _, data := range read.data {
		r.waitingBytes -= int64(len(data))
	}
	read.data = nil
	r.waiting.Remove(read.element)
}
