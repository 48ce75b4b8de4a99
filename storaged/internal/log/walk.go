package log

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/segmentindex"
	"chancery.example/chancery.git/storaged/internal/leaderepoch"
)

// A batch's checksum leaves out its base offset, length, leader epoch and format. The walker checks those against the batch's
// neighbours, the bounds of its segment and the leader epochs.

const (
	// readAheadBytes is how much more than a batch is read with it, and how much is searched at a time after damage.
	readAheadBytes = 64 << 10
	// largeBatchBytes is the size from which a batch's length is distrusted. Before so much memory is allocated, the batch must be
	// followed by a plausible header or the segment's end, or pass a streamed checksum.
	largeBatchBytes = 4 << 20
	// magicAt is where a batch has its format.
	magicAt = 16
)

// ErrDamaged marks an error as the fault of one segment's files, and not of the whole disk.
var ErrDamaged = errors.New("damaged segment")

// Damage is a part of a segment that cannot be read. It is an ErrDamaged.
type Damage struct {
	// The offsets from StartOffset up to but excluding EndOffset are affected. There are none if the part holds only garbage.
	StartOffset, EndOffset int64
	// Reason names the file and what is wrong with it.
	Reason string
}

func (d *Damage) Error() string {
	return fmt.Sprintf("offsets %d to %d cannot be read: %s", d.StartOffset, d.EndOffset-1, d.Reason)
}

func (d *Damage) Unwrap() error { return ErrDamaged }

// batchHeader is a copy of a header.
type batchHeader [recordbatch.HeaderSize]byte

// walker reads the batches of a segment in order, and finds its way past damage.
type walker struct {
	log     *Log
	segment *segment
	file    vfs.File
	// size and end are the segment's, in bytes and as an offset.
	size, end int64
	active    bool
	epochs    leaderepoch.History
	// compacted means that the cleaner may have left gaps in the segment.
	compacted bool

	// position is where the next batch begins, and next the lowest offset that it may have.
	position, next int64
	// last is the header of the batch before it, if follows is set.
	last    batchHeader
	follows bool
	// sure means that the walk began at the segment's start and has met no damage. A gap between two batches is then real, and not the
	// effect of a damaged base offset.
	sure    bool
	maxTime int64

	// buf holds the bytes of the file from bufAt on.
	buf   *[]byte
	bufAt int64
	// ahead is how much more than a batch is read with it.
	ahead int
	kept  keptBytes
	// headersSuffice lets step return only the header of a large batch, so that its many readers need no memory to check it.
	headersSuffice bool
}

// walk starts a walker at the beginning of a batch. The caller must close it.
func (v *segmentView) walk(file vfs.File, position int64) *walker {
	l := v.log
	s := v.segment
	w := &walker{log: l, segment: s, file: file, size: v.size, end: v.end, active: v.active, position: position, next: s.base, maxTime: -1}
	w.ahead = readAheadBytes
	w.sure = position == 0
	l.mu.RLock()
	w.epochs = l.epochs
	w.compacted = l.mayHaveGaps(s)
	l.mu.RUnlock()
	w.buf, _ = l.pools.walks.Get().(*[]byte)
	if w.buf == nil {
		w.buf = new([]byte)
	}
	*w.buf = (*w.buf)[:0]
	return w
}

// mayHaveGaps reports whether a segment may have been compacted. The lock is held.
func (l *Log) mayHaveGaps(s *segment) bool {
	return l.cleanerCovers(s) || s.sparse.Load()
}

// cleanerCovers reports whether the topic is compacted, or the segment begins below the cleaner's checkpoint. The lock is held.
func (l *Log) cleanerCovers(s *segment) bool {
	return l.config.CleanupCompact || s.base < l.cleanedTo
}

func (w *walker) close() {
	if cap(*w.buf) <= largeBatchBytes {
		w.log.pools.walks.Put(w.buf)
	}
}

