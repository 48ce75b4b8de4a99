// Package clients drives four client libraries through one interface, and checks the history of what they have written and read:
// an acknowledged record is there once, and in order.
package clients

import (
	"context"
	"time"
)

// Client is one Kafka client library.
type Client interface {
	Name() string
	// Produce writes the records of a source from sequence number 0 to n-1, in order, and reports each acknowledgement. It
	// returns when every record has been acknowledged or has failed.
	Produce(ctx context.Context, j ProduceJob) error
	// ReadAll reads topics from their start with read_committed, each partition by assignment, until each returns false or ctx ends.
	ReadAll(ctx context.Context, bootstrap []string, topics []string, partitions int32, each func(Consumed) bool) error
	// Join is one member of a consumer group from its start to its end: until ctx ends, when it commits what it has read and
	// leaves.
	Join(ctx context.Context, bootstrap []string, group string, topics []string, each func(Consumed)) error
}

// ProduceJob is what is written, and how.
type ProduceJob struct {
	Bootstrap []string
	Source    Source
	N         int
	// Codec is none, gzip, snappy, lz4 or zstd.
	Codec string
	// Acks is 0, 1 or -1.
	Acks  int
	Acked func(seq int, at Position)
}

// Codecs are the compressions of the protocol.
var Codecs = []string{"none", "gzip", "snappy", "lz4", "zstd"}

// memberTime is how long a member of a group may be silent. A busy machine must not cost one its partitions, which another would
// then read again.
const memberTime = 45 * time.Second
