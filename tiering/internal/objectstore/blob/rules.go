package blob

import "context"

// Ruled is a store whose buckets have settings that keep or remove objects. Each method needs a right of its own.
type Ruled interface {
	// Versioning returns Enabled or Suspended, and nothing for a bucket that has never had it.
	Versioning(ctx context.Context) (string, error)
	// ObjectLock returns the bucket's Object Lock. It may fail with objectstore.ErrNotFound if there is none, as may Lifecycle.
	ObjectLock(ctx context.Context) (Lock, error)
	// Lifecycle returns the enabled rules that can apply to objects without tags.
	Lifecycle(ctx context.Context) ([]Rule, error)
}

// Lock is a bucket's Object Lock.
type Lock struct {
	Enabled bool
	// Mode and Days are those of the default retention, if there is one.
	Mode string
	Days int
}

// Rule is a lifecycle rule.
type Rule struct {
	ID, Prefix string
	// Expires is set if it deletes current objects, and Classes has the storage classes to which it moves them.
	Expires bool
	Classes []string
	// ExpiresVersions is set if it deletes noncurrent versions.
	ExpiresVersions bool
}
