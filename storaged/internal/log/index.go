package log

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
	"sort"

	"chancery.example/chancery.git/services/base/vfs"
)

const (
	offsetEntryBytes = 8
	timeEntryBytes   = 12
)

// index is one index file of a segment: offsets with their positions, or timestamps with their offsets. Both fields of the entries are
// increasing, so it can be searched by either. It is divided into pages of pageEntries. Memory has only the first entry of each full page
// and the last, partial page, so a search reads at most one page from the file.
//
// The writer changes it under the log's lock; readers copy it under the lock and search the copy. That is safe since the arrays backing
// sample and tail are only ever appended to: truncation allocates new ones.
type index struct {
	path string
	// entry is the size of one entry in bytes.
	entry int
	// file is opened on the first read or write.
	file vfs.File
	// n is the number of entries, of which the file has the first written: always the full pages, and all of a closed segment.
	n, written int
	// sample is the first entry of each full page, tail the entries after the last full page.
	sample []byte
	tail   []byte
}

// Accessors for an entry's fields.
func entryOffset(e []byte) int64   { return int64(int32(binary.BigEndian.Uint32(e))) }
func entryPosition(e []byte) int64 { return int64(int32(binary.BigEndian.Uint32(e[4:]))) }
func entryTime(e []byte) int64     { return int64(binary.BigEndian.Uint64(e)) }
func entryTimeOffset(e []byte) int64 {
	return int64(int32(binary.BigEndian.Uint32(e[8:])))
}

// openIndex returns an index's file, and creates it if needed. It does that outside the log's lock, which a disk that hangs would
// otherwise keep from everybody who asks about the log.
func (l *Log) openIndex(x *index) (vfs.File, error) {
	l.mu.RLock()
	f := x.file
	path := x.path
	l.mu.RUnlock()
	if f != nil {
		return f, nil
	}
	opened, err := l.dir.fs.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	first := x.file == nil
	if first {
		x.file = opened
	}
	f = x.file
	l.mu.Unlock()
	if !first {
		_ = opened.Close() // Nothing was written to it.
	}
	return f, nil
}

// add records entries in memory. The caller holds the log's lock.
func (x *index) add(entries []byte) {
	for len(entries) > 0 {
		x.tail = append(x.tail, entries[:x.entry]...)
		entries = entries[x.entry:]
		x.n++
		if len(x.tail) == pageEntries*x.entry {
			x.sample = append(x.sample, x.tail[:x.entry]...)
			x.tail = nil
		}
	}
}

// makeRoom must precede add. If the entries complete a page, which then leaves memory, it writes them. Writer only.
func (l *Log) makeRoom(x *index, entries []byte) error {
	if len(x.tail)+len(entries) < pageEntries*x.entry {
		return nil
	}
	return l.writeEntries(x, entries)
}

// writeEntries writes the entries that are only in memory, followed by those that the writer is about to add. Callers other than
// the writer hold ioMu and a reference to the segment; if they overlap with it, both write the same bytes.
func (l *Log) writeEntries(x *index, next []byte) error {
	l.mu.Lock()
	first := min(x.written, x.n)
	entries := slices.Concat(x.tail[len(x.tail)-(x.n-first)*x.entry:], next)
	l.mu.Unlock()
	if len(entries) == 0 {
		return nil
	}
	file, err := l.openIndex(x)
	if err != nil {
		return err
	}
	if _, err := file.WriteAt(entries, int64(first*x.entry)); err != nil {
		return err
	}
	l.mu.Lock()
	x.written = max(x.written, first+len(entries)/x.entry)
	l.mu.Unlock()
	return nil
}

func (l *Log) writeIndexes(s *segment) error {
	if err := l.writeEntries(&s.offsets, nil); err != nil {
		return err
	}
	return l.writeEntries(&s.times, nil)
}

// WriteIndexes brings the active segment's index files up to date, for tools that read them. The log does not depend on it, so
// after a failure the entries just stay in memory. It is safe for concurrent use.
func (l *Log) WriteIndexes() {
	// A write that waited for space would keep the segment open, and with it the space that deleting it frees.
	if l.shortOfSpace() || !l.ioMu.TryLock() {
		return
	}
	defer l.ioMu.Unlock()
	if l.dir.writable() != nil {
		return
	}
	l.mu.RLock()
	s := l.active()
	s.retain()
	l.mu.RUnlock()
	defer s.release()
	if err := l.writeIndexes(s); err != nil {
		l.logger.Debug("cannot write index entries yet", "error", err)
	}
}

