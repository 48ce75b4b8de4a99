package report

import (
	"fmt"
	"strings"

	"chancery.example/chancery.git/services/extensions/mirror"
)

// Links has a row for each link to another cluster, or for the one named by Query.Link. It needs Describe on the cluster, and is
// refused to tenants.
const Links Kind[LinkQuery, MirrorLink] = "links"

// NoMirroringInstance is in Result.Missing of Links and Mirrors while nothing can be copied.
const NoMirroringInstance = "no mirroring instance is running"

// MirrorLink is a link, and what its mirroring instance last saw.
type MirrorLink struct {
	mirror.Link
	// Instance follows the link's topics, configs and groups; -1 if none has answered.
	Instance int32 `json:"instance"`
	// ContactMs is when the source last answered; 0 for never. Error says why it does not.
	ContactMs int64  `json:"contact_ms"`
	Error     string `json:"error,omitempty"`
	// OtherClusterID is set while another cluster than the link's source answers at its address.
	OtherClusterID string `json:"other_cluster_id,omitempty"`
	// SourceIsChancery says whether a promotion can fence the source without an ACL.
	SourceIsChancery bool `json:"source_is_chancery"`
	// OffsetsMs is when the source had the oldest group offsets that are here; 0 if none is known.
	OffsetsMs      int64 `json:"offsets_ms"`
	GroupsFollowed int   `json:"groups_followed"`
	// StaleGroups has the groups whose offsets have not followed yet, or are late. The oldest come first.
	StaleGroups []StaleGroup `json:"stale_groups,omitempty"`
	// Skipped has what is selected but does not follow.
	Skipped []Skipped `json:"skipped,omitempty"`
	// UsersWithoutLogin have ACLs or quotas that follow, or a password at the source, and no password here.
	UsersWithoutLogin []string `json:"users_without_login,omitempty"`
	// UsersOnlyHere have a password here and none at the source. Both lists have only users of the link's tenant, or whose ACLs it selects.
	UsersOnlyHere []string `json:"users_only_here,omitempty"`
	// SourceUsers is how an instance tells a gateway who has a password at the source; nil if that is not known.
	SourceUsers *[]string `json:"source_users,omitempty"`
	// Endings has the topics whose promotion or failover waits for something, or whose source has grown since.
	Endings []Ending `json:"endings,omitempty"`
	// FailsInPart means that the source answers, so that Error is about something else, such as one of its partitions.
	FailsInPart bool `json:"fails_in_part,omitempty"`
}

// IsConnected reports whether an instance serves the link, and its source has answered the last request.
func (l MirrorLink) IsConnected() bool { return l.Instance >= 0 && l.Error == "" && l.ContactMs > 0 }

// Status is one word for the link's contact with its source.
func (l MirrorLink) Status() string {
	switch {
	case l.Instance < 0:
		return "no-instance"
	case l.Error != "":
		return "failing"
	case l.ContactMs == 0:
		return "connecting"
	}
	return "connected"
}

// StaleGroup is a group whose offsets here are older than the source's.
type StaleGroup struct {
	Group string `json:"group"`
	// BehindMs counts back from the last reading of the source's groups. With Never it is only a lower bound.
	BehindMs int64 `json:"behind_ms"`
	// Never says that the link's instance has not yet committed all of the group's offsets.
	Never bool `json:"never,omitempty"`
}

// Skipped is something that a link leaves out.
type Skipped struct {
	// Kind is one of the constants below.
	Kind   string `json:"kind"`
	Name   string `json:"name"`
	Reason string `json:"reason"`
}

// PromotionOf is the Name under which a link's check reports that a topic of the source could not be promoted.
func PromotionOf(topic string) string { return "promoting " + topic }

// SourceIsMirror is why the end of a chain of mirrors cannot be promoted.
const SourceIsMirror = "the source is itself a mirror, whose primary would go on taking writes: promote the source first"

// Fencing is the Name under which a link's check reports that no ACL could fence the source.
const Fencing = "promote --fence"

