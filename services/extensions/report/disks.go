package report

const (
	// HungDisks lists the log directories that do not answer, or are not trusted again yet. It needs Describe on the cluster, and is
	// refused to tenants.
	HungDisks Kind[Query, HungDisk] = "hung-disks"
	// Damages lists the offsets that replicas cannot read. It uses Topics. A client sees the topics that it may describe.
	Damages Kind[TopicsQuery, Damage] = "damages"
	// Strays lists the replicas on disk that are not assigned to their nodes. It needs Describe on the cluster, and is refused to tenants.
	Strays Kind[Query, Stray] = "strays"
)

// Stray is the directory of a replica that its node keeps, because it has no proof that the records may go.
type Stray struct {
	Node  int32  `json:"node"`
	Path  string `json:"path"`
	Bytes int64  `json:"bytes"`
	// Reason says why it is kept.
	Reason string `json:"reason"`
}

// HungDisk is a log directory on which an operation has not returned within log.dir.io.timeout.ms.
type HungDisk struct {
	Node int32  `json:"node"`
	Path string `json:"path"`
	// Operation, such as "write", has been waiting for Seconds. It is empty once the directory answers again.
	Operation string  `json:"operation,omitempty"`
	Seconds   float64 `json:"seconds,omitempty"`
	// TrustedInSeconds is how long a directory that answers again must go on doing so before its replicas return.
	TrustedInSeconds float64 `json:"trusted_in_seconds,omitempty"`
}

// Damage is a range of offsets that one replica cannot read.
type Damage struct {
	TopicPartition
	Node int32 `json:"node"`
	// The offsets from StartOffset up to but excluding EndOffset are affected.
	StartOffset int64 `json:"start_offset"`
	EndOffset   int64 `json:"end_offset"`
	// NoCopy means that no replica or remote tier that answers has them either.
	NoCopy bool `json:"no_copy,omitempty"`
	// Reason names the file and what is wrong with it. Failure is why the last repair failed, or who did not answer it. Only the
	// cluster's operators see them.
	Reason  string `json:"reason,omitempty"`
	Failure string `json:"failure,omitempty"`
}
