package log

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/cluster/clustertime"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/storaged/internal/leaderepoch"
	"chancery.example/chancery.git/storaged/internal/producerstate"
)

// Errors that callers may want to tell apart.
var (
	// ErrTopicID means that the directory belongs to another topic of the same name.
	ErrTopicID = errors.New("the directory belongs to another topic id")
	// ErrClosed means that the log has been closed or deleted.
	ErrClosed = errors.New("the log is closed")

	errIndex = errors.New("corrupt index")
	// ErrMoved tells a reader that the writer truncated the log during the read.
	ErrMoved = errors.New("the log changed during the read")
	// errNotHere makes a client retry a lookup in a log that was moved or deleted, where an empty result would be taken as final.
	errNotHere = errcode.NotLeaderOrFollower.Wrap(ErrClosed)
)

// Options configures a Log.
type Options struct {
	// Dir is the log directory (an entry of log.dirs); the partition's own directory is in it.
	Dir       string
	Topic     string
	Partition int32
	// DirName is the name of the partition's directory; empty means DirName(Topic, Partition). A replica being moved to another
	// log directory has a different name (FutureDirName).
	DirName string
	// TopicID is written to partition.metadata of a new log, and compared with that of an existing one. Zero accepts any id.
	TopicID uuid.UUID
	// Verified means that the caller has just read TopicID from the directory.
	Verified bool
	// Lost means that the log is new, and replaces one whose files are gone.
	Lost bool
	// NeverWritten qualifies Lost: there is no sign that the missing log ever had a record, as when its partition was created while
	// the node was down. No loss is reported then, but elections still distrust the log.
	NeverWritten bool
	// MayHaveLost means that the log directories show signs of a loss. A log whose directory has no segment then counts as lost too.
	MayHaveLost bool
	Config      *configdef.Topic
	// LogStartOffset, HighWatermark and RecoveryPoint are from the checkpoints; 0 when there is none.
	LogStartOffset int64
	HighWatermark  int64
	RecoveryPoint  int64
	// FirstSegment is the base offset of the first segment at the clean shutdown; nil if that is not known.
	FirstSegment *int64
	// CleanedTo is from the cleaner's checkpoint; 0 when there is none.
	CleanedTo int64
	// CleanShutdown means that the log was closed cleanly and needs no recovery.
	CleanShutdown bool
	// ProducerIDExpiration is producer.id.expiration.ms.
	ProducerIDExpiration time.Duration

	Logger *slog.Logger
	// Codecs decompress batches when their records must be read.
	Codecs *recordbatch.Codecs
	// Pools, FS, Now, After and Jitter are optional. They default to private pools and the system's file system, clock and
	// randomness. After schedules a function, for delayed file removal; Jitter returns a number from 0 to n-1.
	Pools  *Pools
	FS     vfs.FS
	Now    func() time.Time
	After  func(d time.Duration, f func())
	Jitter func(n int64) int64
	// ShortOfSpace, if set, reports whether a write may have to wait for space. Deletions then free space before they write.
	ShortOfSpace func() bool
	// MaxSegmentBytes, if set, returns a size at which segments roll whatever segment.bytes is; 0 for none.
	MaxSegmentBytes func() int64
	// MinSegmentAge is how old a segment must be, unless segment.ms is less, before its records' timestamps can roll it.
	MinSegmentAge time.Duration
	// CheckReads makes Read check the batches that it returns, unless they are new; see Age.
	CheckReads bool
	// Suspected, if set, is called from any goroutine that runs into damage, with the base offset of a segment to Check.
	Suspected func(baseOffset int64)
	// Unconfirmed, if set, makes local retention leave its segments to DeleteConfirmed. The writer calls it after each check of a tiered
	// log's retention, with the end of the segments that are due, or 0.
	Unconfirmed func(end int64)
	// LocallyCleaned, if set, returns the offset below which tiering lets the records leave the disk only together; 0 if it has not said so.
	LocallyCleaned func() int64
	// Rolled, if set, is called by the writer after it rolls a new segment, so that another goroutine can flush the previous
	// one.
	Rolled func()
	// CheckpointsLowered, if set, is called before a cut below the recovery point, the log start, the cleaner's offset or the high
	// watermark. Their checkpoints must be written by the time it returns.
	CheckpointsLowered func()
	// Clock says whether Now is in doubt, and whether the times of files are off; nil means neither.
	Clock *clustertime.Clock
}