// CheckingAPIs is the Name under which a link's check reports that it could not find out what the source can do.
const CheckingAPIs = "checking the source's APIs"

// FencingOf is Fencing for one topic of the source.
func FencingOf(topic string) string { return Fencing + " of " + topic }

// FenceOfTenant is the Name under which a link reports that a tenant's source is a standby, and so cannot be fenced.
func FenceOfTenant(name string) string { return PartOfTenant(name, "fence") }

// PartOfTenant returns the Name of a SkippedOfTenant, such as "@acme user alice".
func PartOfTenant(tenantName, part string) string { return "@" + tenantName + " " + part }

// Tenant returns the tenant in the Name of a SkippedOfTenant, with its "@".
func (s Skipped) Tenant() string {
	name, _, _ := strings.Cut(s.Name, " ")
	return name
}

// The kinds of what is skipped. SkippedOffsets names a partition whose group offsets do not follow, or hold up those of others.
const (
	SkippedTopic   = "topic"
	SkippedConfig  = "config"
	SkippedGroup   = "group"
	SkippedOffsets = "offsets"
	SkippedACL     = "acl"
	SkippedQuota   = "quota"
	// SkippedTenant names a tenant that is not copied, or no longer follows. SkippedOfTenant names one and a part of it.
	SkippedTenant   = "tenant"
	SkippedOfTenant = "of-tenant"
	// SkippedGroupConfig names a group and a config.
	SkippedGroupConfig = "group-config"
	// SkippedLoop names a topic that the source mirrors from this cluster. It does not count as selected.
	SkippedLoop = "loop"
	// SkippedShared names a topic that is only shared with the link's tenant at the source. It does not count as selected.
	SkippedShared = "shared-topic"
	// SkippedDeleted names a topic that its tenant has deleted at the source, and whose copy is still here. It does not count as selected.
	SkippedDeleted = "deleted-topic"
	// SkippedFeature names what cannot be done for lack of a right or an API. Only LinkCheck has it.
	SkippedFeature = "feature"
)

// Ending is the progress of a topic whose mirror ends.
type Ending struct {
	Topic string `json:"topic"`
	// WaitsFor completes the sentence "It waits for ...". What follows a colon is shown only to the operator.
	WaitsFor string `json:"waits_for,omitempty"`
	// LeftBehind counts the offsets that the source has written after the promotion. SourceGrewBy is the same during
	// mirroring.promotion.watch.ms, and 0 later. Release 1.1 reports only SourceGrewBy.
	LeftBehind   int64 `json:"left_behind,omitempty"`
	SourceGrewBy int64 `json:"source_grew_by,omitempty"`
}

// SourceTopic is a topic at a link's source.
type SourceTopic struct {
	Topic      string `json:"topic"`
	Partitions int32  `json:"partitions"`
	Replicas   int    `json:"replicas,omitempty"`
	// Records is the sum of the differences between end and start offsets.
	Records int64 `json:"records"`
	// Skipped says why it would not be mirrored.
	Skipped string `json:"skipped,omitempty"`
	// MayPass says that it has been skipped only for a moment. A topic that was just created has no leaders or configs at first.
	MayPass bool `json:"may_pass,omitempty"`
}

// Mirrors has a row for each topic with a mirror.State that the client may describe, except deleted copies. It uses Query.Topics,
// Query.Link and Query.TenantName.
const Mirrors Kind[MirrorsQuery, Mirror] = "mirrors"

// Mirror is a topic that is or was a mirror, or is fenced.
type Mirror struct {
	Name    string `json:"topic"`
	TopicID string `json:"topic_id"`
	mirror.Topic
	// SourceClusterID is that of its link.
	SourceClusterID string `json:"source_cluster_id,omitempty"`
	// NeedsACL says that only an ACL can fence the source, which is no Chancery. A tenant has no other way to know.
	NeedsACL bool `json:"fence_needs_acl,omitempty"`
	// WaitsFor and SourceGrewBy are those of the link's Ending.
	WaitsFor     string `json:"waits_for,omitempty"`
	SourceGrewBy int64  `json:"source_grew_by,omitempty"`
	// Copies has every partition, in order.
	Copies []Copy `json:"partitions"`
}

