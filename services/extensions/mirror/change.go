package mirror

import (
	"encoding/json"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// This file defines the changes to links and mirrors that operators and mirroring instances ask of the active controller. A link is the
// connection to a source cluster, and State in topic.go describes a mirror's life. Kafka's protocol has no request for this, so a Change
// travels as JSON in an IncrementalAlterConfigs request. One struct serves all actions, and each action says which fields it takes.

// Action is what a Change asks for. Repeating one that has taken effect succeeds and changes nothing.
type Action string

// The actions on a link. They need Alter on the cluster, and are refused to tenants.
const (
	// CreateLink and AlterLink take Change.Link. A link's tenant cannot change.
	CreateLink Action = "create-link"
	AlterLink  Action = "alter-link"
	// DeleteLink is refused while the link has topics whose mirror has not ended.
	DeleteLink Action = "delete-link"
	// Rebind gives a link the Change.Link.SourceClusterID of a cluster that has fenced the link's former tenants here. A reversal asks for it
	// when the old primary was built again.
	Rebind Action = "rebind"
)

// The actions that are only for a tenant that is copied. They need the right to change it.
const (
	// Try begins a trial; see TrialStage. It takes Change.BehindMs.
	Try Action = "try"
	// Discard ends a trial, and drops all that it has written.
	Discard Action = "discard"
	// Drop is no change of its own, but the action of each of Change.Dropped.
	Drop Action = "drop"
)

// The actions on a topic. They need Alter on the topic.
//
// With Change.Tenant, Resume, Promote, FailOver, Fence, Unfence, Reverse and Seal are about a whole tenant, and need the right to
// change it. Change.Topics then has what the action takes for each topic.
const (
	Pause Action = "pause"
	// Resume also takes back a promotion that has not reached Sealed.
	Resume Action = "resume"
	// Promote begins the planned end of a mirror, and takes Change.Fence and Change.Hold. With Hold, the promotion does not end until
	// the change is repeated without it.
	Promote Action = "promote"
	// FailOver ends a mirror without its source. It takes the partitions' SourceEndOffset, which shows what was not copied.
	FailOver Action = "failover"
	// Resync lets the listed partitions go on if their copying has stopped, and takes their CutOffset and StartOffset. It leaves the
	// others alone. With Recreate it deletes the topic instead, and the link then mirrors it again. To drop records it also needs
	// Delete on the topic, which must not be protected.
	Resync Action = "resync"
	// Accept lets consumers read the partitions whose keys differ from their source's, as they are.
	Accept Action = "accept"
	// Fence makes an ordinary topic Fenced, and Unfence takes that back. Fence also needs Read on the topic, or a link's rights.
	Fence   Action = "fence"
	Unfence Action = "unfence"
	// Reverse makes a fenced topic a mirror of the link Change.LinkName, and takes SourceID, KeepHistory, KeepPolicy and the
	// partitions' CutOffset, Recopy, StartOffset and SourceEpoch. It needs the rights of a link's actions.
	Reverse Action = "reverse"
	// RestoreTopic creates a topic, and takes Restore, PartitionCount, SourceReplicas, Configs and the SourceEpoch of one partition,
	// which counts for all. It needs Create on the topic and Read on the topic that it restores, and not Alter.
	RestoreTopic Action = "restore"
)

// The actions of mirroring instances, which are refused to clients.
const (
	// Identify records Change.Link.SourceClusterID, if there is none.
	Identify Action = "identify"
	// Follow creates or updates a mirror topic of the link Change.LinkName. It takes SourceID, PartitionCount, Configs, and the
	// partitions' SourceEpoch and StartOffset. The start counts only for a partition that it creates. A request that only
	// validates may bring a Change.Link that is not stored, and is then answered with an Outcome.
	Follow Action = "follow"
	// FollowTenant creates or updates Change.Tenant, as the link Change.LinkName has found it in Change.Source. It is answered with a
	// TenantOutcome. A request that only validates may bring a Change.Link, as for Follow.
	FollowTenant Action = "follow-tenant"
	// ConfirmFence notes that the source of a tenant that has failed over needs no more fence. It takes Epoch.
	ConfirmFence Action = "confirm-fence"
	// FollowDeletion says that the source has the deletion of a tenant's topic, Change.SourceID, on record. The mirror becomes a deleted
	// copy, and with Change.Delete it is deleted. One that the operator wants to keep only stops.
	FollowDeletion Action = "follow-deletion"
	// AdvanceTrial ends the stage Change.Trial of the trial of Change.Tenant that began at Change.TrialMs. For TrialBeginning it takes Offsets.
	AdvanceTrial Action = "advance-trial"
	// RaiseEpochs lifts the partitions' leader epochs above their SourceEpoch, since a leader refuses batches of a later epoch.
	RaiseEpochs Action = "raise-epochs"
	// StopPartitions ends the copying of partitions until a Resync. Their Stop says why.
	StopPartitions Action = "stop"
	// Review records whether compacted partitions may have missed tombstones, which is their Unproven. It takes the CutOffset of those
	// that must be copied again.
	Review Action = "review"
	// ConfirmCut clears the CutOffset of the listed partitions, whose leaders have truncated and whose groups are not beyond it.
	ConfirmCut Action = "confirm-cut"
	// Seal ends the copying of a promotion. It takes the partitions' SourceEpoch.
	Seal Action = "seal"
	// Finish opens a sealed topic for writes. It takes the End of every partition.
	Finish Action = "finish"
	// Recover is RestoreTopic for a tiering instance that restores the cluster. It also takes TopicID.
	Recover Action = "recover"
	// Remember sets Change.Configs in the CreatedResource of the link Change.LinkName. An empty value removes a key.
	Remember Action = "remember"
)

// Change is a request to the active controller.
type Change struct {
	Action   Action `json:"action"`
	Link     *Link  `json:"link,omitempty"`
	LinkName string `json:"link_name,omitempty"`
	// Topic travels as the name of the config resource, so that a gateway gives it the prefix of the client's tenant.
	Topic string `json:"-"`
	// TopicID, if set, makes the change fail for another topic of that name.
	TopicID        string            `json:"topic_id,omitempty"`
	SourceID       string            `json:"source_id,omitempty"`
	PartitionCount int32             `json:"partition_count,omitempty"`
	Configs        map[string]string `json:"configs,omitempty"`
	Fence          bool              `json:"fence,omitempty"`
	Hold           bool              `json:"hold,omitempty"`
	Recreate       bool              `json:"recreate,omitempty"`
	Partitions     []PartitionChange `json:"partitions,omitempty"`
	// Restore is also set in the FailOver and the Finish that end a restore.
	Restore *Restore `json:"restore,omitempty"`
	// KeepHistory lets a topic that is reversed keep its present retention, instead of following its source's. KeepPolicy does the same
	// for its cleanup.policy.
	KeepHistory bool `json:"keep_history,omitempty"`
	KeepPolicy  bool `json:"keep_policy,omitempty"`
	// SourceReplicas and SourceMinISR count for a topic that Follow creates. They are 0 if the instance does not tell.
	SourceReplicas int `json:"source_replicas,omitempty"`
	SourceMinISR   int `json:"source_min_isr,omitempty"`
	// TableBytes is that of the Topic that Follow creates.
	TableBytes int64 `json:"table_bytes,omitempty"`

	// Tenant is the prefix of the tenant that the change is about, and Topics has parts of it by stored name.
	Tenant tenant.Prefix     `json:"tenant,omitempty"`
	Topics map[string]Change `json:"topics,omitempty"`
	Source *SourceTenant     `json:"source,omitempty"`
	// By and Epoch are those of the cluster whose link asks for a tenant's Fence or Unfence; see Tenant.Epoch.
	By    string `json:"by,omitempty"`
	Epoch int32  `json:"epoch,omitempty"`
	// Dropped has the topics that the Reverse of a tenant deletes, because the source lacks them or has others of their names. Each takes
	// TopicID and DeletedAtSource. They are apart from Topics, so that a controller of release 1.1 leaves them fenced.
	Dropped map[string]Change `json:"dropped,omitempty"`
	// DeletedAtSource says that the source has the topic's deletion on record.
	DeletedAtSource bool `json:"deleted_at_source,omitempty"`
	Delete          bool `json:"delete,omitempty"`

	// BehindMs is how far the copy of a tenant is behind when its trial is asked for; nil if that is not known.
	BehindMs *int64        `json:"behind_ms,omitempty"`
	Trial    TrialStage    `json:"trial,omitempty"`
	TrialMs  int64         `json:"trial_ms,omitempty"`
	Offsets  []GroupOffset `json:"offsets,omitempty"`
}

// NamesTopic reports whether the change takes Topic. The others change a link or a tenant.
func (c *Change) NamesTopic() bool {
	return c.Tenant == "" && !slices.Contains([]Action{CreateLink, AlterLink, DeleteLink, Rebind, Identify, Remember}, c.Action)
}

// DropsRecords reports whether a Resync removes records here. Recreating the topic and cutting a partition always do. Skipping a gap, to a new
// StartOffset, drops the records before the gap if the log's start follows the source's.
func (c *Change) DropsRecords(followsStart bool) bool {
	return c.Recreate || slices.ContainsFunc(c.Partitions, func(p PartitionChange) bool {
		return p.CutOffset != nil || (p.StartOffset > 0 && followsStart)
	})
}

// Outcome is what a mirror is like. Its JSON is the message of a successful Follow that has a Link and would create the topic.
type Outcome struct {
	Replicas int `json:"replicas"`
	// Configs are the topic's own, and Followed those of its state.
	Configs  map[string]string `json:"configs"`
	Followed map[string]string `json:"followed"`
}

// PartitionChange is one partition's part of a Change. The action says which fields count.
type PartitionChange struct {
	Number int32 `json:"partition"`
	// SourceEpoch is the highest leader epoch that was seen at the source.
	SourceEpoch int32 `json:"source_epoch,omitempty"`
	Partition
}

// ChangeKey is the only key of a resource in a request. It has the JSON of the Change. Kafka's strings end at MaxValueBytes, which a
// few hundred partitions reach, so the key is repeated with each further piece.
const ChangeKey = "change"

// Request returns the request for changes, each of which succeeds or fails by itself. The response has them in the same order. A
// topic, a tenant or a link may appear only once.
func Request(validateOnly bool, changes ...Change) *kmsg.IncrementalAlterConfigsRequest {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Version = 1
	req.ValidateOnly = validateOnly
	for _, c := range changes {
		text, _ := json.Marshal(c) // It holds only strings and integers.
		r := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: ResourceType, ResourceName: c.Topic}
		for _, piece := range pieces(text) {
			r.Configs = append(r.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: ChangeKey, Value: &piece})
		}
		req.Resources = append(req.Resources, r)
	}
	return req
}

// pieces divides a text into strings of at most MaxValueBytes, between its characters.
func pieces(text []byte) (all []string) {
	for len(text) > 0 {
		n := min(len(text), MaxValueBytes)
		for n < len(text) && !utf8.RuneStart(text[n]) {
			n--
		}
		all = append(all, string(text[:n]))
		text = text[n:]
	}
	return all
}

// Refusals returns the errcode error, or nil, for each change of a request.
func Refusals(req *kmsg.IncrementalAlterConfigsRequest, resp kmsg.Response) ([]error, error) {
	answer, ok := resp.(*kmsg.IncrementalAlterConfigsResponse)
	if !ok || len(answer.Resources) != len(req.Resources) {
		return nil, fmt.Errorf("the answer does not have a result for each of %d changes", len(req.Resources))
	}
	refusals := make([]error, len(answer.Resources))
	for i, r := range answer.Resources {
		switch code := errcode.Code(r.ErrorCode); {
		case code == errcode.None:
		case r.ErrorMessage == nil:
			refusals[i] = code.WithMessage()
		default:
			refusals[i] = code.Errorf("%s", *r.ErrorMessage)
		}
	}
	return refusals, nil
}