func (o *Options) fill() {
	if o.DirName == "" {
		o.DirName = DirName(o.Topic, o.Partition)
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Codecs == nil {
		o.Codecs = recordbatch.NewCodecs()
	}
	if o.Pools == nil {
		o.Pools = &Pools{}
	}
	if o.FS == nil {
		o.FS = vfs.OS{}
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.After == nil {
		o.After = func(d time.Duration, f func()) { time.AfterFunc(d, f) }
	}
	if o.ShortOfSpace == nil {
		o.ShortOfSpace = func() bool { return false }
	}
	if o.Suspected == nil {
		o.Suspected = func(int64) {}
	}
	if o.Jitter == nil {
		o.Jitter = rand.Int64N
	}
	if o.ProducerIDExpiration <= 0 {
		o.ProducerIDExpiration = 24 * time.Hour
	}
}

// Log is one partition's log. See the package's documentation for who may call what.
type Log struct {
	dir           directory
	topic         string
	partition     int32
	topicID       uuid.UUID
	logger        *slog.Logger
	codecs        *recordbatch.Codecs
	pools         *Pools
	now           func() time.Time
	clock         *clustertime.Clock
	after         func(time.Duration, func())
	jitter        func(int64) int64
	rolled        func()
	shortOfSpace  func() bool
	suspected     func(int64)
	checkReads    bool
	minSegmentAge time.Duration
	// segmentLimit and checkpointsFell are Options.MaxSegmentBytes and Options.CheckpointsLowered. Both may be nil.
	segmentLimit    func() int64
	checkpointsFell func()

	// The fields up to mu are owned by the writer. It changes config under the lock, because the cleaner reads it.
	config    *configdef.Topic
	producers *producerstate.State
	snapshots snapshotFiles
	// epochsUnwritten means that the checkpoint lacks the latest epoch.
	epochsUnwritten bool
	// warnedOfSize means that warnOfSize has logged since the disk became full.
	warnedOfSize bool
	// rolledExpired means that rollExpired has rolled since the last check of retention began.
	rolledExpired bool
	confirmation  confirmation
	// A log's history is its records between the log start and the first local segment, which only the remote tier has.
	// historyMarked means that the directory has the file historyMarkerName, so the log keeps its start even if the topic is not tiered.
	// historyInDoubt means that the log already had a history when it was opened. Local retention may have deleted those records, or
	// an older release, which wrote no marker, may have skipped them.
	historyMarked, historyInDoubt bool

	losses  Losses
	purges  Purges
	copiers copiers
	// highestEpoch is what HighestEpoch returns.
	highestEpoch atomic.Int32

	// aging is the log end offset at the last call of Age, and aged the one at the call before. With checkReads, a read of the active
	// segment is checked for damage only if it begins below aged.
	aged, aging atomic.Int64
	// doubted are the segments that were seen to be damaged when the log was opened. The first call of Age reports them.
	doubted []int64
	// rewriting is the compaction or restore in progress. Two would write to the same files.
	rewriting atomic.Pointer[Cleaning]

	// ioMu serializes truncation and flushing.
	ioMu sync.Mutex
	// syncMu does the same for Sync, which must not wait while a flush syncs indexes. Acquire it after ioMu.
	syncMu sync.Mutex

	// mu guards what readers see. The writer takes it to change things; readers take it to copy them.
	mu sync.RWMutex
	// segments is never empty; the last one is active. The slice is replaced, not changed, when segments come or go.
	segments      []*segment
	logStart      int64
	logEnd        int64
	highWatermark int64
	firstUnstable int64
	// leaderStable is the highest last stable offset that a leader has confirmed since the last truncation.
	leaderStable  int64
	recoveryPoint int64
	synced        syncMark
	// remoteEnd is the offset after the last record that the remote tier has; 0 for none.
	remoteEnd int64
	lastFlush time.Time
	epochs    leaderepoch.History
	// epochsDirty, metadataDirty and dirDirty track what a flush must sync besides the segments.
	epochsDirty   bool
	metadataDirty bool
	dirDirty      bool
	// cleanedTo is the offset below which the cleaner has deduplicated all keys; 0 before the first pass.
	cleanedTo int64
	// cleaningTo is the end of the last pass that has begun.
	cleaningTo atomic.Int64
	// cuts counts truncations; changes counts both truncations and cleaner swaps. Readers use them to distinguish a
	// concurrently modified file from a corrupt one.
	cuts    uint64
	changes uint64
	// lowestCut is what TakeLowestCut returns next.
	lowestCut int64
	// names is held from when files are removed or renamed until the segment list reflects it. Readers that find a leaving
	// segment wait on it. Acquire it before mu.
	names sync.RWMutex
	// recent are the newest batches of the active segment.
	recent recentBatches
	// hold is that of the recovery point in progress, or nil.
	hold *Hold
}

func newLog(o *Options) *Log {
	logger := o.Logger.With("topic", o.Topic, "partition", o.Partition)
	l := &Log{
		dir:           directory{path: filepath.Join(o.Dir, o.DirName), fs: o.FS, logger: logger},
		topic:         o.Topic,
		partition:     o.Partition,
		topicID:       o.TopicID,
		logger:        logger,
		codecs:        o.Codecs,
		pools:         o.Pools,
		now:           o.Now,
		clock:         o.Clock,
		after:         o.After,
		jitter:        o.Jitter,
		rolled:        o.Rolled,
		shortOfSpace:  o.ShortOfSpace,
		suspected:     o.Suspected,
		confirmation:  confirmation{ask: o.Unconfirmed, locallyCleaned: o.LocallyCleaned},
		checkReads:    o.CheckReads,
		minSegmentAge: o.MinSegmentAge,
		segmentLimit:  o.MaxSegmentBytes,
		config:        o.Config,
		producers:     producerstate.New(o.ProducerIDExpiration),
		logStart:      o.LogStartOffset,
		recoveryPoint: o.RecoveryPoint,
		cleanedTo:     o.CleanedTo,
		firstUnstable: -1,
		lastFlush:     o.Now(),
	}
	l.snapshots = snapshotFiles{dir: &l.dir, state: l.producers}
	l.losses.dir = &l.dir
	l.purges.dir = &l.dir
	return l
}

// Open opens or creates a log. After an unclean shutdown it validates everything from the recovery point on, truncates a torn
// tail, and rebuilds indexes and producer state.
func Open(o Options) (*Log, error) {
	o.fill()
	l := newLog(&o)
	var err error
	if o.Lost {
		err = l.losses.markLost()
	}
	if err == nil {
		err = l.load(&o)
	}
	if err == nil && o.Lost && o.NeverWritten {
		err = l.losses.markAtOpen(0)
	}
	if err == nil {
		err = l.losses.markIfShort(l.logEnd, o.HighWatermark)
	}
	if err == nil {
		err = l.SyncIfDue() // What a crashed process had written is about to count as this replica's.
	}
	if err == nil {
		l.checkpointsFell = o.CheckpointsLowered
		l.aged.Store(l.logEnd)
		l.aging.Store(l.logEnd)
		l.mu.Lock()
		for _, s := range l.segments {
			s.closeFiles()
		}
		l.mu.Unlock()
		return l, nil
	}
	releaseAll(l.segments)
	if errors.Is(err, ErrTopicID) {
		return nil, err
	}
	return nil, errcode.KafkaStorageError.Wrap(fmt.Errorf("open log %s: %w", l.dir.path, err))
}

// Dir is the partition's directory.
func (l *Log) Dir() string { return l.dir.path }

// LogStartOffset is the first offset that readers may see.
func (l *Log) LogStartOffset() int64 { return guarded(l, &l.logStart) }

// LogEndOffset is the offset that the next record gets.
func (l *Log) LogEndOffset() int64 { return guarded(l, &l.logEnd) }

// LastStableOffset is the offset below which no transaction is open, bounded by the high watermark.
func (l *Log) LastStableOffset() int64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	switch {
	case l.firstUnstable < 0:
		return l.highWatermark
	case l.firstUnstable >= l.logStart:
		return min(l.firstUnstable, l.highWatermark)
	}
	return min(max(l.logStart, l.leaderStable), l.highWatermark)
}

// FollowLastStable takes the leader's last stable offset. The log must reach the leader's high watermark, so that it has every marker
// on which that offset relies. Writer only.
//
// LastStableOffset uses the leader's offset only if this log has an open transaction that began below the log start. For example, a
// transaction wrote offset 10, and the log now starts at 50. A leader whose log was built after that deletion does not know the
// transaction. If it is a mirrored one, nobody else writes its marker either, and it would hold this replica's readers back for ever.
func (l *Log) FollowLastStable(offset int64) {
	l.mu.Lock()
	l.leaderStable = max(l.leaderStable, offset)
	l.mu.Unlock()
}

// RecoveryPoint is the offset below which everything is durable.
func (l *Log) RecoveryPoint() int64 { return guarded(l, &l.recoveryPoint) }

// Rewrites returns the number of truncations, compactions and repairs since the log was opened.
func (l *Log) Rewrites() uint64 { return guarded(l, &l.changes) }

// Truncations returns the number of truncations since the log was opened, and the high watermark.
func (l *Log) Truncations() (count uint64, highWatermark int64) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.cuts, l.highWatermark
}

