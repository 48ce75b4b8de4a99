package report

// Lag lists groups with their lag, the furthest behind in seconds first. It uses Groups, Topics and Partitions. With Topics it
// lists only the groups that have offsets for them. A client sees the groups and topics that it may describe.
const Lag Kind[LagQuery, GroupLag] = "lag"

// Backlog is what a group has yet to read of the partitions in which its position is known.
type Backlog struct {
	// Records counts what a read_committed consumer would receive: no markers, and no aborted, compacted or deleted records. For a
	// share group it follows share.isolation.level.
	Records int64 `json:"records"`
	// Seconds is the age of the first of them, by its timestamp.
	Seconds float64 `json:"seconds"`
	// StalledSeconds is how long a partition has had unread records without its committed offset changing.
	StalledSeconds float64 `json:"stalled_seconds,omitempty"`
	// Blocked counts the offsets that open transactions hold back.
	Blocked int64 `json:"blocked,omitempty"`
	// Expired counts the offsets that were deleted before the group read them.
	Expired int64 `json:"expired,omitempty"`
	// Estimated means that part of the log was not inspected: Records may be too high and Seconds too low.
	Estimated bool `json:"estimated,omitempty"`
	// Unknown counts the partitions whose leader did not answer. The other fields leave them out.
	Unknown int `json:"unknown,omitempty"`
	// NotBegun counts the partitions in which the group has no offset, and NotBegunRecords is what they hold. The other fields leave
	// those records out, because only a consumer knows where it would start. Both need LagQuery.NotBegun.
	NotBegun        int   `json:"not_begun,omitempty"`
	NotBegunRecords int64 `json:"not_begun_records,omitempty"`
}

// Add sums the counts and keeps the longer times.
func (b *Backlog) Add(o Backlog) {
	b.Records += o.Records
	b.Seconds = max(b.Seconds, o.Seconds)
	b.StalledSeconds = max(b.StalledSeconds, o.StalledSeconds)
	b.Blocked += o.Blocked
	b.Expired += o.Expired
	b.Estimated = b.Estimated || o.Estimated
	b.Unknown += o.Unknown
	b.NotBegun += o.NotBegun
	b.NotBegunRecords += o.NotBegunRecords
}

// GroupLag is a group's backlog over its topics.
type GroupLag struct {
	Group string `json:"group"`
	// Type and State are as in ListGroups.
	Type    string `json:"type"`
	State   string `json:"state"`
	Members int    `json:"members"`
	// WaitingFor lists a few of the members that a rebalance waits for, as "client id at host".
	WaitingFor []string `json:"waiting_for,omitempty"`
	// RefusedAssignmentBytes is the size of a classic group's last assignment, if that was too large for __consumer_offsets.
	RefusedAssignmentBytes int `json:"refused_assignment_bytes,omitempty"`
	Backlog
	// Topics are sorted by name.
	Topics []TopicLag `json:"topics,omitempty"`
}

// TopicLag is a group's backlog in one topic.
type TopicLag struct {
	Topic string `json:"topic"`
	// Unsubscribed means that the group has members, but none of them reads the topic any more.
	Unsubscribed bool `json:"unsubscribed,omitempty"`
	Backlog
	Partitions []PartitionLag `json:"partitions,omitempty"`
}

// PartitionLag is a group's backlog in one partition.
type PartitionLag struct {
	Partition int32 `json:"partition"`
	// Committed is -1 if the group has no position in the partition.
	Committed int64 `json:"committed"`
	// LogStart and End, the last stable offset, are -1 if unknown.
	LogStart int64 `json:"log_start"`
	End      int64 `json:"end"`
	// Finished counts the offsets after Committed that a share group is done with.
	Finished int64 `json:"finished,omitempty"`
	Backlog
}

// LagHistory lists the recent lag of the one group in Groups, with a row for each topic. A client sees the group and the topics
// that it may describe.
const LagHistory Kind[GroupQuery, LagSeries] = "lag-history"

// LagSeries is a group's past lag in one topic.
type LagSeries struct {
	Group      string `json:"group"`
	Topic      string `json:"topic"`
	IntervalMs int64  `json:"interval_ms"`
	// Samples are sorted by time. There is none for a time at which the lag in any of the group's topics was unknown.
	Samples []LagSample `json:"samples"`
}

// LagSample is a Backlog at one time, in Unix milliseconds.
type LagSample struct {
	TimeMs  int64   `json:"time_ms"`
	Records int64   `json:"records"`
	Seconds float64 `json:"seconds"`
}
