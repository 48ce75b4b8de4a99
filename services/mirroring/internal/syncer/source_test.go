package syncer

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/mirroring/internal/plan"
)

// fakeLog is a partition on either side.
type fakeLog struct {
	end int64
	// openSince is the first offset of an open transaction, or 0 for none.
	openSince              int64
	transactional, offline bool
}

func (l *fakeLog) stable() int64 {
	if l.openSince > 0 {
		return min(l.openSince, l.end)
	}
	return l.end
}

type fakeTopic struct {
	id      uuid.UUID
	logs    []*fakeLog
	configs map[string]string
	// lacks has a bit for each operation that the link may not use.
	lacks int32
	// state is that of a Chancery.
	state *report.Mirror
	// remoteBytes is the size of each partition in a Chancery's store.
	remoteBytes int64
}

// fakeSource is Apache Kafka 4.1 with an authorizer, or a Chancery. It is guarded by the world's lock.
type fakeSource struct {
	roundTrip                    time.Duration
	chancery, down, noAuthorizer bool
	// mayNotAlter keeps the link from adding ACLs.
	mayNotAlter bool
	// before4 has no configs of groups, and no DescribeProducers.
	before4   bool
	clusterID string
	login     string
	topics    map[string]*fakeTopic
	// staleBroker calls every topic unknown, and is the one that answers the link's client.
	staleBroker  bool
	offsets      plan.GroupOffsets
	unstable     map[string]bool
	groupConfigs map[string]map[string]string
	acls         []acl.Binding
	quotas       map[string]float64
	users        []string
	revoked      []report.Revoked
	requests     map[kmsg.Key]int
	// tenant is the one that the link logs in to, and shared are the topics that it only reads.
	tenant string
	shared []string
}

// fakeClient reaches the source.
type fakeClient struct {
	w *world
	// upToDate is set for the broker that is never stale.
	upToDate bool
}

func (c fakeClient) Close()                    {}
func (c fakeClient) brokers() []kmsg.Requestor { return []kmsg.Requestor{c, fakeClient{c.w, true}} }

func (c fakeClient) mechanism() (login string) {
	c.w.do(func() { login = c.w.source.login })
	return login
}

func (c fakeClient) RequestSharded(ctx context.Context, req kmsg.Request) []kgo.ResponseShard {
	resp, err := c.Request(ctx, req)
	return []kgo.ResponseShard{{Resp: resp, Err: err}}
}

func (c fakeClient) Request(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	var roundTrip time.Duration
	c.w.do(func() { roundTrip = c.w.source.roundTrip })
	time.Sleep(roundTrip)
	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	s := &c.w.source
	s.requests[kmsg.Key(req.Key())]++
	if s.down {
		return nil, errors.New("connection refused")
	}
	switch q := req.(type) {
	case *kmsg.ApiVersionsRequest:
		return s.versions(), nil
	case *kmsg.MetadataRequest:
		return s.metadata(q, s.staleBroker && !c.upToDate), nil
	case *kmsg.DescribeClusterRequest:
		return s.report(q), nil
	case *kmsg.DescribeConfigsRequest:
		return s.describeConfigs(q), nil
	case *kmsg.ListOffsetsRequest:
		return s.listOffsets(q), nil
	case *kmsg.ListGroupsRequest:
		return listGroups(s.offsets), nil
	case *kmsg.OffsetFetchRequest:
		return fetchOffsets(q, s.offsets, s.unstable), nil
	case *kmsg.DescribeProducersRequest:
		return s.producers(q), nil
	case *kmsg.IncrementalAlterConfigsRequest:
		return s.changeStates(q), nil
	}
	return s.administer(req), nil
}

func (s *fakeSource) versions() kmsg.Response {
	resp := new(kmsg.ApiVersionsResponse)
	if !s.before4 {
		for _, key := range []kmsg.Key{
			kmsg.DescribeCluster, kmsg.DescribeProducers, kmsg.ListTransactions, kmsg.ConsumerGroupHeartbeat, kmsg.ListConfigResources,
		} {
			resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: key.Int16(), MaxVersion: 1})
		}
	}
	return resp
}