// inMemory returns n bytes of the file if they have been read, or else nil. The kept bytes come first, so that what is sent is what
// was checked.
func (w *walker) inMemory(position int64, n int) []byte {
	if b := within(w.kept.data, position-w.kept.position, n); b != nil {
		return b
	}
	return within(*w.buf, position-w.bufAt, n)
}

// within returns n bytes of b from an index on, or nil if b lacks some of them.
func within(b []byte, at int64, n int) []byte {
	if at < 0 || at+int64(n) > int64(len(b)) {
		return nil
	}
	return b[at:][:n]
}

// bytes returns n bytes of the file, valid until the next call, and reads some more if it has to read.
func (w *walker) bytes(position int64, n, ahead int) ([]byte, error) {
	if b := w.inMemory(position, n); b != nil {
		return b, nil
	}
	want := max(n, int(min(int64(n+ahead), w.size-position)))
	if cap(*w.buf) < want {
		*w.buf = make([]byte, want)
	}
	*w.buf = (*w.buf)[:want]
	w.bufAt = position
	err := readFull(w.file, *w.buf, position)
	if err != nil && want > n {
		*w.buf = (*w.buf)[:n]
		err = readFull(w.file, *w.buf, position) // The fault may lie in what was read ahead.
	}
	if err != nil {
		*w.buf = (*w.buf)[:0]
		return nil, err
	}
	return (*w.buf)[:n], nil
}

// peek returns what looks like a header at a position, without disturbing what bytes has returned.
func (w *walker) peek(position int64) (h batchHeader, ok bool) {
	if b := w.inMemory(position, len(h)); b != nil {
		copy(h[:], b)
		return h, w.frames(h[:], position)
	}
	b := make([]byte, len(h))
	if position+int64(len(h)) > w.size || readFull(w.file, b, position) != nil {
		return h, false
	}
	return batchHeader(b), w.frames(b, position)
}

// frames reports whether a header at a position has the right format, and a length that fits.
func (w *walker) frames(h header, position int64) bool {
	return h.Magic() == recordbatch.Magic && h.Size() >= recordbatch.HeaderSize && int64(h.Size()) <= w.size-position
}

// step returns the next batch, valid until the next call, or nil at the end. Of one that ends before the offset from, it may return
// only the header. After a *Damage the walk can go on.
func (w *walker) step(from int64) ([]byte, error) {
	if w.position >= w.size {
		return nil, w.finish()
	}
	batch, flaw, err := w.judge(w.position, from)
	if err != nil {
		return nil, err
	}
	if flaw != "" {
		return nil, w.skip(flaw)
	}
	h := header(batch)
	followsGap := w.sure && w.follows && h.BaseOffset() > w.next
	// The record count can be trusted only if the whole batch was read, and so has passed its checksum.
	hasFewerRecordsThanOffsets := h.Count() > 0 && h.Count() <= h.LastOffsetDelta() && len(batch) == h.Size()
	if followsGap || hasFewerRecordsThanOffsets {
		// Either proves compaction even after it was turned off and the cleaner's checkpoint has been lost.
		w.segment.sparse.Store(true)
		w.compacted = true
	}
	w.position += int64(h.Size())
	w.next = h.NextOffset()
	w.last = batchHeader(batch)
	w.follows = true
	w.maxTime = max(w.maxTime, segmentindex.NewestIn(h))
	return batch, nil
}

