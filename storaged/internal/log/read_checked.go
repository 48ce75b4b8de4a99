package log

import (
	"errors"
	"fmt"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// An ordinary read returns a region of a file without looking at it. Records that have been on the disk for a while may be damaged, so
// reads of those walk through the batches and check them first. This file has that path. Damage makes the segment a suspect, which the
// scrubber then checks and repairs.

// Age must be called about once a second. Reads are checked from the second call after their records were written, which spares
// followers and consumers that keep up. One goroutine at a time may call it.
func (l *Log) Age() {
	l.aged.Store(l.aging.Swap(l.LogEndOffset()))
	for _, base := range l.doubted {
		l.suspected(base)
	}
	l.doubted = nil
}

// ReadIntact is Read with minOne, but always checks the batches. If the first is damaged, the error has a *Damage.
func (l *Log) ReadIntact(offset int64, maxBytes int, limit int64) (storage.Records, error) {
	return l.readRetrying(readRequest{offset: offset, maxBytes: maxBytes, limit: limit, minOne: true, check: true})
}

// suspect asks for a check of the segment, unless it has just been changed or removed.
func (v *segmentView) suspect() {
	if !v.moved() {
		v.log.suspected(v.segment.base)
	}
}

// missingFile turns the failure to open a segment's file into damage, if the rest of the disk works.
func (v *segmentView) missingFile(err error) error {
	if !v.log.dir.isFileFault(err) {
		return err
	}
	return &Damage{StartOffset: v.segment.base, EndOffset: v.end, Reason: err.Error()}
}

// checkedSpan is span, but reads the batches and stops before the first one that is damaged.
func (v *segmentView) checkedSpan(r readRequest, kept *keptBytes) (first recentBatch, end int64, err error) {
	if err := v.prepare(); err != nil {
		return first, 0, v.missingFile(err)
	}
	a := v.approach(r.offset)
	first, end, err = v.walkSpan(r, a, kept)
	if r.check && a.from > 0 && errors.Is(err, ErrDamaged) {
		return v.walkSpan(r, approach{}, kept) // A repair must not take records for lost because the index is wrong.
	}
	return first, end, err
}

// walkSpan walks from a.from to the batch with r.offset, and on for as long as the read takes batches. It returns the first batch and the
// position after the last. Damage behind the first batch only ends the read early, and damage before r.offset is passed over.
func (v *segmentView) walkSpan(r readRequest, a approach, kept *keptBytes) (first recentBatch, end int64, err error) {
	w := v.walk(v.file, a.from)
	defer w.close()
	w.ahead = min(w.ahead, max(r.maxBytes, 0)) + recordbatch.HeaderSize
	if a.from > 0 && !w.leadsTo(r.offset, a) {
		v.suspect()
		return v.walkSpan(r, approach{}, kept)
	}
	w.headersSuffice = true
	w.kept = *kept
	defer func() { *kept = w.kept }()
	for {
		if first.size > 0 {
			if h, ok := w.peek(end); ok && !r.takes(h[:], end-first.position) {
				return first, end, nil
			}
		}
		batch, err := w.step(r.offset)
		if damage, ok := errors.AsType[*Damage](err); ok {
			v.suspect()
			if first.size > 0 {
				return first, end, nil
			}
			if damage.EndOffset <= r.offset {
				continue
			}
		}
		if err != nil || batch == nil {
			return first, end, err
		}
		h := header(batch)
		if h.LastOffset() < r.offset {
			continue
		}
		if first.size == 0 {
			end = w.position - int64(h.Size())
			first = recentBatch{base: h.BaseOffset(), last: h.LastOffset(), position: end, size: int32(h.Size())}
		}
		if !r.takes(h, end-first.position) {
			return first, end, nil
		}
		end = w.position
	}
}

// takes reports whether a read that has some bytes already includes one more batch.
func (r *readRequest) takes(h header, bytes int64) bool {
	return h.LastOffset() < r.limit && (bytes+int64(h.Size()) <= int64(r.maxBytes) || bytes == 0 && r.minOne)
}

// approach is the way to a batch: from is where an earlier batch begins, so that the batch can be compared with its predecessor, and
// near is the last index entry before the batch. The zero value is the start of the segment.
type approach struct{ from, near int64 }

// approach looks an offset up in the index. It returns the start of the segment if the index does not lead to an earlier batch.
func (v *segmentView) approach(offset int64) approach {
	page := v.log.pools.page()
	defer v.log.pools.freePage(page)
	_, entries, err := v.offsets.upTo(offset-v.segment.base, entryOffset, *page)
	var a approach
	if n := len(entries); n > 0 {
		a.near = entryPosition(entries[n-offsetEntryBytes:])
		if a.near == 0 || a.near >= v.size {
			return approach{}
		}
		a.from = a.near
		if n > offsetEntryBytes {
			a.from = entryPosition(entries[n-2*offsetEntryBytes:])
		}
		if a.near > 0 && a.from >= a.near {
			a.from, err = v.seek(a.near-1, entryPosition, *page) // The entry before is on another page.
		}
	}
	if err != nil || a.from < 0 || a.near < 0 {
		v.suspect()
		return approach{}
	}
	return a
}

// leadsTo reports whether a walk that begins at a.from comes to an offset. Where batches are small, it reads all of the way at once.
func (w *walker) leadsTo(offset int64, a approach) bool {
	ahead := scanBytes
	if way := a.near - a.from; way > 0 && way <= 2*scanBytes {
		ahead += int(way) + min(w.ahead, scanBytes)
	}
	b, err := w.bytes(a.from, recordbatch.HeaderSize, ahead)
	return err == nil && (header(b).Magic() != recordbatch.Magic || header(b).BaseOffset() <= offset)
}

// readError distinguishes a file that was truncated during the read from a damaged one, and that from a disk that has failed.
func (v *segmentView) readError(err error) error {
	if v.moved() {
		return ErrMoved
	}
	code := errcode.Of(err)
	switch {
	case errors.Is(err, ErrDamaged):
		code = errcode.CorruptMessage
		v.suspect()
	case code == errcode.CorruptMessage || errors.Is(err, errIndex) || v.log.dir.isFileFault(err):
		err = fmt.Errorf("%w: %w", ErrDamaged, err)
		v.suspect()
	}
	if code == errcode.UnknownServerError {
		code = errcode.KafkaStorageError
	}
	return code.Wrap(fmt.Errorf("read segment %d of %s: %w", v.segment.base, v.log.dir.path, err))
}
