package log

import (
	"errors"
	"fmt"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/lib/storage"
)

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
	if !v.log.isFileFault(err) {
		return err
	}
	return &Damage{StartOffset: v.segment.base, EndOffset: v.end, Reason: err.Error()}
}

// checkedSpan is span, but reads the batches and stops before the first one that is damaged.
func (v *segmentView) checkedSpan(r readRequest) (first recentBatch, end int64, err error) {
	if err := v.prepare(); err != nil {
		return first, 0, v.missingFile(err)
	}
	position := v.startBefore(r.offset)
	first, end, err = v.walkSpan(r, position)
	if r.check && position > 0 && errors.Is(err, ErrDamaged) {
		return v.walkSpan(r, 0) // A repair must not take records for lost because the index is wrong.
	}
	return first, end, err
}

func (v *segmentView) walkSpan(r readRequest, position int64) (first recentBatch, end int64, err error) {
	w := v.walk(v.file, position)
	defer w.close()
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

// startBefore returns the position of a batch before the one that holds an offset, so that the latter can be compared with its
// predecessor; the start of the segment if the index does not lead to one.
func (v *segmentView) startBefore(offset int64) int64 {
	page := v.log.pools.page()
	defer v.log.pools.freePage(page)
	position, err := v.seek(offset-v.segment.base, entryOffset, *page)
	if err == nil && position > 0 {
		position, err = v.seek(position-1, entryPosition, *page)
	}
	if err == nil && position == 0 {
		return 0
	}
	h := header((*page)[:len(batchHeader{})])
	if err != nil || position < 0 || readFull(v.file, h, position) != nil {
		v.suspect()
		return 0
	}
	if h.Magic() == recordbatch.Magic && h.BaseOffset() > offset {
		v.suspect()
		return 0
	}
	return position
}

// readError distinguishes a file that was truncated during the read from a damaged one, and that from a disk that has failed.
func (v *segmentView) readError(err error) error {
	if v.moved() {
		return errMoved
	}
	code := errcode.Of(err)
	switch {
	case errors.Is(err, ErrDamaged):
		code = errcode.CorruptMessage
		v.suspect()
	case code == errcode.CorruptMessage || errors.Is(err, errIndex) || v.log.isFileFault(err):
		err = fmt.Errorf("%w: %w", ErrDamaged, err)
		v.suspect()
	}
	if code == errcode.UnknownServerError {
		code = errcode.KafkaStorageError
	}
	return code.Wrap(fmt.Errorf("read segment %d of %s: %w", v.segment.base, v.log.dir, err))
}