// judge returns the batch at a position, or what is wrong with it.
func (w *walker) judge(position, from int64) (batch []byte, flaw string, err error) {
	if w.size-position < recordbatch.HeaderSize {
		return nil, "too few bytes for a batch", nil
	}
	batch, err = w.bytes(position, recordbatch.HeaderSize, scanBytes)
	if err != nil {
		return w.unreadable(err)
	}
	h := header(batch)
	if flaw := w.judgeHeader(h, position); flaw != "" {
		return nil, flaw, nil
	}
	if h.LastOffset() < from {
		// The caller does not want this batch. If the next one continues its offsets, the header is right and the checksum can be skipped.
		// A damaged header that only seems to end before from would leave a gap here.
		if after, ok := w.peek(position + int64(h.Size())); ok && header(after[:]).BaseOffset() == h.NextOffset() {
			return batch, "", nil
		}
	} else {
		w.kept.load(w.file, position, h.Size(), w.size)
	}
	if w.headersSuffice && h.Size() > largeBatchBytes && w.checksOut(h, position) {
		return batch, "", nil
	}
	batch, err = w.bytes(position, h.Size(), w.ahead)
	if err != nil {
		return w.unreadable(err)
	}
	if !recordbatch.CheckCRC(batch) {
		return nil, "wrong checksum", nil
	}
	return batch, "", nil
}

func (w *walker) unreadable(err error) ([]byte, string, error) {
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF):
		return nil, "the file is cut short", nil
	case w.log.dir.isFileFault(err):
		return nil, err.Error(), nil
	}
	return nil, "", err
}

// judgeHeader checks the fields of a header that the checksum leaves out, and returns what is wrong, or nothing. A small batch that
// continues the offsets in the right epoch passes at once. Any other is compared with its neighbours.
func (w *walker) judgeHeader(h header, position int64) (flaw string) {
	if !w.frames(h, position) {
		return fmt.Sprintf("format %d and length %d", h.Magic(), h.Size())
	}
	if h.BaseOffset() < w.next || h.BaseOffset() >= w.end || h.LastOffsetDelta() < 0 || h.NextOffset() > w.end {
		return fmt.Sprintf("offsets %d to %d where %d is next", h.BaseOffset(), h.LastOffset(), w.next)
	}
	epochFits := w.epochs.Allow(h, w.compacted)
	if h.BaseOffset() == w.next && epochFits && h.Size() < largeBatchBytes {
		return ""
	}
	behind := position + int64(h.Size())
	peeked, ok := w.peek(behind)
	after := header(peeked[:])
	// If a neighbour has the same unexpected epoch as this batch, the leader epoch checkpoint is wrong, and not the batch.
	agrees := func(other header) bool {
		return other.LeaderEpoch() == h.LeaderEpoch() && !w.epochs.Allow(other, w.compacted)
	}
	switch {
	case !ok && behind < w.size && h.Size() >= largeBatchBytes && !w.checksOut(h, position):
		return fmt.Sprintf("length %d", h.Size())
	case ok && after.BaseOffset() > w.next+int64(h.LastOffsetDelta()) && after.BaseOffset() < h.NextOffset():
		// The batch overlaps the next one, but would fit if it began at w.next. So its base offset is too high. For example, 100 is
		// next, this batch claims 164 to 173, and the one after it begins at 110.
		return fmt.Sprintf("offsets %d to %d where %d follows", h.BaseOffset(), h.LastOffset(), after.BaseOffset())
	case !epochFits && (!ok || !agrees(after)) && (!w.follows || !agrees(w.last[:])):
		return fmt.Sprintf("leader epoch %d instead of %d", h.LeaderEpoch(), w.epochs.ForOffset(h.LastOffset()))
	}
	return ""
}

// checksOut verifies a batch's checksum without holding the batch in memory.
func (w *walker) checksOut(h header, position int64) bool {
	const covered = magicAt + 5 // The checksum covers what follows the format's byte and its own four bytes.
	sum := crc32.New(castagnoli)
	_, err := io.Copy(sum, io.NewSectionReader(w.file, position+covered, int64(h.Size()-covered)))
	return err == nil && sum.Sum32() == h.CRC()
}