// Copy is the progress of one partition of a mirror. Figures that no instance knows are -1.
type Copy struct {
	Number int32 `json:"partition"`
	mirror.Partition
	Instance int32 `json:"instance"`
	// EndOffset is the end of what is copied and replicated. SourceEnd is the source's high watermark at ContactMs.
	EndOffset int64 `json:"end_offset"`
	SourceEnd int64 `json:"source_end"`
	ContactMs int64 `json:"contact_ms"`
	// Outdated means that the source should have answered since, and has not. It may have taken any number of records.
	Outdated bool `json:"outdated,omitempty"`
	// SourceStart is the source's first offset; nil if unknown.
	SourceStart *int64 `json:"source_start,omitempty"`
	// LagMs is how old the newest moment is up to which everything at the source is known to be copied.
	LagMs int64 `json:"lag_ms"`
	// CatchUpMs estimates when the lag is gone; -1 while it does not shrink.
	CatchUpMs   int64   `json:"catch_up_ms"`
	BytesPerSec float64 `json:"bytes_per_sec"`
	// Restamped and Converted count the batches that got a leader epoch, and those that came in message format 0 or 1.
	Restamped int64 `json:"restamped,omitempty"`
	Converted int64 `json:"converted,omitempty"`
	// Missing counts the source's oldest offsets that are not here, although no start or retention here has asked for that.
	Missing int64 `json:"missing,omitempty"`
	// Skipped counts the offsets that the source has deleted before this instance could copy them, the last of them at SkippedMs.
	Skipped   int64 `json:"skipped,omitempty"`
	SkippedMs int64 `json:"skipped_ms,omitempty"`
	// Error is a failure that is being retried.
	Error string `json:"error,omitempty"`
}

// CurrentLag is LagRecords, unless that is outdated.
func (c *Copy) CurrentLag() int64 {
	if c.Outdated {
		return -1
	}
	return c.LagRecords()
}

// LagRecords returns the offsets up to the source's last known end that are not copied yet; -1 if unknown.
func (c *Copy) LagRecords() int64 {
	if c.EndOffset < 0 || c.SourceEnd < 0 {
		return -1
	}
	return max(c.SourceEnd-c.EndOffset, 0) + c.Missing
}

// Problem says why the partition does not advance or is not complete; empty if neither is so.
func (c *Copy) Problem() string {
	switch {
	case c.Differs && c.Stop == nil:
		return "its keys differ from those that the source had, so consumers get an error; 'chancery mirrors accept' serves it as it is"
	case c.Stop != nil:
		return string(c.Stop.Reason) + ": " + c.Stop.Detail
	case c.Error != "":
		return c.Error
	case c.Missing > 0:
		return fmt.Sprintf("the source has %d older offsets that are not here; 'chancery mirrors resync --recreate' copies them", c.Missing)
	case c.Unproven && c.End != nil:
		return "it failed over before its keys were compared with the source's, and may have some that the source had deleted"
	case c.Unproven:
		return "its keys must be compared with the source's, which may have compacted records that were not copied"
	}
	return ""
}

// MirrorComparisons has a row for each partition of the one topic in Query.Topics. It compares the local log with the source of
// the topic's link, and needs Describe on the topic. With Query.Link it compares any topic with that link's source, and needs the
// rights of Links too. With Query.Positions it compares only those partitions. A query with a link and
// without positions may have up to MaxComparedTopics topics.
const MirrorComparisons Kind[ComparisonQuery, Comparison] = "mirror-comparisons"

// MaxComparedTopics is more than one report compares with a distant source.
const MaxComparedTopics = 128

