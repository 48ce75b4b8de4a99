package rules

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/internal/batchlimit"
	"chancery.example/chancery.git/controllerd/internal/tenantlimit"
	"chancery.example/chancery.git/controllerd/internal/tenants"
	"chancery.example/chancery.git/services/access/tenantcopy"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/topicpolicy"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/planner"
)

// maxMirrorRecords is the number of records after which the remaining changes of a request are refused. It is above the limit of
// other requests, because a failover writes two records for each partition.
const maxMirrorRecords = 10 * batchlimit.MaxRecords

// mirrorRules decide on links and mirrors at one moment. All their state is in the image. Of the Manager's they see only the room.
type mirrorRules struct {
	topicRules
	image  *metadata.Image
	now    time.Time
	logger Logger
	room   Room
}

// topicRules are the rules that mirrors share with other topics.
type topicRules interface { //nolint:interfacebloat // It lists all that mirrors may use.
	createTopic(request, *kmsg.CreateTopicsRequestTopic, map[string]string, *tenantlimit.Grants, map[string]string,
		func(string, []*metadata.Partition) (uuid.UUID, error)) (kmsg.CreateTopicsResponseTopic, []metarecord.Record, error)
	newGrants() *tenantlimit.Grants
	growTopic(request, *kmsg.CreatePartitionsRequestTopic, *tenantlimit.Grants, int) ([]metarecord.Record, error)
	placePartitions(topic planner.Topic, count int32, factor int16) ([]*metadata.Partition, error)
	newPlacer(topic string, replicationFactor int16) (*planner.Placer, error)
	newTopicID() uuid.UUID
	retire([]uuid.UUID) []metarecord.Record
	clearELR([]metarecord.Record) []metarecord.Record
	leaveSharedProducerIDs() []metarecord.Record
	node() *configdef.Node
	defaultReplicationFactor() int16
	hasUsedTopicID(uuid.UUID) bool
	policyTopic(name string, partitions, replicas int, configs map[string]string) topicpolicy.Topic
	checkPolicies(from request, name string, before *topicpolicy.Topic, after topicpolicy.Topic) error
	checkConfigChange(from request, topic *metadata.Topic, before, after map[string]string, marks configdef.DefaultMarks) error
	checkDeletable(*metadata.Topic) error
	tenants() *tenants.Rules
}

func (m *Manager) mirrors() *mirrorRules {
	return &mirrorRules{topicRules: m, image: m.image, now: m.now, logger: m.logger, room: m.balancing.room}
}

// mirrorRequest is what the earlier changes of a request have claimed. All of them are decided on the same image.
type mirrorRequest struct {
	granted *tenantlimit.Grants
	// planned has the names of new topics by collision key, and ids their ids.
	planned map[string]string
	ids     map[uuid.UUID]bool
	deleted []uuid.UUID
	// claimedBytes is the room that new mirrors take in each pool.
	claimedBytes map[nodepool.Name]int64
	// topics counts the changes that name each topic. links has the actions on each link.
	topics   map[string]int
	links    map[string][]mirror.Action
	newLinks int
	// tenants counts the changes about each whole tenant, and outcomes has the answers to those that follow.
	tenants  map[tenant.Prefix]int
	outcomes map[tenant.Prefix]mirror.TenantOutcome
	// localCopies returns those tenants, as far as they exist. It reads them once.
	localCopies func() tenantcopy.Copies
	// validateOnly is that of the request.
	validateOnly bool
	// logger is silent if the request only validates.
	logger Logger
}

type silence struct{}

func (silence) Info(string, ...any) {}
func (silence) Warn(string, ...any) {}

func (m *mirrorRules) newRequest(validateOnly bool) *mirrorRequest {
	q := &mirrorRequest{
		granted: m.newGrants(), planned: map[string]string{}, ids: map[uuid.UUID]bool{}, topics: map[string]int{}, links: map[string][]mirror.Action{},
		tenants: map[tenant.Prefix]int{}, outcomes: map[tenant.Prefix]mirror.TenantOutcome{}, validateOnly: validateOnly, logger: m.logger,
		claimedBytes: map[nodepool.Name]int64{},
	}
	if validateOnly {
		q.logger = silence{}
	}
	q.localCopies = sync.OnceValue(func() tenantcopy.Copies {
		return tenantcopy.Read(m.image, lists.Filter(m.image.Tenants().All(), func(t *tenant.Tenant) bool { return q.tenants[t.Prefix] > 0 }))
	})
	return q
}

func (q *mirrorRequest) localCopy(p tenant.Prefix) *mirror.TenantCopy { return q.localCopies()[p] }

// repeats reports whether another change of the request is about the same link, topic or tenant.
func (q *mirrorRequest) repeats(c *mirror.Change) bool {
	switch {
	case c.Tenant != "":
		return q.tenants[c.Tenant] > 1
	case c.NamesTopic():
		return q.topics[c.Topic] > 1 || q.tenants[tenant.PrefixOf(c.Topic)] > 0
	}
	return len(q.links[c.LinkName]) > 1
}

// triesLink reports whether a change asks what a link would do that is not stored.
func (q *mirrorRequest) triesLink(c *mirror.Change) bool {
	return q.validateOnly && (c.Action == mirror.Follow || c.Action == mirror.FollowTenant) && c.Link != nil
}