// TakeLowestCut returns the offset below which no truncation has reached since the last call. The first call returns 0.
func (l *Log) TakeLowestCut() (offset int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	offset = l.lowestCut
	l.lowestCut = math.MaxInt64
	return offset
}

// LastFlush is when Flush last made everything durable, or when the log was opened.
func (l *Log) LastFlush() time.Time { return guarded(l, &l.lastFlush) }

// LatestEpoch is the newest leader epoch in the log; -1 for none.
func (l *Log) LatestEpoch() int32 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.epochs.Latest()
}

// HighestEpoch is the highest of two kinds of leader epochs: those in the files when the log was opened, even without records, and
// those of the batches that AppendAsFollowerOf has refused since. It is -1 for none.
// It exceeds the partition's epoch if another cluster wrote the log.
func (l *Log) HighestEpoch() int32 { return l.highestEpoch.Load() }

// EndOffsetForEpoch returns the largest epoch that is not above the given one, and its end; NoDivergence when unknown.
func (l *Log) EndOffsetForEpoch(epoch int32) storage.EpochEndOffset {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.epochs.EndOffsetFor(epoch, l.logEnd)
}

// EndOffsetAsLeader is EndOffsetForEpoch for a leader, whose own epoch a mirror's log may lack.
func (l *Log) EndOffsetAsLeader(epoch, leaderEpoch int32) storage.EpochEndOffset {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.epochs.EndOffsetAsLeader(epoch, leaderEpoch, l.logEnd)
}

