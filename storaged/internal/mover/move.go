package mover

import (
	"errors"
	"fmt"
	"path/filepath"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/storaged/internal/catchup"
	"chancery.example/chancery.git/storaged/internal/log"
	"chancery.example/chancery.git/storaged/internal/logdir"
	"chancery.example/chancery.git/storaged/internal/replica"
	"chancery.example/chancery.git/storaged/internal/space"
)

const (
	// chunkBytes is how much is copied in a turn; flushBytes how much is copied between flushes, so that the last one, which
	// the replica waits for, is short.
	chunkBytes = 1 << 20
	flushBytes = 64 << 20
	// finishReads bounds how many chunks are copied while the replica waits.
	finishReads = 4
	// pollInterval is how often a copy awaiting the controller's approval checks for new records.
	pollInterval = 100 * time.Millisecond
)

// move is one replica's move.
type move struct {
	set      *Set
	replica  *replica.Replica
	from, to *logdir.Dir
	name     string
	future   *log.Log
	// unflushed is how many bytes were copied since the last flush.
	unflushed int

	// asked means that the copy has caught up once, and the controller was asked to assign the replica to the new directory. agreed
	// means that it has done so. The copy may then take the replica's place as soon as it has caught up again.
	asked             bool
	agreed, cancelled atomic.Bool
	// wake ends the pause between two turns; gone is closed when the move is over.
	wake, gone chan struct{}
}

// next is what follows a turn: another turn, immediately or after a pause, or the end of the move.
type next struct {
	over  bool
	pause time.Duration
}

// errSource means that the source log could not be read: the fault is in its directory, not the copy's.
var errSource = errors.New("the source log cannot be read")

// turn does one step of a move.
func (m *move) turn() next {
	source := m.replica.Log()
	if m.cancelled.Load() || source == nil || m.replica.View().Failed {
		return m.abort()
	}
	// The move waits while the new directory is short of space. It also waits until the replica has its first role, because only then
	// does the replica know whether it is a mirror, which dropMirroredTail depends on.
	if m.to.Volume().Level() > space.Normal || m.replica.View().LeaderEpoch < 0 {
		return next{pause: pollInterval}
	}
	if wait := m.set.config.Quota.Wait(time.Now()); wait > 0 && m.future.LogEndOffset() < source.LogEndOffset() {
		return next{pause: wait}
	}
	account := m.set.config.Copies.To(m.replica.Key(), catchup.OtherDirectory)
	if wait := account.Wait(time.Now(), m.future.LogEndOffset(), source.LogEndOffset()); wait > 0 {
		return next{pause: wait}
	}
	if err := m.dropMirroredTail(source); err != nil {
		return m.failed(err)
	}
	n, err := m.copy(source)
	account.Copied(time.Now(), n)
	if err == nil && m.unflushed >= flushBytes {
		m.unflushed = 0
		err = m.future.Flush()
	}
	if err != nil {
		return m.failed(err)
	}
	isFarBehind := n >= chunkBytes/2 && m.future.LogEndOffset() < source.LogEndOffset()
	if isFarBehind {
		return next{}
	}
	if m.agreed.Load() {
		return m.finish()
	}
	if !m.asked {
		m.asked = true
		// The source log keeps serving until the controller has assigned the replica to the new directory.
		m.set.config.Assign(m.replica.Key(), m.to.ID(), func() {
			m.agreed.Store(true)
			lifecycle.Wake(m.wake)
		})
	}
	return next{pause: pollInterval}
}

// cancel has the next turn abort the move.
func (m *move) cancel() {
	m.cancelled.Store(true)
	lifecycle.Wake(m.wake)
}

// failed handles the error of a turn. After a damaged segment the move pauses, to wait for the repair. Any other error aborts it, and
// is reported as a failure of the directory that has caused it.
func (m *move) failed(err error) next {
	if errors.Is(err, log.ErrDamaged) {
		return next{pause: pollInterval}
	}
	m.set.config.Logger.Error("replica move failed", "partition", m.replica.String(), "to", m.to.Path(), "error", err)
	switch code := errcode.Of(err); {
	case errors.Is(err, errSource):
		m.set.config.DirFailed(m.from, err)
	case code != errcode.CorruptMessage && code != errcode.InvalidRecord: // Invalid batches are not the new directory's fault.
		m.set.config.DirFailed(m.to, err)
	}
	return m.abort()
}

