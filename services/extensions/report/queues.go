package report

// Queue lists the records that the one share group in Groups has in flight, with a row for each partition that it has fetched from
// lately. A client sees the group and the topics that it may describe.
const Queue Kind[GroupQuery, QueuePartition] = "queue"

// MaxQueueRanges limits QueuePartition.Ranges.
const MaxQueueRanges = 100

// QueuePartition is a share group's state in one partition.
type QueuePartition struct {
	TopicPartition
	// All records before StartOffset are finished, and none from EndOffset on has been delivered.
	StartOffset int64 `json:"start_offset"`
	EndOffset   int64 `json:"end_offset"`
	// Locked, Waiting and DeadLetters count the records in each QueueState.
	Locked      int64 `json:"locked"`
	Waiting     int64 `json:"waiting"`
	DeadLetters int64 `json:"dead_letters"`
	// Ranges has the oldest unfinished records; OmittedRanges counts the other ranges.
	Ranges        []QueueRange `json:"ranges,omitempty"`
	OmittedRanges int          `json:"omitted_ranges,omitempty"`
}

// QueueState is the state of a record that has been delivered and is not finished.
type QueueState string

// The states. A waiting record was released or its lock expired; a dead letter is yet to be written to its topic.
const (
	QueueLocked     QueueState = "locked"
	QueueWaiting    QueueState = "waiting"
	QueueDeadLetter QueueState = "dead-letter"
)

// QueueRange is a run of records in the same state.
type QueueRange struct {
	FirstOffset int64      `json:"first_offset"`
	LastOffset  int64      `json:"last_offset"`
	State       QueueState `json:"state"`
	Deliveries  int16      `json:"deliveries"`
	// Member holds the lock, for another LockSeconds unless it renews it.
	Member      string  `json:"member,omitempty"`
	LockSeconds float64 `json:"lock_seconds,omitempty"`
	// RetrySeconds is what remains of a waiting record's backoff.
	RetrySeconds float64 `json:"retry_seconds,omitempty"`
}