// load reads the file and trusts it if it passes a sanity check: complete, increasing entries within the segment. Otherwise it
// returns errIndex, and the segment must be recovered.
func (x *index) load(fsys vfs.FS, check func(entry []byte) bool) (out index, err error) {
	out = index{path: x.path, entry: x.entry}
	f, err := fsys.OpenFile(x.path, os.O_RDWR, 0)
	if errors.Is(err, os.ErrNotExist) {
		return out, fmt.Errorf("%w: %s is missing", errIndex, x.path)
	}
	if err != nil {
		return out, err
	}
	defer func() {
		if err != nil {
			_ = f.Close()
		}
	}()
	size, err := f.Size()
	if err != nil {
		return out, err
	}
	if size%int64(x.entry) != 0 || size > 1<<31 {
		return out, fmt.Errorf("%w: %s has %d bytes, which are not whole entries", errIndex, x.path, size)
	}
	data := make([]byte, size)
	if err := readFull(f, data, 0); err != nil {
		return out, err
	}
	if size > 0 && (!check(data[:x.entry]) || !check(data[size-int64(x.entry):])) {
		return out, fmt.Errorf("%w: %s has entries outside of its segment", errIndex, x.path)
	}
	for i := x.entry; i < len(data); i += x.entry {
		if !grows(data[i-x.entry:i], data[i:i+x.entry]) {
			return out, fmt.Errorf("%w: %s has entries out of order at byte %d", errIndex, x.path, i)
		}
	}
	out.setAll(data)
	out.file = f
	return out, nil
}

// grows reports whether one entry may follow another.
func grows(a, b []byte) bool {
	if len(a) == offsetEntryBytes {
		return entryOffset(b) > entryOffset(a) && entryPosition(b) > entryPosition(a)
	}
	return entryTime(b) > entryTime(a) && entryTimeOffset(b) >= entryTimeOffset(a)
}

// setAll initializes the index from the contents of the whole file.
func (x *index) setAll(data []byte) {
	page := pageEntries * x.entry
	x.n = len(data) / x.entry
	x.written = x.n
	x.sample = nil
	full := len(data) / page
	for i := range full {
		x.sample = append(x.sample, data[i*page:i*page+x.entry]...)
	}
	x.tail = append([]byte(nil), data[full*page:]...)
}

// cutIndex returns an index with only its first n entries. Once readers see it, its file must be trimmed. Writer only.
func (l *Log) cutIndex(whole *index, n int) (index, error) {
	if n < whole.n {
		if _, err := l.openIndex(whole); err != nil {
			return index{}, err
		}
	}
	x := *whole
	if n < x.n {
		page := pageEntries * x.entry
		full := n / pageEntries
		tail := make([]byte, n*x.entry-full*page)
		if full == x.n/pageEntries {
			copy(tail, x.tail)
		} else if len(tail) > 0 {
			if _, err := x.file.ReadAt(tail, int64(full*page)); err != nil {
				return index{}, err
			}
		}
		x.n = n
		x.sample = append([]byte(nil), x.sample[:full*x.entry]...)
		x.tail = tail
	}
	x.written = min(x.written, x.n)
	return x, nil
}

// trim cuts the file to the written entries. That matters even if none was dropped: a file that Kafka preallocated ends in zeros.
func (x *index) trim() error {
	if x.file == nil {
		return nil
	}
	return x.file.Truncate(int64(x.written * x.entry))
}

// last is the last entry, or nil.
func (x *index) last() ([]byte, error) {
	if x.n == 0 {
		return nil, nil
	}
	if len(x.tail) > 0 {
		return x.tail[len(x.tail)-x.entry:], nil
	}
	e := make([]byte, x.entry)
	_, err := x.file.ReadAt(e, int64((x.n-1)*x.entry))
	return e, err
}

// search returns the slot and a copy of the last entry whose field is at or below target, or -1 if there is none. It reads the
// file at most once. buf is a scratch page.
func (x *index) search(target int64, field func([]byte) int64, buf []byte) (slot int, entry [timeEntryBytes]byte, err error) {
	first, entries, err := x.upTo(target, field, buf)
	if len(entries) == 0 {
		return -1, entry, err
	}
	copy(entry[:], entries[len(entries)-x.entry:])
	return first + len(entries)/x.entry - 1, entry, nil
}

// upTo is search, but returns the entries of the page up to the one that it finds, and the slot of their first.
func (x *index) upTo(target int64, field func([]byte) int64, buf []byte) (first int, entries []byte, err error) {
	count := func(entries []byte) int {
		return sort.Search(len(entries)/x.entry, func(i int) bool { return field(entries[i*x.entry:]) > target })
	}
	if n := count(x.tail); n > 0 {
		return x.n - len(x.tail)/x.entry, x.tail[:n*x.entry], nil
	}
	page := count(x.sample) - 1
	if page < 0 {
		return 0, nil, nil
	}
	buf = buf[:pageEntries*x.entry]
	if _, err := x.file.ReadAt(buf, int64(page*pageEntries*x.entry)); err != nil {
		return 0, nil, err
	}
	n := count(buf)
	if n == 0 {
		return 0, nil, fmt.Errorf("%w: %s has changed since it was loaded", errIndex, x.path)
	}
	return page * pageEntries, buf[:n*x.entry], nil
}

func (x *index) close() error {
	if x.file == nil {
		return nil
	}
	err := x.file.Close()
	x.file = nil
	return err
}