// changeMirrors decides on a mirror.Request.
func (m *mirrorRules) changeMirrors(req *kmsg.IncrementalAlterConfigsRequest) Decision {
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
	d := Decision{Reply: resp, Atomic: true}
	for i, r := range req.Resources {
		c := &changes[i]
		err := errs[i]
		if err == nil && len(d.Records) >= maxMirrorRecords {
			err = errcode.PolicyViolation.Errorf("The request changes too many partitions. Send this change in another one.")
		}
		var records []metarecord.Record
		if err == nil {
			records, err = m.mirrorRecords(q, c)
		}
		if err == nil && len(records) > 0 && !req.ValidateOnly {
			m.logger.Info("changing a link or a mirror", "action", c.Action, "link", c.LinkName, "topic", c.Topic, "tenant_prefix", string(c.Tenant))
			d.Records = append(d.Records, records...)
		}
		out := kmsg.IncrementalAlterConfigsResponseResource{ResourceType: r.ResourceType, ResourceName: r.ResourceName}
		out.ErrorCode, out.ErrorMessage = errcode.Fields(err)
		if err == nil && c.Action == mirror.FollowTenant {
			out.ErrorMessage = new(q.outcomes[c.Tenant].Message())
		} else if err == nil && q.triesLink(c) && m.image.TopicByName(c.Topic) == nil {
			out.ErrorMessage = new(outcomeOf(records))
		}
		resp.Resources = append(resp.Resources, out)
	}
	if !req.ValidateOnly {
		d.Records = append(d.Records, m.retire(q.deleted)...)
	}
	return d
}

func (m *mirrorRules) mirrorRecords(q *mirrorRequest, c *mirror.Change) ([]metarecord.Record, error) {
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
	case mirror.Identify:
		return m.identifySource(c.LinkName, c.Link.SourceClusterID)
	case mirror.Remember:
		return m.rememberCreated(c.LinkName, c.Configs)
	case mirror.Follow:
		return m.follow(q, c)
	case mirror.RestoreTopic, mirror.Recover:
		return m.restoreTopic(q, c)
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
		if p.SourceEpoch > maxForeignEpoch-mirror.EpochLead {
			return errcode.InvalidRequest.Errorf("Partition %d has the leader epoch %d at the source; the highest that can be mirrored is %d.",
				p.Number, p.SourceEpoch, maxForeignEpoch-mirror.EpochLead)
		}
	}
	return nil
}

// checkConfirmed refuses what needs a running link, in a restored cluster whose links wait.
func (m *mirrorRules) checkConfirmed(action mirror.Action) error {
	if slices.Contains([]mirror.Action{mirror.Promote, mirror.FailOver, mirror.Reverse}, action) && metadata.RestoreStage(m.image).IsPending() {
		return errcode.PolicyViolation.Errorf("No link runs until the restore of this cluster is confirmed with 'chancery recovery confirm'.")
	}
	return nil
}

func mirrorRecord(resource, key string, value *string) metarecord.Record {
	return &metarecord.ConfigRecord{ResourceType: mirror.ResourceType, ResourceName: resource, Name: key, Value: value}
}

// storeMirrorValue returns the record that sets a key, or removes it for an empty value; none if that changes nothing.
func (m *mirrorRules) storeMirrorValue(resource, key, value string) []metarecord.Record {
	switch {
	case m.image.Config(metadata.ResourceMirror, resource)[key] == value:
		return nil
	case value == "":
		return []metarecord.Record{mirrorRecord(resource, key, nil)}
	}
	return []metarecord.Record{mirrorRecord(resource, key, &value)}
}

func (m *mirrorRules) removeMirrorResource(resource string) (records []metarecord.Record) {
	for _, key := range slices.Sorted(maps.Keys(m.image.Config(metadata.ResourceMirror, resource))) {
		records = append(records, mirrorRecord(resource, key, nil))
	}
	return records
}

// storeMirrorState returns the records for what differs from a topic's stored state.
func (m *mirrorRules) storeMirrorState(id uuid.UUID, state *mirror.Topic) []metarecord.Record {
	resource := mirror.TopicResource(id)
	records := m.storeMirrorValue(resource, mirror.ValueKey, mirror.Encode(state))
	for _, number := range slices.Sorted(maps.Keys(state.Partitions)) {
		var value string
		if p := state.Partitions[number]; p != (mirror.Partition{}) {
			value = mirror.Encode(p)
		}
		records = append(records, m.storeMirrorValue(resource, mirror.PartitionKey(number), value)...)
	}
	return records
}

// checkNotMirror refuses a client's new partitions, which the source would not have.
func (m *mirrorRules) checkNotMirror(name string) error {
	t := m.image.TopicByName(name)
	if t == nil {
		return nil
	}
	switch state := m.image.Mirrors().Topic(t.ID); {
	case state.Restoring() != nil:
		return errRestoring(name)
	case state.IsReadOnly():
		return errcode.PolicyViolation.Errorf("Topic '%s' is a mirror of link %s. Add partitions at the source, or promote it first.", name, state.Link)
	case state != nil && state.State == mirror.Fenced:
		return errcode.PolicyViolation.Errorf("Topic '%s' is fenced, because another cluster takes it over. Add partitions there.", name)
	}
	return nil
}