// abort removes the copy and reverts the assignment sent to the controller, whether by this move or by one before a restart.
func (m *move) abort() next {
	if source := m.replica.Log(); source != nil {
		source.ReleaseCopier(catchup.OtherDirectory)
	}
	if err := m.future.Delete(); err != nil && m.to.Err() == nil {
		m.set.config.DirFailed(m.to, err)
	}
	m.set.config.Assign(m.replica.Key(), m.from.ID(), func() {})
	m.set.config.Logger.Info("replica move aborted", "partition", m.replica.String(), "to", m.to.Path())
	return next{over: true}
}

// dropMirroredTail truncates the copy of a mirror to the lowest offset to which the source log was cut since the last call. After a
// restart that offset is unknown, and the whole copy goes. align cannot find such a cut: a mirror may write other batches at the same
// offsets and in the same leader epoch.
func (m *move) dropMirroredTail(source *log.Log) error {
	cut := source.TakeLowestCut()
	if m.replica.View().Mirror == nil || cut >= m.future.LogEndOffset() {
		return nil
	}
	return errors.Join(m.future.TruncateTo(cut), m.future.TrimGap())
}

// copy copies one chunk from the source log and returns its size in bytes.
//
// Like a follower, the copy is first truncated to match the source log, which may itself have been truncated and appended to
// since the last turn.
func (m *move) copy(source *log.Log) (int, error) {
	if err := m.align(source); err != nil {
		return 0, err
	}
	from := m.future.LogEndOffset()
	end := source.LogEndOffset()
	if from >= end {
		source.ReleaseCopier(catchup.OtherDirectory)
		return 0, nil
	}
	state := source.Purges().Last()
	// A blank copy has no records, so it cannot have one whose tombstone the source has purged.
	blank := from == m.future.LocalLogStartOffset() && (m.future.LatestEpoch() < 0 || m.future.LogStartOffset() < from)
	if !source.AdmitCopier(log.Copier{ID: catchup.OtherDirectory, End: from, Blank: blank}, state) {
		return 0, m.restart(source, "the source has compacted away tombstones or transaction markers that it lacks")
	}
	records, err := source.Read(from, chunkBytes, end, true)
	if code := errcode.Of(err); code == errcode.OffsetOutOfRange || code == errcode.OffsetMovedToTieredStorage {
		return 0, nil // Retention or a truncation got there first; the next turn aligns the copy again.
	}
	if err != nil {
		return 0, fmt.Errorf("%w: %w", errSource, err)
	}
	defer records.Release()
	n := records.Len()
	if n == 0 || source.Purges().Last() != state { // After a purge during the read, the next turn must ask AdmitCopier again.
		return 0, nil
	}
	pool := mem.DefaultBufferPool()
	data := pool.Get(n)
	defer pool.Put(data)
	if err := records.ReadInto((*data)[:n]); err != nil {
		return 0, fmt.Errorf("%w: %w", errSource, err)
	}
	if err := m.append(mem.BufferSlice{mem.SliceBuffer((*data)[:n])}, from); err != nil {
		return 0, err
	}
	m.unflushed += n
	m.set.config.Quota.Record(time.Now(), n)
	return n, nil
}

// append writes to the copy. If the copy starts inside a batch because earlier records were deleted, it stores the whole batch
// and hides those records.
func (m *move) append(records mem.BufferSlice, from int64) error {
	it := recordbatch.IterateBuffers(records)
	if !it.Next() || it.Header().BaseOffset() >= from || m.future.LocalLogStartOffset() < from {
		return m.future.AppendAsFollower(records)
	}
	if err := m.future.TruncateFullyAndStartAt(it.Header().BaseOffset()); err != nil {
		return err
	}
	if err := m.future.AppendAsFollower(records); err != nil {
		return err
	}
	return m.future.SetLogStartOffset(from)
}

// align truncates the copy where it diverges from the source log, and matches the source's log start offset.
func (m *move) align(source *log.Log) error {
	start := source.LocalLogStartOffset()
	if m.future.LogEndOffset() < start || m.future.LocalLogStartOffset() > start {
		return m.restart(source, "it does not have the source's first local record")
	}
	if epoch := m.future.LatestEpoch(); epoch >= 0 {
		theirs := source.EndOffsetForEpoch(epoch)
		switch {
		case theirs.Epoch < 0:
			return m.restart(source, "its leader epochs differ from the source's")
		case theirs.Epoch < epoch || theirs.EndOffset < m.future.LogEndOffset():
			// The logs diverge. As for a follower, the copy is cut to where the source's epoch ends in both. If the copy lacks that
			// epoch, it is cut to the end of its own epoch before it.
			own := m.future.EndOffsetForEpoch(theirs.Epoch)
			to := min(theirs.EndOffset, own.EndOffset)
			if own.Epoch >= 0 && own.Epoch != theirs.Epoch {
				to = own.EndOffset
			}
			if own.Epoch < 0 || to < max(start, m.future.LocalLogStartOffset()) {
				return m.restart(source, "its leader epochs differ from the source's")
			}
			if err := m.future.TruncateTo(to); err != nil {
				return err
			}
		}
	}
	if start := source.LogStartOffset(); start > m.future.LogStartOffset() && start <= m.future.LogEndOffset() {
		return m.future.SetLogStartOffset(start)
	}
	return nil
}

