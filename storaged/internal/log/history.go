package log

import (
	"fmt"
	"slices"

	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// A log's history is the part before its first local segment. Local retention may have deleted it, or the replica may have skipped
// it. Only the first is a reason to give it up when the topic ceases to be tiered.

// historyMarkerName is an empty file in the directory of a log whose history counts even if the topic is not tiered. Kafka ignores it.
const historyMarkerName = "history-wanted"

// reachesBack reports whether the log may start before its first segment. Writer only.
func (l *Log) reachesBack() bool { return l.tiered() || l.historyMarked }

// tierUndecided reports whether the topic is not tiered, although nobody has asked to delete its remote part. If the log has a remote
// part all the same, the metadata was restored from before the topic became tiered. Writer only.
func (l *Log) tierUndecided() bool { return !l.tiered() && !l.config.RemoteLogDeleteOnDisable }

// HistoryExpired reports whether the history is known to be past local retention. Writer only.
func (l *Log) HistoryExpired() bool { return !l.historyMarked && !l.historyInDoubt }

// KeepHistory makes the log's start survive a restart, whether or not the topic is tiered. Writer only.
func (l *Log) KeepHistory() error {
	if l.logStart >= l.segments[0].base {
		return nil
	}
	return l.dir.fail("write "+historyMarkerName, l.markHistory())
}

func (l *Log) markHistory() error {
	if l.historyMarked {
		return nil
	}
	l.historyMarked = true
	return l.dir.store(historyMarkerName, nil)
}

// unmarkHistory records that nothing before the first segment is wanted.
func (l *Log) unmarkHistory() error {
	l.historyInDoubt = false
	if !l.historyMarked {
		return nil
	}
	l.historyMarked = false
	if !l.tiered() { // The copy of the epochs would stand in for the marker.
		if err := l.dir.remove(epochCopyName); err != nil {
			return err
		}
	}
	return l.dir.remove(historyMarkerName)
}

// Refill gives a log its skipped history back, from another replica or the remote tier, when the topic ceases to be tiered. It writes the
// history as segments, and puts them before the log in one step. It belongs to one goroutine, except that the log's writer calls Commit
// while that goroutine waits.
type Refill struct {
	cleaning     *Cleaning
	current      *CleanedSegment
	transactions *transactions
}

// BeginRefill prepares to write the history. The caller must Close the result. It is safe for concurrent use.
func (l *Log) BeginRefill() (*Refill, error) {
	c, err := l.beginRewrite(l.Config(), func(*segment) bool { return false })
	if err != nil {
		return nil, err
	}
	return &Refill{cleaning: c, transactions: unknownTransactions()}, nil
}

// EndOffset is where the history ends.
func (r *Refill) EndOffset() int64 { return r.cleaning.all[0].base }

// Append adds the next batches, which have passed VerifyCopy.
func (r *Refill) Append(records []byte) error {
	for it := recordbatch.Iterate(records); it.Next(); {
		batch := header(it.Bytes())
		// A filler is an empty batch that stands for offsets without records.
		if isFiller(batch) { // Another replica's may reach across the start of our first segment.
			batch = filler(batch.BaseOffset(), min(batch.NextOffset(), r.EndOffset()), batch.LeaderEpoch())
		}
		if batch.NextOffset() > r.EndOffset() {
			return fmt.Errorf("the batch of offsets %d to %d reaches into the local log at %d",
				batch.BaseOffset(), batch.LastOffset(), r.EndOffset())
		}
		if err := r.makeRoom(batch); err != nil {
			return err
		}
		if end, isMarker := r.transactions.take(batch); isMarker && end.needsEntry() {
			r.current.Aborted = append(r.current.Aborted, end.AbortedTxn)
		}
		if err := r.current.Append(batch); err != nil {
			return err
		}
	}
	return r.cleaning.Alive()
}

func (r *Refill) makeRoom(batch header) (err error) {
	base := min(batch.BaseOffset(), r.cleaning.log.LogStartOffset())
	if s := r.current; s != nil {
		if s.Fits(len(batch), batch.LastOffset()) && s.size+int64(len(batch)) <= int64(r.cleaning.config.SegmentBytes) {
			return nil
		}
		if err := r.Finish(); err != nil {
			return err
		}
		base = s.end
	}
	r.current, err = r.cleaning.NewSegment(base, recoverBuffer)
	return err
}

// Finish makes what has been appended durable.
func (r *Refill) Finish() error {
	if r.current == nil {
		return fmt.Errorf("no copy has a batch before offset %d", r.EndOffset())
	}
	return r.current.Finish(r.cleaning.log.now())
}

// Commit makes the finished segments the first of the log. Writer only.
func (r *Refill) Commit() error {
	c := r.cleaning
	l := r.cleaning.log
	if err := c.Alive(); err != nil {
		return err
	}
	if l.segments[0] != c.all[0] {
		return ErrCleaningAborted
	}
	var fresh []*segment
	for _, w := range c.written {
		fresh = append(fresh, w.segment(c.all[0]))
	}
	if err := c.swap(nil); err != nil {
		return l.dir.fail("add earlier segments", err)
	}
	c.written = nil
	l.mu.Lock()
	l.changes++
	l.segments = slices.Concat(fresh, l.segments)
	l.cleanedTo = 0
	l.dirDirty = true
	l.mu.Unlock()
	return l.dir.fail("delete segments", l.deleteHidden())
}

// Close removes what has not been committed.
func (r *Refill) Close() { r.cleaning.Close() }
