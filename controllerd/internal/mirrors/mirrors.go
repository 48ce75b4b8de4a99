// Package mirrors decides on links, on their mirror topics and on the tenants that they copy, and on topics that are being restored.
//
// A mirroring instance watches the source and asks for each change; an operator asks for promotions and failovers. Each request is decided
// on the image alone, and each of its changes either fails or gives records. Repeating a change that has taken effect gives none.
//
// It is pure, like package rules, which gives it the requests.
package mirrors

import (
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/internal/batchlimit"
	"chancery.example/chancery.git/controllerd/internal/tenantlimit"
	"chancery.example/chancery.git/controllerd/internal/tenants"
	"chancery.example/chancery.git/controllerd/internal/topicids"
	"chancery.example/chancery.git/services/access/tenantcopy"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/planner"
)

// maxRecords is the number of records after which the remaining changes of a request are refused. It is above the limit of
// other requests, because a failover writes two records for each partition.
const maxRecords = 10 * batchlimit.MaxRecords

// Logger receives events for operators; *slog.Logger implements it.
type Logger interface {
	Info(msg string, args ...any)
	Warn(msg string, args ...any)
}

// Rules decide on one request. All their state is in the image.
type Rules struct {
	Image *metadata.Image
	Now   time.Time
	// Node has the controller's static configs.
	Node   *configdef.Node
	Logger Logger
	Room   Room
	// NewID is the source of random ids.
	NewID   func() uuid.UUID
	Topics  Topics
	Tenants *tenants.Rules
	// Grants counts what the request takes of the tenants' limits.
	Grants *tenantlimit.Grants
	// LeaveSharedProducerIDs returns the records that keep new producers from getting the ids that a source has given out.
	LeaveSharedProducerIDs func() []metarecord.Record
}

// node returns the configs that are in force in the cluster.
func (m *Rules) node() *configdef.Node { return metadata.Configs(m.Image, m.Node) }

// Topics are the rules that mirrors share with all other topics. The topics of one request must not collide, so a value serves only one.
type Topics interface {
	TopicChecks
	// Create returns the id and the records of a new topic. It calls newID once the topic has passed the checks.
	Create(t NewTopic, newID func() uuid.UUID) (uuid.UUID, []metarecord.Record, error)
	// Grow returns the records that raise the number of a topic's partitions.
	Grow(name string, partitions int32) ([]metarecord.Record, error)
	// Place chooses the nodes of new partitions, without regard to policies and limits.
	Place(topic planner.Topic, partitions int32, replicas int16) ([]*metadata.Partition, error)
	// ClearELR returns the records that must follow a change of min.insync.replicas, if some records have one.
	ClearELR(records []metarecord.Record) []metarecord.Record
}

// TopicChecks are those of the shared rules that change nothing.
type TopicChecks interface {
	// HasNodesFor reports whether a new topic could have so many replicas.
	HasNodesFor(name string, replicas int16) bool
	// MeetsPolicies reports whether the policies would admit a new topic.
	MeetsPolicies(t NewTopic) bool
	// CheckConfigs applies the policies and the protection from deletion to new configs of a topic.
	CheckConfigs(t *metadata.Topic, before, after map[string]string) error
	// CheckDeletable refuses to delete a topic.
	CheckDeletable(t *metadata.Topic) error
}

// NewTopic describes a topic to create.
type NewTopic struct {
	Name       string
	Partitions int32
	Replicas   int
	Configs    map[string]string
	// HasChosenConfigs means that a user has chosen the configs, so the topic may be both compacted and tiered.
	HasChosenConfigs bool
}

// request is what the earlier changes of a request have claimed. All of them are decided on the same image.
type request struct {
	// ids has the ids of the new topics.
	ids map[uuid.UUID]bool
	// claimedBytes is the room that new mirrors take in each pool.
	claimedBytes map[nodepool.Name]int64
	// topics counts the changes that name each topic. links has the actions on each link.
	topics   map[string]int
	links    map[string][]mirror.Action
	newLinks int
	// tenants counts the changes about each whole tenant, and outcomes has the answers to those that follow.
	tenants  map[tenant.Prefix]int
	outcomes map[tenant.Prefix]mirror.TenantOutcome
	// created has what each new mirror is like, by its name.
	created map[string]mirror.Outcome
	// localCopies returns what this cluster has of the tenants that the request is about, as far as they exist. It reads them only once.
	localCopies func() tenantcopy.Copies
	// validateOnly is that of the request.
	validateOnly bool
	// logger is silent if the request only validates.
	logger Logger
}

type silence struct{}

func (silence) Info(string, ...any) {}
func (silence) Warn(string, ...any) {}

func (m *Rules) newRequest(validateOnly bool) *request {
	q := &request{
		ids: map[uuid.UUID]bool{}, topics: map[string]int{}, links: map[string][]mirror.Action{},
		tenants: map[tenant.Prefix]int{}, outcomes: map[tenant.Prefix]mirror.TenantOutcome{}, validateOnly: validateOnly, logger: m.Logger,
		claimedBytes: map[nodepool.Name]int64{}, created: map[string]mirror.Outcome{},
	}
	if validateOnly {
		q.logger = silence{}
	}
	q.localCopies = sync.OnceValue(func() tenantcopy.Copies {
		return tenantcopy.Read(m.Image, lists.Filter(m.Image.Tenants().All(), func(t *tenant.Tenant) bool { return q.tenants[t.Prefix] > 0 }))
	})
	return q
}

func (q *request) localCopy(p tenant.Prefix) *mirror.TenantCopy { return q.localCopies()[p] }