// skip moves on to the next intact batch, and returns the damage before it.
func (w *walker) skip(flaw string) error {
	d := &Damage{StartOffset: w.next, EndOffset: w.end, Reason: fmt.Sprintf("%s at byte %d: %s", w.segment.path(logSuffix), w.position, flaw)}
	w.follows = false
	w.sure = false
	position, offset, err := w.search(w.position + 1)
	if err != nil {
		return err
	}
	w.position = position
	w.next = offset
	d.EndOffset = offset
	return d
}

// search returns the position and offset of the first intact batch from a position on, or else the ends of the segment.
func (w *walker) search(from int64) (position, offset int64, err error) {
	chunk := make([]byte, readAheadBytes+recordbatch.HeaderSize)
	// A bad sector takes seconds to fail, so the stride over unreadable bytes doubles with each failure.
	for stride := int64(scanBytes); w.size-from >= recordbatch.HeaderSize; {
		n, readErr := w.file.ReadAt(chunk[:min(int64(len(chunk)), w.size-from)], from)
		position, offset, err = w.searchChunk(chunk[:n], from)
		if position >= 0 || err != nil {
			return position, offset, err
		}
		switch {
		case errors.Is(readErr, io.EOF):
			return w.size, w.end, nil
		case readErr == nil:
			from += readAheadBytes
		case w.log.dir.isFileFault(readErr):
			from += int64(n) + stride
			stride = min(2*stride, largeBatchBytes)
		default:
			return 0, 0, readErr
		}
	}
	return w.size, w.end, nil
}

// searchChunk is search within some bytes of the file. The position is -1 if no intact batch begins there.
func (w *walker) searchChunk(chunk []byte, at int64) (position, offset int64, err error) {
	for i := 0; len(chunk)-i >= recordbatch.HeaderSize; i++ {
		distance := bytes.IndexByte(chunk[i+magicAt:], byte(recordbatch.Magic))
		i += distance
		if distance < 0 || len(chunk)-i < recordbatch.HeaderSize {
			break
		}
		if h := header(chunk[i:]); h.BaseOffset() >= w.next && h.BaseOffset() < w.end && w.frames(h, at+int64(i)) {
			if _, flaw, err := w.judge(at+int64(i), 0); flaw == "" {
				return at + int64(i), h.BaseOffset(), err
			}
		}
	}
	return -1, 0, nil
}

// finish returns the damage at the end of a segment whose last records are gone.
func (w *walker) finish() error {
	// A compacted segment may end early, unless its indexes remember later records.
	if w.active || w.next >= w.end || (w.compacted && !w.indexesReachFurther()) {
		return nil
	}
	d := &Damage{StartOffset: w.next, EndOffset: w.end, Reason: fmt.Sprintf("%s ends early, at byte %d", w.segment.path(logSuffix), w.size)}
	w.next = w.end
	return d
}

// indexesReachFurther reports whether an index knows of records behind the last batch. Both fields of an entry have to say so,
// because one alone may be damaged itself.
func (w *walker) indexesReachFurther() bool {
	behind := func(relative int64) bool { return w.next <= w.segment.base+relative && w.segment.base+relative < w.end }
	if e := w.lastEntry(indexSuffix, offsetEntryBytes); e != nil && behind(entryOffset(e)) && entryPosition(e) >= w.size {
		return true
	}
	e := w.lastEntry(timeIndexSuffix, timeEntryBytes)
	return e != nil && behind(entryTimeOffset(e)) && entryTime(e) > w.maxTime
}

// lastEntry returns the last entry of an index file; nil if there is none or it cannot be read.
func (w *walker) lastEntry(suffix string, entryBytes int64) []byte {
	f, err := w.log.dir.fs.OpenFile(w.segment.path(suffix), os.O_RDONLY, 0)
	if err != nil {
		return nil
	}
	defer func() { _ = f.Close() }() // read-only
	e := make([]byte, entryBytes)
	if size, err := f.Size(); err != nil || size < entryBytes || size%entryBytes != 0 || readFull(f, e, size-entryBytes) != nil {
		return nil
	}
	return e
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)