// Comparison says what a partition and its source have in common.
type Comparison struct {
	// Topic is set if the query has several.
	Topic       string `json:"topic,omitempty"`
	Partition   int32  `json:"partition"`
	SourceID    string `json:"source_id,omitempty"`
	StartOffset int64  `json:"start_offset"`
	EndOffset   int64  `json:"end_offset"`
	SourceStart int64  `json:"source_start"`
	SourceEnd   int64  `json:"source_end"`
	// CommonOffset is where the logs part; EndOffset if the source has everything that is here.
	CommonOffset int64 `json:"common_offset"`
	// KeepsOlder says that the records below SourceStart stay when copying goes on, because the topic has its own retention.
	KeepsOlder bool `json:"keeps_older,omitempty"`
	// SourceEnded is how the source's topic ended, if it was a mirror. It names the transactions that a failover has aborted there.
	SourceEnded *mirror.End `json:"source_ended,omitempty"`
	// OnlyHere says that this log begins before the source's, and that those records must stay: the topic is protected, or the
	// source is not known to have had them to delete.
	OnlyHere bool `json:"only_here,omitempty"`
	// SourceRetention has the mirror.RetentionKeys that the source's topic had overridden as a mirror, and that differ here.
	SourceRetention []string `json:"source_retention,omitempty"`
	// CopyFrom is set if a reversal or a resync must cut below CommonOffset, and copy those records again.
	CopyFrom *int64 `json:"copy_from,omitempty"`
	// SkippedBelow is the start that this link was asked for when it last mirrored the topic.
	SkippedBelow int64 `json:"skipped_below,omitempty"`
	// Unrelated says why the source's topic is not a continuation of this one.
	Unrelated string `json:"unrelated,omitempty"`
	// Error says why the logs could not be compared. Absent means that the source has no such topic.
	Error  string `json:"error,omitempty"`
	Absent bool   `json:"absent,omitempty"`
	// Replaced means that the source has another topic of the name, which is why the two are Unrelated. DeletedAtSource is for a tenant's
	// topic that is Absent or Replaced, and says that the source has its deletion on record.
	Replaced        bool `json:"replaced,omitempty"`
	DeletedAtSource bool `json:"deleted_at_source,omitempty"`
	// TimedOut means that the Error came from the end of the report's time.
	TimedOut bool `json:"timed_out,omitempty"`
}

// IsLeft reports whether another report may compare what this one had no time for.
func (c *Comparison) IsLeft() bool { return c.TimedOut || c.Error == NotCompared }

// NotCompared is the Error of a partition for which the report had no time left.
const NotCompared = "there was no time left to compare it"

// MirrorChecks compares the batches of the one topic in Query.Topics with its source, for as long as a report may take. It has a
// row for each of Query.Positions, and needs Read on the topic.
const MirrorChecks Kind[ComparisonQuery, Check] = "mirror-checks"

// Position is a range of offsets in a partition.
type Position struct {
	Partition int32 `json:"partition"`
	Offset    int64 `json:"offset"`
	// EndOffset is -1 for the source's end, or for where the mirror has ended.
	EndOffset int64 `json:"end_offset"`
	// KeysLeft says that compaction has left other records in the two logs, and that their keys have not been compared.
	KeysLeft bool `json:"keys_left,omitempty"`
	// KeysRunning says that they are being compared, and that a later report has the result.
	KeysRunning bool `json:"keys_running,omitempty"`
}

// Check is the result of comparing a part of a partition. Its Position is what is left, and is done when Offset reaches EndOffset.
type Check struct {
	Position
	// Batches and Bytes were equal.
	Batches int64 `json:"batches"`
	Bytes   int64 `json:"bytes"`
	// Uncompared counts the offsets that retention or compaction has removed on one side.
	Uncompared int64 `json:"uncompared,omitempty"`
	// Difference describes the first one, at Offset. Error says why the check could not go on.
	Difference string `json:"difference,omitempty"`
	Error      string `json:"error,omitempty"`
}