// EpochForOffset returns the epoch of the record at an offset; -1 when unknown.
func (l *Log) EpochForOffset(offset int64) int32 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.epochs.ForOffset(offset)
}

// Size is the size of the segments in bytes.
func (l *Log) Size() int64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	var n int64
	for _, s := range l.segments {
		n += s.size
	}
	return n
}

// SegmentInfo describes a segment.
type SegmentInfo struct {
	BaseOffset int64
	SizeBytes  int64
}

// Segments describes all segments, oldest first.
func (l *Log) Segments() []SegmentInfo {
	l.mu.RLock()
	defer l.mu.RUnlock()
	out := make([]SegmentInfo, len(l.segments))
	for i, s := range l.segments {
		out[i] = SegmentInfo{BaseOffset: s.base, SizeBytes: s.size}
	}
	return out
}

// Config returns the topic's current configs.
func (l *Log) Config() *configdef.Topic { return guarded(l, &l.config) }

// SetConfig changes the topic's configs. Writer only.
func (l *Log) SetConfig(c *configdef.Topic) {
	l.mu.Lock()
	l.config = c
	l.mu.Unlock()
}

// SetHighWatermark sets the high watermark, which completes the transactions below it and bounds retention. Writer only.
func (l *Log) SetHighWatermark(offset int64) {
	unstable := l.producers.Committed(offset)
	l.mu.Lock()
	l.highWatermark = offset
	l.firstUnstable = unstable
	l.mu.Unlock()
}

// AssignEpochStart records where a leader epoch begins. Writer only.
//
// Opening a log drops epochs without records, so after an election the checkpoint is written only before the first append. That
// spares a node from rewriting a file for each of its partitions before it can serve any. A new partition gets its file at once.
func (l *Log) AssignEpochStart(epoch int32, offset int64) error {
	if err := l.dir.writable(); err != nil {
		return err
	}
	if epoch > max(0, l.epochs.Latest()) && offset == l.logEnd {
		l.assignEpoch(epoch, offset)
		return nil
	}
	return l.checkpointEpoch(epoch, offset)
}

func (l *Log) assignEpoch(epoch int32, offset int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.epochs.Assign(epoch, offset) {
		l.epochsUnwritten = true
	}
}

// checkpointEpoch assigns an epoch and brings the checkpoint up to date.
func (l *Log) checkpointEpoch(epoch int32, offset int64) error {
	l.assignEpoch(epoch, offset)
	if !l.epochsUnwritten {
		return nil
	}
	return l.dir.fail("write leader epochs", l.writeEpochs())
}

// CopyEpochs copies the leader epochs of a log with the same records, including epochs without records. Writer only.
func (l *Log) CopyEpochs(from *Log) error {
	if err := l.dir.writable(); err != nil {
		return err
	}
	copied := from.Epochs()
	l.mu.Lock()
	l.epochs = copied
	l.mu.Unlock()
	return l.dir.fail("write leader epochs", l.writeEpochs())
}

// writeEpochs writes the checkpoint. It is made durable by the next flush, before the recovery point moves: epochs above the
// recovery point can be rebuilt from the records.
func (l *Log) writeEpochs() error {
	l.mu.Lock()
	data := l.epochs.Encode()
	l.epochsDirty = true
	l.epochsUnwritten = false
	// Epochs of local records can be rebuilt from them; epochs of remote records cannot.
	remote := l.logStart < l.segments[0].base
	l.mu.Unlock()
	if err := vfs.WriteFileAtomically(l.dir.fs, l.dir.file(epochCheckpointName), data, remote); err != nil || !remote {
		return err
	}
	return l.copyEpochs()
}

// active is the segment that is written to. Writer only.
func (l *Log) active() *segment { return l.segments[len(l.segments)-1] }
