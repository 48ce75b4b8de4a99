package logdir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/base/workers"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/storaged/internal/log"
	"chancery.example/chancery.git/storaged/internal/space"
	"chancery.example/chancery.git/storaged/internal/stall"
)

// minStartBytes is the free space that a new directory needs. One that is in use starts without any, so that it can delete.
const minStartBytes = 64 << 10

// Dir is one log directory. It is safe for concurrent use.
type Dir struct {
	path   string
	id     uuid.UUID
	known  bool // whether it has a meta.properties
	blank  bool // whether it had none when it was opened
	lock   *os.File
	clean  bool
	epoch  int64
	volume *space.Volume
	watch  *stall.Watch

	// failure is the first error that made the directory unusable; nil while it is healthy.
	failure atomic.Pointer[error]
	// replicas is how many replicas live here, for placement.
	replicas atomic.Int64
	// wroteFirstSegments is set once this run has written FirstSegmentFile, which it does only when its logs are closed.
	wroteFirstSegments atomic.Bool

	// checkpoints are those from when the directory was opened, by the names of their files.
	checkpoints map[string]Offsets
	// ignored are the files that were damaged when the directory was opened.
	ignored []error
	// clusterID and nodeID are set by Stamp.
	clusterID string
	nodeID    int32
}

func newDir(path string) *Dir {
	return &Dir{path: path, epoch: noEpoch, volume: space.New(path), watch: stall.New(), checkpoints: map[string]Offsets{}}
}

// openDir locks a directory and reads the files at its root.
func openDir(path string, nodeID int32) (*Dir, meta, error) {
	d := newDir(path)
	m, err := d.open(nodeID)
	if err != nil {
		d.unlock()
		return d, m, fmt.Errorf("log directory %s: %w", path, err)
	}
	return d, m, nil
}

func (d *Dir) open(nodeID int32) (meta, error) {
	if err := os.MkdirAll(d.path, 0o755); err != nil {
		return meta{}, err
	}
	if err := d.takeLock(); err != nil {
		return meta{}, err
	}
	m, known, err := readMeta(d.path)
	err = d.ignoreDamage(err)
	if err != nil {
		return m, err
	}
	if known && m.nodeID != nodeID {
		return m, &identityError{fmt.Errorf("log directory %s belongs to node %d, not to node %d", d.path, m.nodeID, nodeID)}
	}
	d.known = known && !m.directory.IsZero()
	d.id = m.directory
	d.blank = !known
	if d.id.IsZero() {
		d.id = uuid.Random()
	}
	if total, free, _ := vfs.Space(d.path); !d.known && total > 0 && free < minStartBytes {
		return m, fmt.Errorf("the disk is full: %d bytes are free, and a new log directory takes at least %d; grow the volume or delete other files "+
			"(docs/runbooks/disk-full.md)", free, minStartBytes)
	}
	var marker cleanShutdown
	marker, d.clean, err = takeCleanShutdown(d.path)
	d.epoch = marker.BrokerEpoch
	if err != nil {
		return m, err
	}
	names := []string{HighWatermarkFile, RecoveryPointFile, LogStartFile, CleanerFile}
	if marker.HasFirstSegments {
		names = append(names, FirstSegmentFile)
	}
	for _, name := range names {
		d.checkpoints[name], err = ReadOffsets(d.file(name))
		if d.ignoreDamage(err) != nil {
			return m, err
		}
	}
	return m, nil
}

// ignoreDamage makes a damaged file count as missing. That costs time, but no records: a wrong offset could delete or hide some.
func (d *Dir) ignoreDamage(err error) error {
	if !errors.Is(err, errDamaged) {
		return err
	}
	d.ignored = append(d.ignored, err)
	return nil
}

// identityError means that a directory belongs to someone else. This is fatal even if other directories are healthy.
type identityError struct{ error }

func (e *identityError) Unwrap() error { return e.error }

// takeLock keeps other processes out, including Apache Kafka.
func (d *Dir) takeLock() error {
	f, err := vfs.Lock(d.file(lockFile))
	if locked, ok := errors.AsType[*vfs.LockedError](err); ok {
		return &identityError{locked}
	}
	d.lock = f
	return err
}

func (d *Dir) unlock() {
	if d.lock != nil {
		_ = d.lock.Close() // closing releases the lock; there is nothing to lose
		d.lock = nil
	}
}

func (d *Dir) file(name string) string { return filepath.Join(d.path, name) }

// Path is where the directory is.
func (d *Dir) Path() string { return d.path }

// ID is the directory's id (KIP-858).
func (d *Dir) ID() uuid.UUID { return d.id }

