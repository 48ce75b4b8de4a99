package objectstore

import (
	"context"
	"io"
	"time"

	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// RemoteStorageManager keeps closed segments, as Kafka's plug-in of that name does. All methods may be called from any
// goroutine.
type RemoteStorageManager interface {
	// CopyLogSegmentData copies a segment and returns what a later read needs to find it, at most
	// remote.log.metadata.custom.metadata.max.bytes (128) bytes. The caller records it as SegmentMetadata.Custom.
	CopyLogSegmentData(ctx context.Context, segment *SegmentMetadata, data *SegmentData) (custom []byte, err error)

	// FetchLogSegment reads the bytes [start, end) of the log of a segment; end is clamped to the log's size. Reads of the
	// stream fail with one of this package's errors; the stream ends with io.EOF only after the last requested byte.
	FetchLogSegment(ctx context.Context, segment *SegmentMetadata, start, end int64) (io.ReadCloser, error)

	// FetchIndexes reads all of a segment's indexes. They are stored together, so one request is enough, whereas Kafka's
	// fetchIndex reads each separately. The result has been verified.
	FetchIndexes(ctx context.Context, segment *SegmentMetadata) (*Indexes, error)

	// DeleteLogSegmentData deletes segments, including those whose copy was never finished. A missing segment counts as
	// deleted. errs is nil when all are deleted; otherwise it has an error, or nil, for each segment.
	DeleteLogSegmentData(ctx context.Context, segments []*SegmentMetadata) (errs []error)

	// Close stops what the manager runs; requests in flight fail.
	Close() error
}

// Inventory lets the sweeper and fsck compare the store with the metadata.
type Inventory interface {
	// ListObjects calls visit for the objects in a scope, in no particular order, until it returns an error.
	ListObjects(ctx context.Context, scope Scope, visit func(Object) error) error
	// DeleteObjects deletes objects by their keys; a missing object counts as deleted. errs is as with DeleteLogSegmentData.
	DeleteObjects(ctx context.Context, keys []string) (errs []error)
	// AbortStaleUploads aborts incomplete uploads under the current prefix that started before the given time; they cost money and
	// appear in no object listing. It returns how many there were; with dryRun it only counts.
	AbortStaleUploads(ctx context.Context, begunBefore time.Time, dryRun bool) (int, error)
	// Describe rebuilds the metadata of a segment from its listed object alone. A damaged object gives ErrCorrupt.
	Describe(ctx context.Context, o Object) (*SegmentMetadata, *Indexes, error)
	// CheckFooter reads the footer of a segment's object with one request. Another segment's id or length gives ErrCorrupt.
	CheckFooter(ctx context.Context, segment *SegmentMetadata) error
	// ObjectKey is the key of a segment's object.
	ObjectKey(segment *SegmentMetadata) (string, error)
}

// IndexStore keeps the index objects of __remote_log_metadata, each in the folder of its partition. DeleteObjects deletes them.
type IndexStore interface {
	// PlaceIndex gives a new index object the current layout and prefix.
	PlaceIndex(o *remotelog.IndexObject)
	// IndexKey is the key of an index object.
	IndexKey(o *remotelog.IndexObject) string
	// PutIndex stores an index object, which is never replaced.
	PutIndex(ctx context.Context, o *remotelog.IndexObject, data []byte) error
	// FetchIndex reads an index object with one request, and verifies it.
	FetchIndex(ctx context.Context, o *remotelog.IndexObject) (remotelog.Rows, error)
	// ListIndexed is ListObjects for the partition of an index object, under the prefix of its segments.
	ListIndexed(ctx context.Context, o *remotelog.IndexObject, visit func(Object) error) error
}

// Monitor tells an unusable store from single objects that fail.
type Monitor interface {
	// Watch checks the store now and after requests fail, and logs changes, until the context is done.
	Watch(ctx context.Context)
	// IsChecked reports whether the first check has ended. Until then, Unavailable knows nothing.
	IsChecked() bool
	// Unavailable returns why the store cannot be used, or nil.
	Unavailable() error
	// Full returns the error with which the store currently refuses uploads for lack of room, or nil.
	Full() error
	// Unencrypted returns an ErrUnencrypted while the store gets no records for that reason, or nil.
	Unencrypted() error
	// Traffic returns the counts since the store was opened.
	Traffic() Traffic
}

// Traffic counts the requests to a store, and their bytes. The answer that an object does not exist is no failure.
type Traffic struct{ UploadBytes, ReadBytes, Requests, Failures int64 }

// Manager is all that tiering asks of a store.
type Manager interface {
	RemoteStorageManager
	Inventory
	IndexStore
	Monitor
	// Objects returns the way to the objects that are not segments.
	Objects(use Use) Objects
	// KeepTopics drops the metrics of topics that are no longer wanted.
	KeepTopics(wanted func(topic string) bool)
}

// AllPartitions is the partition number of a Scope that covers a whole topic.
const AllPartitions int32 = -1

// Scope selects the objects to list: all of the cluster's (the zero topic id), a topic's, or a partition's.
type Scope struct {
	TopicID   uuid.UUID
	Partition int32
	// Former, if set, is a prefix of keys that was the store's once: the listing is of that one, not of the current one.
	Former *string
	// Folder, if set, is where an earlier listing has found objects of the scope, with a final slash. Only that is listed.
	Folder string
}

// Object is one object in the store.
type Object struct {
	Key string
	// Prefix is the value of rsm.config.prefix that the key begins with.
	Prefix       string
	SizeBytes    int64
	LastModified time.Time
	StorageClass string
	// Segment is parsed from the key: topic id, partition, base offset, the last leader epoch and the segment's id. It is nil
	// when the key is not a segment key.
	Segment *SegmentMetadata
	// Index is set instead if the key is that of an index object. It lacks the segments' prefix, and maybe the topic's name.
	Index *remotelog.IndexObject
}