func (s *fakeSource) metadata(q *kmsg.MetadataRequest, stale bool) kmsg.Response {
	resp := &kmsg.MetadataResponse{ClusterID: new(s.clusterID), Brokers: make([]kmsg.MetadataResponseBroker, 2)}
	var names []string
	for _, t := range q.Topics {
		names = append(names, *t.Topic)
	}
	if q.Topics == nil && !stale {
		names = sortedKeys(s.topics)
	}
	for _, name := range names {
		out := kmsg.MetadataResponseTopic{Topic: &name}
		switch t := s.topics[name]; {
		case t == nil || stale:
			out.ErrorCode = int16(errcode.UnknownTopicOrPartition)
		case t.lacks&(1<<acl.Describe) != 0 && q.Topics == nil:
			continue
		case t.lacks&(1<<acl.Describe) != 0:
			out.ErrorCode = int16(errcode.TopicAuthorizationFailed)
		default:
			out.TopicID = t.id
			out.AuthorizedOperations = acl.TopicOperations &^ t.lacks
			for n := range int32(len(t.logs)) {
				out.Partitions = append(out.Partitions, kmsg.MetadataResponseTopicPartition{Partition: n, Replicas: []int32{1}})
			}
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

func (s *fakeSource) report(q *kmsg.DescribeClusterRequest) kmsg.Response {
	resp := new(kmsg.DescribeClusterResponse)
	if !s.mayNotAlter {
		resp.ClusterAuthorizedOperations = 1 << acl.Alter
	}
	if !s.chancery {
		return resp
	}
	var result any = report.Result[report.Revoked]{Rows: s.revoked}
	switch asked, _ := report.ParseRequest(report.Field(&q.UnknownTags)); asked.Name {
	case string(report.SharedTopics):
		result = report.Result[string]{Rows: s.shared}
	case string(report.TenantDirectory):
		result = report.Result[report.Directory]{Rows: []report.Directory{{Inside: s.tenant}}}
	case string(report.Tiering):
		var rows []report.TierState
		query, _ := report.Tiering.QueryOf(asked)
		for _, name := range query.Topics {
			for n := range int32(len(s.topics[name].logs)) {
				rows = append(rows, report.TierState{TopicPartition: report.TopicPartition{Topic: name, Partition: n}, RemoteBytes: s.topics[name].remoteBytes})
			}
		}
		result = report.Result[report.TierState]{Rows: rows}
	case string(report.Mirrors):
		var rows []report.Mirror
		for name, t := range s.topics {
			if t.state != nil {
				t.state.Name = name
				rows = append(rows, *t.state)
			}
		}
		result = report.Result[report.Mirror]{Rows: rows}
	}
	body, _ := json.Marshal(result)
	resp.UnknownTags.Set(report.Tag, body)
	return resp
}

func (s *fakeSource) changeStates(q *kmsg.IncrementalAlterConfigsRequest) kmsg.Response {
	for i := range q.Resources {
		c, _ := mirror.ParseChange(&q.Resources[i])
		s.topics[c.Topic].state = nil
		if c.Action == mirror.Fence {
			s.topics[c.Topic].state = &report.Mirror{Topic: mirror.Topic{State: mirror.Fenced}}
		}
	}
	return &kmsg.IncrementalAlterConfigsResponse{Resources: make([]kmsg.IncrementalAlterConfigsResponseResource, len(q.Resources))}
}

func (s *fakeSource) describeConfigs(q *kmsg.DescribeConfigsRequest) kmsg.Response {
	resp := new(kmsg.DescribeConfigsResponse)
	for _, x := range q.Resources {
		out := kmsg.DescribeConfigsResponseResource{ResourceName: x.ResourceName}
		own := s.groupConfigs[x.ResourceName]
		level := kmsg.ConfigSourceGroupConfig
		all := map[string]string{"share.auto.offset.reset": "latest"}
		if x.ResourceType == kmsg.ConfigResourceTypeTopic {
			t := s.topics[x.ResourceName]
			own = t.configs
			level = kmsg.ConfigSourceDynamicTopicConfig
			all = map[string]string{"segment.ms": "1000", "errors.deadletterqueue.group.enable": "false"}
			if t.lacks&(1<<acl.DescribeConfigs) != 0 {
				out.ErrorCode = int16(errcode.TopicAuthorizationFailed)
			}
		}
		maps.Copy(all, own)
		for name, value := range all {
			c := kmsg.DescribeConfigsResponseResourceConfig{Name: name, Value: &value, Source: kmsg.ConfigSourceDefaultConfig}
			if own[name] != "" {
				c.Source = level
			}
			out.Configs = append(out.Configs, c)
		}
		resp.Resources = append(resp.Resources, out)
	}
	return resp
}

func (s *fakeSource) listOffsets(q *kmsg.ListOffsetsRequest) kmsg.Response {
	resp := new(kmsg.ListOffsetsResponse)
	for _, t := range q.Topics {
		out := kmsg.ListOffsetsResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			l := s.topics[t.Topic].logs[p.Partition]
			found := kmsg.ListOffsetsResponseTopicPartition{Partition: p.Partition}
			if l.offline {
				found.ErrorCode = int16(errcode.LeaderNotAvailable)
			} else if p.Timestamp == mirror.Latest && q.IsolationLevel == storage.ReadCommitted {
				found.Offset = l.stable()
			} else if p.Timestamp == mirror.Latest {
				found.Offset = l.end
			}
			out.Partitions = append(out.Partitions, found)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

func (s *fakeSource) producers(q *kmsg.DescribeProducersRequest) kmsg.Response {
	resp := new(kmsg.DescribeProducersResponse)
	for _, t := range q.Topics {
		out := kmsg.DescribeProducersResponseTopic{Topic: t.Topic}
		for _, n := range t.Partitions {
			p := kmsg.DescribeProducersResponseTopicPartition{Partition: n}
			if l := s.topics[t.Topic].logs[n]; l.openSince > 0 {
				p.ActiveProducers = []activeProducer{{ProducerID: 7, CurrentTxnStartOffset: l.openSince}}
			} else if l.transactional {
				p.ActiveProducers = []activeProducer{{ProducerID: 7, CurrentTxnStartOffset: -1}}
			}
			out.Partitions = append(out.Partitions, p)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

// administer answers the requests about rights and transactions.
func (s *fakeSource) administer(req kmsg.Request) kmsg.Response {
	switch q := req.(type) {
	case *kmsg.DescribeACLsRequest:
		resp := new(kmsg.DescribeACLsResponse)
		if s.noAuthorizer {
			resp.ErrorCode = int16(errcode.SecurityDisabled)
		}
		for _, b := range s.acls {
			resp.Resources = append(resp.Resources, kmsg.DescribeACLsResponseResource{
				ResourceType: b.Type, ResourceName: b.Name, ResourcePatternType: b.PatternType,
				ACLs: []kmsg.DescribeACLsResponseResourceACL{{Principal: b.Principal, Host: b.Host, Operation: b.Operation, PermissionType: b.Permission}},
			})
		}
		return resp
	case *kmsg.CreateACLsRequest:
		s.acls = append(s.acls, createdBy(q)...)
		return &kmsg.CreateACLsResponse{Results: make([]kmsg.CreateACLsResponseResult, len(q.Creations))}
	case *kmsg.DeleteACLsRequest:
		s.acls = slices.DeleteFunc(s.acls, func(b acl.Binding) bool { return slices.Contains(deletedBy(q), b) })
		return &kmsg.DeleteACLsResponse{Results: make([]kmsg.DeleteACLsResponseResult, len(q.Filters))}
	case *kmsg.DescribeClientQuotasRequest:
		resp := new(kmsg.DescribeClientQuotasResponse)
		for user, rate := range s.quotas {
			resp.Entries = append(resp.Entries, kmsg.DescribeClientQuotasResponseEntry{
				Entity: []kmsg.DescribeClientQuotasResponseEntryEntity{{Type: "user", Name: &user}},
				Values: []kmsg.DescribeClientQuotasResponseEntryValue{{Key: quotaKey, Value: rate}},
			})
		}
		return resp
	case *kmsg.ListConfigResourcesRequest:
		resp := new(kmsg.ListConfigResourcesResponse)
		for name := range s.groupConfigs {
			resp.ConfigResources = append(resp.ConfigResources, kmsg.ListConfigResourcesResponseConfigResource{Name: name})
		}
		return resp
	case *kmsg.DescribeUserSCRAMCredentialsRequest:
		resp := new(kmsg.DescribeUserSCRAMCredentialsResponse)
		for _, user := range s.users {
			resp.Results = append(resp.Results, kmsg.DescribeUserSCRAMCredentialsResponseResult{User: user})
		}
		return resp
	case *kmsg.ListTransactionsRequest:
		return &kmsg.ListTransactionsResponse{TransactionStates: []kmsg.ListTransactionsResponseTransactionState{{TransactionalID: "writer"}}}
	case *kmsg.InitProducerIDRequest:
		for _, t := range s.topics {
			if l := t.logs[0]; l.openSince > 0 {
				l.openSince = 0
				l.end++
			}
		}
		return new(kmsg.InitProducerIDResponse)
	}
	panic("the source does not answer " + kmsg.NameForKey(req.Key()))
}

const quotaKey = "producer_byte_rate"

func createdBy(q *kmsg.CreateACLsRequest) (all []acl.Binding) {
	for _, c := range q.Creations {
		pattern := acl.Pattern{Type: c.ResourceType, Name: c.ResourceName, PatternType: c.ResourcePatternType}
		all = append(all, acl.Binding{Pattern: pattern, Principal: c.Principal, Host: c.Host, Operation: c.Operation, Permission: c.PermissionType})
	}
	return all
}

func deletedBy(q *kmsg.DeleteACLsRequest) (all []acl.Binding) {
	for _, f := range q.Filters {
		pattern := acl.Pattern{Type: f.ResourceType, Name: *f.ResourceName, PatternType: f.ResourcePatternType}
		all = append(all, acl.Binding{Pattern: pattern, Principal: *f.Principal, Host: *f.Host, Operation: f.Operation, Permission: f.PermissionType})
	}
	return all
}

func listGroups(all plan.GroupOffsets) kmsg.Response {
	resp := &kmsg.ListGroupsResponse{Version: listGroupsVersion}
	for g := range all {
		resp.Groups = append(resp.Groups, kmsg.ListGroupsResponseGroup{Group: g.Name})
	}
	return resp
}

func fetchOffsets(q *kmsg.OffsetFetchRequest, all plan.GroupOffsets, unstable map[string]bool) kmsg.Response {
	resp := &kmsg.OffsetFetchResponse{Version: q.Version}
	for _, g := range q.Groups {
		out := kmsg.OffsetFetchResponseGroup{Group: g.Group}
		for p, c := range all[plan.Group{Name: g.Group}] {
			found := kmsg.OffsetFetchResponseGroupTopicPartition{Partition: p.Partition, Offset: c.Offset, Metadata: &c.Metadata}
			if unstable[g.Group] && q.RequireStable {
				found.ErrorCode = int16(errcode.UnstableOffsetCommit)
			}
			out.Topics = append(out.Topics, kmsg.OffsetFetchResponseGroupTopic{
				Topic: p.Topic, Partitions: []kmsg.OffsetFetchResponseGroupTopicPartition{found},
			})
		}
		resp.Groups = append(resp.Groups, out)
	}
	return resp
}

// create makes a topic of one partition with ten records. Configs are pairs of key and value.
func (s *fakeSource) create(name string, configs ...string) *fakeTopic {
	t := &fakeTopic{id: newID(), logs: []*fakeLog{{end: 10}}, configs: map[string]string{}}
	for pair := range slices.Chunk(configs, 2) {
		t.configs[pair[0]] = pair[1]
	}
	s.topics[name] = t
	return t
}

func (s *fakeSource) log(topic string) *fakeLog { return s.topics[topic].logs[0] }

func (s *fakeSource) commit(group, topic string, offset int64) {
	s.offsets.Set(plan.Group{Name: group}, kafka.TopicPartition{Topic: topic}, plan.Committed{Offset: offset})
}
