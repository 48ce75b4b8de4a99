package storage

import (
	"context"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
)

// Shares is the part of a node that holds the record locks of share groups. Records are acquired by a Fetch that has Share set.
type Shares interface {
	// ShareAcknowledge applies a member's acknowledgements and returns when they are durable.
	ShareAcknowledge(ctx context.Context, req *storagev1.ShareAcknowledgeRequest) (*storagev1.ShareAcknowledgeResponse, error)
	// ShareForget drops what the node holds of share-partitions whose durable state was reset or deleted.
	ShareForget(ctx context.Context, req *storagev1.ShareForgetRequest) (*storagev1.ShareForgetResponse, error)
}

// ShareFetchOffset is the FetchOffset of every partition of a share fetch. A node that predates share groups ignores Share, and
// answers this offset with OffsetOutOfRange instead of records that nobody has locked.
const ShareFetchOffset int64 = -1

// AcquiredRange is a range of offsets that a share fetch has locked. Both ends are inclusive.
type AcquiredRange struct {
	FirstOffset, LastOffset int64
	DeliveryCount           int16
}
