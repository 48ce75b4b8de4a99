package log

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/storaged/internal/leaderepoch"
)

// ErrHoldLost means that a hold has been released, or that the log was truncated below its end or closed.
var ErrHoldLost = errors.New("the hold on the log has ended")

// heldSuffixes are the files that reading a segment needs. The records are renamed last, because an index without its records
// looks like a lost segment after a crash.
var heldSuffixes = []string{indexSuffix, timeIndexSuffix, logSuffix}

// Hold keeps a log readable as if nothing had been trimmed, expired or compacted since the hold began, so that a recovery point
// can copy it at leisure. It delays none of those: a segment that leaves the log is renamed and stays with the hold. Each offset is
// kept at most once, so a hold takes no more space than one copy of the log.
//
// Nothing of it is durable. The names of its files end in .deleted, and opening the log removes them.
// It is safe for concurrent use.
type Hold struct {
	log *Log
	id  int64
	// cuts is the number of truncations when the hold began.
	cuts uint64

	// The log's lock guards the other fields.
	state HeldState
	// end is the offset from which nothing is held. Until EndAt is called, the hold also covers what is appended.
	end int64
	// kept are the segments that have left the log. Their offsets do not overlap.
	kept []keptSegment
}

// HeldState describes a log as its hold has it.
type HeldState struct {
	LogStart, LocalStart int64
	// CleaningTo and PurgedBelow are the values of Log.CleaningTo and Purges.Last.
	CleaningTo, PurgedBelow int64
	Epochs                  leaderepoch.History
}

// IsComplete reports whether no record had ever been deleted or compacted.
func (s HeldState) IsComplete() bool {
	return s.LogStart == 0 && s.CleaningTo == 0 && s.PurgedBelow == 0
}

type keptSegment struct {
	*segment
	end int64
}

// BeginHold begins a hold, and releases the previous one. The id becomes part of file names, so it must not be used again for this log.
func (l *Log) BeginHold(id int64) *Hold {
	// A removal has names locked from when it looks for a hold until the list of segments has changed. It therefore either sees
	// this hold, or shows in the hold's state.
	l.names.RLock()
	defer l.names.RUnlock()
	l.mu.Lock()
	previous := l.hold
	h := &Hold{log: l, id: id, cuts: l.cuts, end: math.MaxInt64, state: HeldState{
		LogStart:    l.logStart,
		LocalStart:  l.localStart(),
		CleaningTo:  max(l.cleanedTo, l.cleaningTo.Load()),
		PurgedBelow: l.purges.Last().Below,
		Epochs:      slices.Clone(l.epochs),
	}}
	l.hold = h
	l.mu.Unlock()
	if previous != nil {
		previous.Release()
	}
	return h
}

// isCurrent reports whether the hold has not ended. The caller has the log's lock.
func (h *Hold) isCurrent() bool { return h.log.hold == h && !h.log.dir.closed.Load() }

// EndAt limits the hold to the offsets below end, which must be committed, and describes them.
func (h *Hold) EndAt(end int64) (HeldState, error) {
	h.log.mu.Lock()
	defer h.log.mu.Unlock()
	if !h.isCurrent() || h.cuts != h.log.cuts || end > h.end {
		return HeldState{}, ErrHoldLost
	}
	state := h.state
	state.Epochs = slices.Clone(state.Epochs)
	for i, e := range h.log.epochs {
		if e.Epoch <= state.Epochs.Latest() {
			continue
		}
		if i == 0 && h.log.logStart > state.LogStart {
			return HeldState{}, ErrHoldLost // A trim has made the log forget where this epoch began.
		}
		state.Epochs.Assign(e.Epoch, e.StartOffset)
	}
	h.end = end
	return state, nil
}

// KeptBytes is the size of the records that are on the disk only because of the hold.
func (h *Hold) KeptBytes() (bytes int64) {
	h.log.mu.RLock()
	defer h.log.mu.RUnlock()
	for _, k := range h.kept {
		bytes += k.size
	}
	return bytes
}

// Release ends the hold. Its files are removed like any others that have left the log. It does no IO, and may be repeated.
func (h *Hold) Release() {
	l := h.log
	l.mu.Lock()
	if l.hold == h {
		l.hold = nil
	}
	kept := h.kept
	h.kept = nil
	l.mu.Unlock()
	for _, k := range kept {
		h.discard(k.segment)
	}
}