// repeats reports whether another change of the request is about the same link, topic or tenant.
func (q *request) repeats(c *mirror.Change) bool {
	switch {
	case c.Tenant != "":
		return q.tenants[c.Tenant] > 1
	case c.NamesTopic():
		return q.topics[c.Topic] > 1 || q.tenants[tenant.PrefixOf(c.Topic)] > 0
	}
	return len(q.links[c.LinkName]) > 1
}

// triesLink reports whether a change asks what a link would do that is not stored.
func (q *request) triesLink(c *mirror.Change) bool {
	return q.validateOnly && (c.Action == mirror.Follow || c.Action == mirror.FollowTenant) && c.Link != nil
}

// Change decides on a mirror.Request.
func (m *Rules) Change(req *kmsg.IncrementalAlterConfigsRequest) (all []metarecord.Record, _ kmsg.Response) {
	q := m.newRequest(req.ValidateOnly)
	changes := make([]mirror.Change, len(req.Resources))
	errs := make([]error, len(req.Resources))
	for i := range req.Resources {
		changes[i], errs[i] = mirror.ParseChange(&req.Resources[i])
		switch c := &changes[i]; {
		case errs[i] != nil:
		case c.Tenant != "":
			q.tenants[c.Tenant]++
		case c.NamesTopic():
			q.topics[c.Topic]++
		default:
			q.links[c.LinkName] = append(q.links[c.LinkName], c.Action)
		}
	}
	resp := &kmsg.IncrementalAlterConfigsResponse{Version: req.Version}
	for i, r := range req.Resources {
		c := &changes[i]
		err := errs[i]
		if err == nil && len(all) >= maxRecords {
			err = errcode.PolicyViolation.Errorf("The request changes too many partitions. Send this change in another one.")
		}
		var records []metarecord.Record
		if err == nil {
			records, err = m.decide(q, c)
		}
		if err == nil && len(records) > 0 && !req.ValidateOnly {
			m.Logger.Info("changing a link or a mirror", "action", c.Action, "link", c.LinkName, "topic", c.Topic, "tenant_prefix", string(c.Tenant))
			all = append(all, records...)
		}
		out := kmsg.IncrementalAlterConfigsResponseResource{ResourceType: r.ResourceType, ResourceName: r.ResourceName}
		out.ErrorCode, out.ErrorMessage = errcode.Fields(err)
		// The response has no other field for what a successful change has done, so that travels as its message.
		if err == nil && c.Action == mirror.FollowTenant {
			out.ErrorMessage = new(q.outcomes[c.Tenant].Message())
		} else if err == nil && q.triesLink(c) && m.Image.TopicByName(c.Topic) == nil {
			out.ErrorMessage = new(mirror.Encode(q.created[c.Topic]))
		}
		resp.Resources = append(resp.Resources, out)
	}
	return append(all, m.retireDeleted(all)...), resp
}

// retireDeleted returns what goes with the deletions among the records of the changes that were accepted.
func (m *Rules) retireDeleted(records []metarecord.Record) []metarecord.Record {
	var deleted []uuid.UUID
	for _, record := range records {
		if r, isDeletion := record.(*metarecord.RemoveTopicRecord); isDeletion {
			deleted = append(deleted, r.TopicID)
		}
	}
	if len(deleted) == 0 {
		return nil
	}
	return topicids.Retire(m.Image, m.Now, deleted)
}

func (m *Rules) decide(q *request, c *mirror.Change) ([]metarecord.Record, error) {
	if q.repeats(c) {
		return nil, errcode.InvalidRequest.Errorf("Each link, each tenant and each topic must appear at most once.")
	}
	if err := checkSourceEpochs(c); err != nil {
		return nil, err
	}
	switch c.Action {
	case mirror.CreateLink:
		return m.createLink(q, *c.Link)
	case mirror.AlterLink:
		return m.alterLink(*c.Link)
	case mirror.DeleteLink:
		return m.deleteLink(c.LinkName)
	case mirror.Rebind:
		return m.rebindLink(c.LinkName, c.Link.SourceClusterID)
	case mirror.Identify:
		return m.identifySource(c.LinkName, c.Link.SourceClusterID)
	case mirror.Remember:
		return m.rememberCreated(c.LinkName, c.Configs)
	case mirror.Follow:
		return m.follow(q, c)
	case mirror.RestoreTopic, mirror.Recover:
		return m.restoreTopic(c)
	case mirror.FollowTenant:
		return m.followTenant(q, c)
	default:
	}
	if c.Tenant != "" {
		return m.changeTenant(q, c)
	}
	return m.changeMirrorTopic(q, c)
}

func checkSourceEpochs(c *mirror.Change) error {
	for _, p := range c.Partitions {
		if p.SourceEpoch > metadata.MaxForeignEpoch-mirror.EpochLead {
			return errcode.InvalidRequest.Errorf("Partition %d has the leader epoch %d at the source; the highest that can be mirrored is %d.",
				p.Number, p.SourceEpoch, metadata.MaxForeignEpoch-mirror.EpochLead)
		}
	}
	return nil
}

// checkConfirmed refuses what needs a running link, in a restored cluster whose links wait.
func (m *Rules) checkConfirmed(action mirror.Action) error {
	if slices.Contains([]mirror.Action{mirror.Promote, mirror.FailOver, mirror.Reverse, mirror.Try}, action) && metadata.RestoreStage(m.Image).IsPending() {
		return errcode.PolicyViolation.Errorf("No link runs until the restore of this cluster is confirmed with 'chancery recovery confirm'.")
	}
	return nil
}