// Clean reports whether the last shutdown was clean, so that logs need no recovery.
func (d *Dir) Clean() bool { return d.clean }

// Err is nil while the directory is healthy.
func (d *Dir) Err() error {
	if err := d.failure.Load(); err != nil {
		return *err
	}
	return nil
}

func (d *Dir) works() bool { return d.failure.Load() == nil }

// Fail takes the directory offline and reports whether this was the first failure.
func (d *Dir) Fail(err error) bool { return d.failure.CompareAndSwap(nil, &err) }

// Checkpointed returns what was checkpointed for a replica when the directory was opened; 0 where nothing was.
func (d *Dir) Checkpointed(r kafka.TopicPartition) (highWatermark, recoveryPoint, logStart int64) {
	return d.checkpoints[HighWatermarkFile][r], d.checkpoints[RecoveryPointFile][r], d.checkpoints[LogStartFile][r]
}

// FirstSegment returns the base offset of a replica's first segment at the last shutdown; nil unless that was clean, and has stored it.
func (d *Dir) FirstSegment(r kafka.TopicPartition) *int64 {
	if base, ok := d.checkpoints[FirstSegmentFile][r]; ok {
		return &base
	}
	return nil
}

// CleanedTo is the offset up to which a replica's log was clean when the directory was opened; 0 when it never was.
func (d *Dir) CleanedTo(r kafka.TopicPartition) int64 { return d.checkpoints[CleanerFile][r] }

// KeepCheckpointed copies a replica's entry of a checkpoint, as it was when the directory was opened, for a log that is not open.
func (d *Dir) KeepCheckpointed(name string, r kafka.TopicPartition, into Offsets) {
	if offset, ok := d.checkpoints[name][r]; ok {
		into[r] = offset
	}
}

// Write replaces a checkpoint. The caller takes the directory offline when that fails.
func (d *Dir) Write(fsys vfs.FS, name string, offsets Offsets) error {
	if err := d.Err(); err != nil {
		return err
	}
	err := WriteOffsets(fsys, d.file(name), offsets)
	if name == FirstSegmentFile {
		d.wroteFirstSegments.Store(err == nil)
	}
	return err
}

// Check returns an error if the directory has disappeared.
func (d *Dir) Check() error {
	defer d.watch.Begin(stall.Read).End()
	_, err := os.Stat(d.file(metaFile))
	return err
}

// Volume tracks the directory's free space.
func (d *Dir) Volume() *space.Volume { return d.volume }

// Watch tracks whether the directory answers.
func (d *Dir) Watch() *stall.Watch { return d.watch }

// foundIn is a replica's directory on disk.
type foundIn struct {
	Replica kafka.TopicPartition
	// TopicID is zero when the directory does not record one.
	TopicID uuid.UUID
	Path    string
	dir     *Dir
	// isCopy is set for a future replica whose original is on disk too.
	isCopy bool
}

// metadataDir is the metadata log's directory, which a controller may keep beside the partitions.
const metadataDir = "__cluster_metadata-0"

// listing is the contents of a log directory: replicas, future replicas, strays, and directories awaiting deletion.
type listing struct {
	replicas, futures []foundIn
	strays, deleted   []string
}

// list finds what is on disk.
func (d *Dir) list() (out listing, err error) {
	entries, err := os.ReadDir(d.path)
	if err != nil {
		return out, err
	}
	for _, e := range entries {
		name := e.Name()
		found := func(topic string, partition int32) foundIn {
			return foundIn{Replica: kafka.TopicPartition{Topic: topic, Partition: partition}, Path: d.file(name), dir: d}
		}
		switch {
		case !e.IsDir() || name == metadataDir:
		case strings.HasSuffix(name, straySuffix):
			out.strays = append(out.strays, d.file(name))
		case log.IsDeletedDir(name):
			out.deleted = append(out.deleted, d.file(name))
		default:
			if topic, partition, ok := log.ParseFutureDirName(name); ok {
				out.futures = append(out.futures, found(topic, partition))
			} else if topic, partition, ok := log.ParseDirName(name); ok { // Others are not ours, such as lost+found.
				out.replicas = append(out.replicas, found(topic, partition))
			}
		}
	}
	return out, errors.Join(readTopicIDs(out.replicas), readTopicIDs(out.futures))
}

// readTopicIDs fills in the ids, reading several files at a time.
func readTopicIDs(found []foundIn) error {
	errs := make([]error, len(found))
	workers.Each(len(found), 8, func(i int) {
		var err error
		found[i].TopicID, err = log.ReadTopicID(vfs.OS{}, found[i].Path)
		if !errors.Is(err, fs.ErrNotExist) {
			errs[i] = err
		}
	})
	return cmp.Or(errs...)
}
