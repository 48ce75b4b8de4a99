// Package blob defines what segmentstore needs from an object store: named objects that are put whole and read by ranges.
//
// It owns the interface and its rules; it must never know what is in an object. An implementation makes each request once:
// attempts, deadlines, backoff and concurrency belong to segmentstore, which is why every error must be one of the kinds of
// objectstore.
package blob

import (
	"context"
	"io"
	"slices"
	"time"
)

// Store is an object store. All methods may be called from any goroutine, return errors of objectstore's kinds, and return
// when the context is done.
type Store interface {
	// Put creates an object durable. When it was to be made only if absent and there is one, the error is ErrExists.
	Put(ctx context.Context, object PutObject) error
	// Get reads the bytes [start, end) of an object. objectBytes is the size of the whole object, or -1 when the store does
	// not say. A start beyond the object's end is objectstore.ErrCorrupt: the caller knew the size. Stream errors are of
	// objectstore's kinds; it may end early without one, which the caller must detect.
	Get(ctx context.Context, key string, start, end int64) (body io.ReadCloser, objectBytes int64, err error)
	// Head describes an object. For a missing one it may return ErrNoReason in place of objectstore.ErrNotFound.
	Head(ctx context.Context, key string) (Info, error)
	// Delete deletes up to MaxDelete objects; errs is nil or has an error for each that could not be deleted. A missing object
	// counts as deleted.
	Delete(ctx context.Context, keys []string) (errs []error)
	// List returns a page of the objects whose keys begin with a prefix: the first one for an empty token, the next one for
	// the previous page's Next. The order depends on the store.
	List(ctx context.Context, prefix, token string) (Page, error)
	// Close releases connections.
	Close() error
}

// MaxDelete is how many objects one Delete accepts.
const MaxDelete = 1000

// PutObject is an object to create.
type PutObject struct {
	Key   string
	Body  io.ReaderAt
	Bytes int64
	// LogBytes is the number of leading bytes that form the log; a store meant for browsing may keep them separately.
	LogBytes int64
	// CRC32C is the checksum of the body; the store refuses a body that differs.
	CRC32C uint32
	// Metadata is kept with the object, for people and for Head.
	Metadata map[string]string
	// IfAbsent makes the store refuse to replace an object. A store that cannot do so ignores it.
	IfAbsent bool
	// DefaultClass chooses the bucket's storage class instead of the configured one.
	DefaultClass bool
	// Checksums are those to send to the store.
	Checksums Checksums
}

// Checksums says how much of an upload the store is asked to verify.
type Checksums int

// The levels, from most to least.
const (
	// ObjectChecksums cover each request's body, and the whole object of a multipart upload.
	ObjectChecksums Checksums = iota
	// RequestChecksums cover each request's body.
	RequestChecksums
	NoChecksums
)

func (c Checksums) String() string { return [...]string{"full object", "per request", "none"}[c] }

// SingleDeleter is a store with a separate request to delete one object.
type SingleDeleter interface {
	// DeleteOne deletes an object, or one version of it if versionID is not empty.
	DeleteOne(ctx context.Context, key, versionID string) error
}

// Info describes an object.
type Info struct {
	Key          string
	Bytes        int64
	LastModified time.Time
	// StorageClass is empty if the store has no classes, and may be for its default one.
	StorageClass string
	// InArchiveTier is set by Head if Intelligent-Tiering has archived the object, which no listing shows.
	InArchiveTier bool
	// Encryption is set by Head if the store says that it has encrypted the object, such as with AES256.
	Encryption string
	// VersionID is set by Head in a versioned bucket.
	VersionID string
	// Metadata is set only by Head, with lowercase names.
	Metadata map[string]string
}

// IntelligentTiering is Amazon's storage class that bills an object by how long ago it was read.
const IntelligentTiering = "INTELLIGENT_TIERING"

// IsArchiveClass reports whether Amazon S3 serves the objects of a storage class only after a restore. An object keeps that class
// while it is restored, so only a read tells.
func IsArchiveClass(class string) bool { return class == "GLACIER" || class == "DEEP_ARCHIVE" }

// IsReadableClass reports whether a storage class of Amazon or Google is known to serve its objects at once. Elsewhere an administrator
// names the classes, and one may stand for an archive or for another store.
func IsReadableClass(class string) bool {
	return slices.Contains([]string{"STANDARD", "STANDARD_IA", "ONEZONE_IA", "GLACIER_IR", IntelligentTiering, "NEARLINE", "COLDLINE"}, class)
}

// IsColdClass reports whether a storage class of Amazon or Google bills reads, and each object for a month or more.
func IsColdClass(class string) bool {
	return slices.Contains([]string{"STANDARD_IA", "ONEZONE_IA", "GLACIER_IR", "NEARLINE", "COLDLINE", "ARCHIVE"}, class)
}

// Page is a part of a listing; Next is empty at the end.
type Page struct {
	Objects []Info
	Next    string
}

// Multipart is a store that accepts large objects in parts.
type Multipart interface {
	// CreateUpload begins an upload.
	CreateUpload(ctx context.Context, object PutObject) (uploadID string, err error)
	// UploadPart uploads a part; parts are numbered from 1. Body, Bytes and CRC32C are those of the part.
	UploadPart(ctx context.Context, uploadID string, number int32, part PutObject) (Part, error)
	// CompleteUpload assembles the object from its parts. objectstore.ErrNotFound means that the upload does not exist or no
	// longer exists; ErrExists as with Put; ErrConflict that the upload must be restarted.
	CompleteUpload(ctx context.Context, uploadID string, parts []Part, object PutObject) error
}

// Part is an uploaded part.
type Part struct {
	Number int32
	ETag   string
	CRC32C uint32
}

// Unfinished is a store that can list incomplete uploads.
type Unfinished interface {
	// ListUploads calls visit for each unfinished upload whose key has the prefix.
	ListUploads(ctx context.Context, prefix string, visit func(Upload) error) error
	// AbortUpload aborts an upload; not being there counts as ended.
	AbortUpload(ctx context.Context, key, uploadID string) error
}

// Upload is an unfinished upload.
type Upload struct {
	Key      string
	UploadID string
	Begun    time.Time
}

// Version is one version of an object.
type Version struct {
	// Without an ID, a deletion means the object as such, and leaves a delete marker in a versioned bucket.
	Key, ID string
	// Listings set these.
	IsLatest, IsDeleteMarker bool
}

// Unversioned names objects by their keys alone.
func Unversioned(keys []string) []Version {
	objects := make([]Version, len(keys))
	for i, key := range keys {
		objects[i].Key = key
	}
	return objects
}

// Versioned is a store whose buckets may keep versions.
type Versioned interface {
	// ListVersions calls visit for each version and delete marker whose key has the prefix.
	ListVersions(ctx context.Context, prefix string, visit func(Version)) error
	// DeleteVersions is as Store.Delete.
	DeleteVersions(ctx context.Context, versions []Version) (errs []error)
}
