package log

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/segmentindex"
	"chancery.example/chancery.git/storaged/internal/leaderepoch"
)

// Restore repairs closed segments. It writes new ones from batches that come from this log, another replica or the remote tier, and
// swaps them in as the cleaner does. The new segments begin where the old ones did, and a placeholder may become several.
//
// It belongs to one goroutine, except that the log's writer calls Commit while that goroutine waits.
type Restore struct {
	cleaning *Cleaning
	epochs   leaderepoch.History
	// source is the index of the old segment that current replaces. next is the offset after what has been written.
	source  int
	current *CleanedSegment
	next    int64
	// listed are the entries of the old transaction indexes, which may be wrong.
	listed       []segmentindex.AbortedTxn
	transactions *transactions
}

// RollPast closes the segment at a base offset if it is the active one, so that it can be restored. Writer only.
func (l *Log) RollPast(base int64) error {
	if l.active().base != base {
		return nil
	}
	return l.Roll()
}

// BeginRestore prepares to replace the closed segments from the one at a base offset through the one that holds another offset. The
// caller must Close the result. It returns ErrCleaningAborted while the log is being compacted. It is safe for concurrent use.
func (l *Log) BeginRestore(base, through int64) (*Restore, error) {
	if err := l.dir.writable(); err != nil {
		return nil, err
	}
	c, err := l.beginRewrite(l.Config(), func(s *segment) bool { return base <= s.base && s.base <= through })
	if err != nil {
		return nil, err
	}
	if len(c.sources) == 0 || c.sources[0].Base != base {
		c.Close()
		return nil, fmt.Errorf("%w: %d in %s", ErrNoSegment, base, l.dir.path)
	}
	r := &Restore{cleaning: c, epochs: l.Epochs(), next: base}
	for i := range c.sources {
		s := &c.sources[i]
		s.Modified = s.segment.created
		if info, err := l.dir.fs.Stat(s.segment.path(logSuffix)); err == nil {
			s.Modified = info.ModTime()
		}
		r.listed = append(r.listed, l.abortedOf(s.segment)...)
	}
	r.transactions, err = l.transactionsBefore(c.all, c.sources[0].segment)
	if err == nil {
		r.current, err = c.NewSegment(base, recoverBuffer)
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	return r, nil
}

// transactionsBefore returns the open transactions at a segment's start. Without a producer snapshot to trust, it reads the headers
// of all earlier batches.
func (l *Log) transactionsBefore(all []*segment, s *segment) (*transactions, error) {
	if t := l.transactionsAt(s); t.exact {
		return t, nil
	}
	t := l.transactionsAt(all[0])
	for _, earlier := range all[:slices.Index(all, s)] {
		v, ok := l.viewOfSegment(earlier)
		if !ok {
			continue
		}
		err := v.follow(t)
		v.close()
		if err != nil {
			return nil, err
		}
	}
	return t, nil
}

func (v *segmentView) follow(t *transactions) error {
	file, err := v.log.open(v.segment)
	if err != nil {
		err = v.missingFile(err)
		if errors.Is(err, ErrDamaged) {
			t.forget()
			return nil
		}
		return err
	}
	w := v.walk(file, 0)
	defer w.close()
	for {
		switch batch, err := w.step(math.MaxInt64); {
		case errors.Is(err, ErrDamaged):
			t.forget()
		case batch == nil:
			return err
		default:
			t.take(batch)
		}
	}
}

// EndOffset is where the last segment ends.
func (r *Restore) EndOffset() int64 { return r.cleaning.sources[len(r.cleaning.sources)-1].End }

// VerifyCopy returns an error unless batches from elsewhere are intact, in order, and of this log's history. It is safe for
// concurrent use.
func (l *Log) VerifyCopy(records []byte) error {
	l.mu.RLock()
	history := l.epochs
	compacted := l.mayHaveGaps(l.segments[0])
	l.mu.RUnlock()
	it := recordbatch.Iterate(records)
	next := int64(0)
	for it.Next() {
		h := it.Header()
		switch {
		case h.Magic() != recordbatch.Magic || !it.CheckCRC() || h.BaseOffset() < next || h.LastOffsetDelta() < 0:
			return fmt.Errorf("its batch at offset %d is damaged too", h.BaseOffset())
		case checkContents(h, mem.BufferSlice{mem.SliceBuffer(it.Bytes())}, 0) != nil:
			return fmt.Errorf("its batch at offset %d has a valid checksum, but neither records nor a marker", h.BaseOffset())
		case !history.Allow(h, compacted):
			return fmt.Errorf("its batch at offset %d is of leader epoch %d, not of %d", h.BaseOffset(), h.LeaderEpoch(), history.ForOffset(h.LastOffset()))
		}
		next = h.NextOffset()
	}
	if it.Position() < len(records) {
		return fmt.Errorf("its records end in a part of a batch, after offset %d", next-1)
	}
	return nil
}

// Append adds whole batches. It leaves out those that it has already, and those beyond the last segment.
func (r *Restore) Append(records []byte) error {
	for it := recordbatch.Iterate(records); it.Next(); {
		var err error
		switch h := it.Header(); {
		case h.NextOffset() <= r.next || h.BaseOffset() >= r.EndOffset():
		case isFiller(h): // Another replica rolls at other offsets, so its filler may span several of our segments.
			err = r.GiveUp(max(h.BaseOffset(), r.next), min(h.NextOffset(), r.EndOffset()))
		default:
			err = r.append(it.Bytes())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *Restore) append(batch header) error {
	if err := r.reach(batch.BaseOffset()); err != nil {
		return err
	}
	if end := r.cleaning.sources[r.source].End; batch.NextOffset() > end {
		return fmt.Errorf("the batch of offsets %d to %d reaches beyond its segment, which ends at %d", batch.BaseOffset(), batch.LastOffset(), end)
	}
	if err := r.makeRoom(batch); err != nil {
		return err
	}
	if end, isMarker := r.transactions.take(batch); isMarker {
		r.indexMarker(end)
	}
	r.next = batch.NextOffset()
	return r.current.Append(batch)
}

// makeRoom begins another segment if a batch does not belong in the current one.
func (r *Restore) makeRoom(batch header) error {
	c := r.cleaning
	isFull := r.current.size > 0 && r.current.size+int64(len(batch)) > int64(c.config.SegmentBytes)
	if isPlaceholder(c.sources[r.source].SizeBytes) && isFull || !r.current.Fits(len(batch), batch.LastOffset()) {
		return r.roll(r.next)
	}
	return nil
}

// indexMarker adds a marker's entry to the new transaction index, if it needs one. It keeps the old index's entry wherever that fits
// the batches, because the old index may know of records that are lost or not local.
func (r *Restore) indexMarker(end txnEnd) {
	old := r.listedFrom(end.Last)
	listed := len(old) > 0 && old[0].Last == end.Last
	switch {
	case listed && end.fits(old[0]):
		r.current.Aborted = append(r.current.Aborted, old[0])
	case !listed && end.mayHaveEnded:
		// A filler lies between the producer's records and this marker. It may stand for the lost marker that committed them, and an
		// entry would then hide committed records.
	case end.needsEntry():
		r.current.Aborted = append(r.current.Aborted, end.AbortedTxn)
	}
}

// listedFrom drops the old entries before an offset, and returns the rest.
func (r *Restore) listedFrom(offset int64) []segmentindex.AbortedTxn {
	for len(r.listed) > 0 && r.listed[0].Last < offset {
		r.listed = r.listed[1:]
	}
	return r.listed
}

// reach moves on to the segment that holds an offset.
func (r *Restore) reach(offset int64) error {
	for sources := r.cleaning.sources; r.source+1 < len(sources) && offset >= sources[r.source].End; r.source++ {
		if err := r.closeGap(); err != nil {
			return err
		}
		if err := r.roll(sources[r.source].End); err != nil {
			return err
		}
	}
	return nil
}

// closeGap fills the current segment up to its end, unless the topic is compacted. The gap would look like damage.
func (r *Restore) closeGap() error {
	if end := r.cleaning.sources[r.source].End; !r.cleaning.config.CleanupCompact && r.next < end {
		return r.fill(r.next, end)
	}
	return nil
}

func (r *Restore) roll(base int64) (err error) {
	if err := r.current.Finish(r.cleaning.sources[r.source].Modified); err != nil {
		return err
	}
	r.next = base
	r.current, err = r.cleaning.NewSegment(base, recoverBuffer)
	return err
}

// GiveUp adds empty batches in place of the lost offsets [from, to). Abort markers among them are written again from
// the transaction index, so that the records of their transactions stay hidden.
func (r *Restore) GiveUp(from, to int64) error {
	for _, t := range r.listedFrom(from) {
		if t.Last < from || t.Last >= to {
			break
		}
		marker := r.cleaning.log.abortMarker(t.ProducerID, r.current.MaxTime)
		marker.SetBaseOffset(t.Last)
		marker.SetLeaderEpoch(r.epochs.ForOffset(t.Last))
		if err := r.fill(from, t.Last); err != nil {
			return err
		}
		if err := r.append(marker); err != nil {
			return err
		}
		from = t.Last + 1
	}
	return r.fill(from, to)
}

func (l *Log) abortMarker(producerID, timestamp int64) header {
	last, _ := l.producers.LastWriteOf(producerID) // One that has expired gets epoch 0.
	return recordbatch.MarkerBatch(producerID, last.Epoch, recordbatch.EndTxnMarker{Type: recordbatch.Abort}, max(timestamp, 0))
}

// fill adds empty batches, each within one segment and one leader epoch.
func (r *Restore) fill(from, to int64) error {
	for from < to {
		if err := r.reach(from); err != nil {
			return err
		}
		end := min(to, r.cleaning.sources[r.source].End, from+math.MaxInt32)
		if i := slices.IndexFunc(r.epochs, func(e kafka.EpochStart) bool { return e.StartOffset > from }); i >= 0 {
			end = min(end, r.epochs[i].StartOffset)
		}
		if err := r.append(filler(from, end, r.epochs.ForOffset(from))); err != nil {
			return err
		}
		from = end
	}
	return nil
}

// filler returns a batch without records for the offsets [from, to). Clients know such batches from compacted logs.
func filler(from, to int64, leaderEpoch int32) header {
	return recordbatch.EmptyBatch(from, to-1, leaderEpoch)
}

// isFiller reports whether a batch only stands for offsets without records.
func isFiller(h header) bool { return h.Count() == 0 && !h.HasProducerID() }

// Finish makes the new segments durable.
func (r *Restore) Finish() error {
	if err := r.reach(r.EndOffset()); err != nil {
		return err
	}
	if err := r.closeGap(); err != nil {
		return err
	}
	return r.current.Finish(r.cleaning.sources[r.source].Modified)
}

// Commit swaps the finished segments in. cleanedTo is the offset up to which all that was appended is compacted. Writer only.
func (r *Restore) Commit(cleanedTo int64) error {
	c := r.cleaning
	if c.config.CleanupCompact {
		c.Purged(r.EndOffset() - 1) // The other replicas may have dropped tombstones or markers that this log still had.
	}
	if err := c.Replace(0, len(c.sources)); err != nil {
		return err
	}
	if c.config.CleanupCompact {
		c.SetCleanedTo(min(cleanedTo, c.log.CleanedTo()))
	}
	return nil
}

// Close removes what has not been committed.
func (r *Restore) Close() { r.cleaning.Close() }