func (h *Hold) discard(s *segment) {
	s.leaving.Store(true)
	h.log.later(func() (err error) {
		s.release()
		for _, suffix := range heldSuffixes {
			err = errors.Join(err, removeIfExists(h.log.dir.fs, s.path(suffix)))
		}
		return err
	})
}

// releaseHoldAbove ends the hold if it has offsets from the given one on, which are about to be truncated.
func (l *Log) releaseHoldAbove(offset int64) {
	h := guarded(l, &l.hold)
	if h != nil && guarded(l, &h.end) > offset {
		h.Release()
	}
}

// passToHold lets the hold take the files of closed segments that are about to leave the log. The caller is the writer, has names
// locked, and has marked the segments as leaving.
func (l *Log) passToHold(leaving []*segment) {
	h := guarded(l, &l.hold)
	if h == nil {
		return
	}
	for _, s := range leaving {
		end := l.segments[l.segmentAt(s.base)+1].base
		if err := h.keep(s, end); err != nil {
			l.logger.Warn("cannot keep a segment for the recovery point in progress", "segment", s.base, "error", err)
			h.Release()
			return
		}
	}
}

func (h *Hold) keep(s *segment, end int64) error {
	l := h.log
	l.mu.RLock()
	// If its offsets are kept already, the cleaner has written this segment since the hold began.
	_, isKept := h.keptAt(s.base)
	needed := h.isCurrent() && s.base < h.end && !isKept
	l.mu.RUnlock()
	if !needed {
		return nil
	}
	kept := s.renamed(fmt.Sprintf(".%d%s", h.id, deletedSuffix))
	for _, suffix := range heldSuffixes {
		if err := renameIfExists(l.dir.fs, s.path(suffix), kept.path(suffix)); err != nil {
			h.discard(kept)
			return err
		}
	}
	l.mu.Lock()
	current := h.isCurrent()
	if current {
		h.kept = append(h.kept, keptSegment{kept, end})
	}
	l.mu.Unlock()
	if !current {
		h.discard(kept) // Release came during the renames, and has not seen this segment.
	}
	return nil
}

// keptAt finds the kept segment with an offset. The caller has the log's lock.
func (h *Hold) keptAt(offset int64) (keptSegment, bool) {
	for _, k := range h.kept {
		if k.base <= offset && offset < k.end {
			return k, true
		}
	}
	return keptSegment{}, false
}

// Read returns whole batches of one segment, from the one that contains or follows an offset: at least one, and otherwise at most
// maxBytes. It returns none if there is no batch before the hold's end. The caller must release them.
func (h *Hold) Read(offset int64, maxBytes int) (storage.Records, error) {
	for range readRetries {
		records, err := h.read(offset, maxBytes)
		if !errors.Is(err, ErrMoved) {
			return records, err
		}
		h.log.awaitNames()
	}
	return storage.Records{}, fmt.Errorf("read %s at %d: %w", h.log.dir.path, offset, ErrMoved)
}

func (h *Hold) read(offset int64, maxBytes int) (storage.Records, error) {
	limit := guarded(h.log, &h.end)
	for offset < limit {
		v, err := h.viewOf(offset)
		if err != nil {
			return storage.Records{}, err
		}
		records, found, err := v.readAndClose(readRequest{offset: offset, limit: limit, maxBytes: maxBytes, minOne: true})
		if found || err != nil || v.active {
			return records, err
		}
		offset = v.end
	}
	return storage.Records{}, nil
}

// viewOf returns the segment that had an offset when the hold began, or to which it was appended.
func (h *Hold) viewOf(offset int64) (segmentView, error) {
	l := h.log
	l.mu.RLock()
	defer l.mu.RUnlock()
	if !h.isCurrent() || offset < h.state.LocalStart {
		return segmentView{}, ErrHoldLost
	}
	if k, ok := h.keptAt(offset); ok {
		return l.viewUpTo(k.segment, k.end), nil
	}
	i := l.segmentAt(offset)
	if i < 0 {
		return segmentView{}, ErrHoldLost
	}
	return l.viewAt(i), nil
}