// restart empties the copy and restarts it at the source log's start. Records that are only in the remote tier are not copied;
// their producer state comes from the snapshot at the start of the first local segment.
func (m *move) restart(source *log.Log, reason string) error {
	logStart := source.LogStartOffset()
	start := source.LocalLogStartOffset()
	m.set.config.Logger.Info("starting the copy of a replica move afresh", "copy", m.name, "start", start, "reason", reason)
	if logStart == start {
		return m.future.TruncateFullyAndStartAt(start)
	}
	at := log.LocalStart{LogStart: logStart, LocalStart: start, Epochs: source.Epochs()}
	snapshot, err := source.ProducersAt(start)
	if errors.Is(err, log.ErrNoSegment) {
		return m.restart(source, "retention has moved the source's start")
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errSource, err)
	}
	at.Producers = snapshot
	return m.future.StartLocallyAt(at)
}

// finish replaces the replica's log with the copy. The replica is blocked while the small remainder is copied.
func (m *move) finish() next {
	if err := m.future.Flush(); err != nil {
		return m.failed(err)
	}
	var err error
	swapped := m.replica.Move(func(source *log.Log) (replica.Home, bool) {
		err = m.dropMirroredTail(source)
		if err != nil {
			return replica.Home{}, false
		}
		for range finishReads {
			_, err = m.copy(source)
			if err != nil {
				return replica.Home{}, false
			}
		}
		if m.future.LogEndOffset() != source.LogEndOffset() {
			return replica.Home{}, false
		}
		var to replica.Home
		to, err = m.swap(source)
		return to, to.Dir != nil
	})
	switch {
	case !swapped && err != nil:
		return m.failed(err)
	case !swapped && m.replica.View().Failed:
		return m.abort()
	case !swapped:
		return next{}
	}
	if err != nil {
		m.set.config.DirFailed(m.to, err)
	}
	m.set.config.Moved(m.replica, m.from, m.to)
	m.set.config.Logger.Info("replica move completed", "partition", m.replica.String(), "from", m.from.Path(), "to", m.to.Path())
	return next{over: true}
}

// swap renames the copy to the source log's name and deletes the source. An empty home means that nothing changed; an error
// with a non-empty home means that the replica has lost its log.
func (m *move) swap(source *log.Log) (replica.Home, error) {
	c := &m.set.config
	if err := errors.Join(m.future.CopyEpochs(source), m.future.Purges().Inherit(source.Purges().Last().Below)); err != nil {
		return replica.Home{}, err
	}
	if err := m.future.Close(); err != nil {
		return replica.Home{}, err
	}
	err := source.Delete()
	if err == nil {
		// After a power loss the replica must not be in both directories: there would be no way to choose between them.
		err = c.FS.SyncDir(m.from.Path())
	}
	if err != nil {
		// The records are safe in the copy. Treat the old directory as failed.
		c.DirFailed(m.from, err)
	}
	r := m.replica
	name := log.DirName(r.Topic(), r.Key().Partition)
	err = c.FS.Rename(filepath.Join(m.to.Path(), m.name), filepath.Join(m.to.Path(), name))
	if err == nil {
		err = c.FS.SyncDir(m.to.Path())
	}
	if err != nil {
		return replica.Home{Dir: m.to}, fmt.Errorf("rename the copy of %s: %w", r, err)
	}
	opened, err := c.Open(r, m.to, name, OpenAs{LogStart: m.future.LogStartOffset(), Clean: true, InService: true})
	if err != nil {
		return replica.Home{Dir: m.to}, err
	}
	// Opening a log drops epochs without records, which may include the leader's current one. Without it, followers that were
	// disconnected in an older epoch could not find where to resume.
	if err := opened.CopyEpochs(source); err != nil {
		return replica.Home{Dir: m.to}, err
	}
	opened.Producers().CopyRecentBatches(source.Producers())
	return replica.Home{Dir: m.to, Log: opened}, nil
}
