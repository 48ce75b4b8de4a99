package kafkaadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Topic is a topic with its partitions.
type Topic struct {
	Name              string `json:"name"`
	ID                string `json:"id"`
	Internal          bool   `json:"internal"`
	PartitionCount    int    `json:"partition_count"`
	ReplicationFactor int    `json:"replication_factor"`
	UnderReplicated   int    `json:"under_replicated_partitions"`
	Offline           int    `json:"offline_partitions"`
	// Records counts offsets, so it includes transaction markers and compacted records. Measure sets it and SizeBytes.
	Records   *int64 `json:"records"`
	SizeBytes *int64 `json:"size_bytes"`
	// RemoteBytes sums that of the partitions. RemoteUnknown means that one of them has it set.
	RemoteBytes   *int64      `json:"remote_bytes,omitempty"`
	RemoteUnknown bool        `json:"remote_bytes_unknown,omitempty"`
	Partitions    []Partition `json:"partitions,omitempty"`
}

// TopicNames returns the names of topics.
func TopicNames(topics []Topic) []string {
	return lists.Map(topics, func(t Topic) string { return t.Name })
}

// Topics returns the named topics, or all, internal ones included. It costs one request, and another if a replica is
// outside its ISR. Measure adds offsets and sizes.
func (a *Admin) Topics(ctx context.Context, names ...string) ([]Topic, error) {
	topics, refused, err := a.metadata(ctx, names)
	a.discountAdding(ctx, topics)
	return topics, errors.Join(append(refused, err)...)
}

// addingTimeout is short, because topics must be listed while the controllers are away.
const addingTimeout = time.Second

// discountAdding corrects the topics for running reassignments. While a partition moves from the nodes 1,2,3 to 1,2,4, Metadata lists four
// replicas with three in sync, just as if one lagged. The topic should still show a replication factor of 3, and no under-replicated
// partition. So the controller is asked which replicas are being added. If it does not answer, a partition's replicas outside the ISR count
// as being added, provided that the ISR is as large as the topic's replication factor.
func (a *Admin) discountAdding(ctx context.Context, topics []Topic) {
	incomplete := func(p Partition) bool { return len(p.ISR) < len(p.Replicas) }
	if !slices.ContainsFunc(topics, func(t Topic) bool { return slices.ContainsFunc(t.Partitions, incomplete) }) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, addingTimeout)
	defer cancel()
	running, err := a.runningMoves(ctx)
	moves := indexOf(running)
	for i := range topics {
		t := &topics[i]
		for j := range t.Partitions {
			p := &t.Partitions[j]
			m, moving := moves[p.key()]
			if moving {
				t.ReplicationFactor = min(t.ReplicationFactor, len(m.From))
			}
			if p.Leader < 0 || !incomplete(*p) || len(without(p.OutOfSync(), p.OfflineReplicas)) == 0 {
				continue
			}
			if moving {
				p.AddingReplicas = without(without(m.To, m.From), p.ISR)
			} else if err != nil && len(p.ISR) >= t.ReplicationFactor {
				p.AddingReplicas = p.OutOfSync()
			}
			if len(p.OutOfSync()) == 0 {
				t.UnderReplicated--
			}
		}
	}
}

func (a *Admin) metadata(ctx context.Context, names []string) (topics []Topic, refused []error, err error) {
	req := &kmsg.MetadataRequest{AllowAutoTopicCreation: false}
	for _, name := range lists.Distinct(names) {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	resp, err := req.RequestWith(ctx, a.client)
	if err != nil {
		return nil, nil, err
	}
	for _, rt := range resp.Topics {
		t := Topic{Name: deref(rt.Topic), ID: uuid.UUID(rt.TopicID).String(), Internal: rt.IsInternal, PartitionCount: len(rt.Partitions)}
		t.Internal = t.Internal || t.Name == internaltopic.RemoteLogShard.Topic() // which brokers do not flag
		if rt.ErrorCode != 0 {
			refused = append(refused, topicError(t.Name, kerr.ErrorForCode(rt.ErrorCode), ""))
			continue
		}
		for i, p := range rt.Partitions {
			t.Partitions = append(t.Partitions, Partition{
				TopicPartition: TopicPartition{t.Name, p.Partition}, TopicID: rt.TopicID,
				Leader: p.Leader, LeaderEpoch: p.LeaderEpoch, Replicas: p.Replicas, ISR: p.ISR, OfflineReplicas: p.OfflineReplicas,
			})
			if i == 0 || len(p.Replicas) < t.ReplicationFactor { // a partition that is moving has more
				t.ReplicationFactor = len(p.Replicas)
			}
			if p.Leader < 0 {
				t.Offline++
			} else if len(p.ISR) < len(p.Replicas) {
				t.UnderReplicated++
			}
		}
		sortByPartition(t.Partitions)
		topics = append(topics, t)
	}
	slices.SortFunc(topics, func(a, b Topic) int { return cmp.Compare(a.Name, b.Name) })
	return topics, refused, nil
}

// checkCoordinators fails if an internal topic is partly offline. Brokers leave what is stored there out of their lists, without an error.
func (a *Admin) checkCoordinators(ctx context.Context, kind internaltopic.ShardKind) error {
	topics, _ := a.Topics(ctx, kind.Topic()) // it may not exist yet, or be hidden from the user
	if len(topics) == 0 || topics[0].Offline == 0 {
		return nil
	}
	t := topics[0]
	return &Error{kerr.CoordinatorNotAvailable, fmt.Sprintf("the list is incomplete: %d of the %d partitions of %s have no leader", t.Offline, t.PartitionCount, t.Name)}
}

func topicError(name string, err error, message string) error {
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return NoTopicError{name}
	}
	return about("topic", name, withMessage(err, message))
}

// HasAtMost reports whether a topic is known to have no more than so many bytes on its leaders' disks.
func (a *Admin) HasAtMost(ctx context.Context, topic string, bytes int64) bool {
	if _, operations := a.clusterOperations(ctx); !grants(operations, kmsg.ACLOperationDescribe) {
		return false
	}
	partitions, err := a.Partitions(ctx, Selection{Topic: topic})
	if err != nil {
		return false
	}
	sizes := a.replicaSizes(ctx, partitions)
	total := new(int64)
	for _, p := range partitions {
		total = sum(total, lookup(sizes, replicaKey{p.key(), p.Leader}))
	}
	return total != nil && *total <= bytes
}

// StoredBytes ranks topics by size in both tiers; nil if neither is known.
func (t Topic) StoredBytes() *int64 {
	if t.RemoteBytes == nil {
		return t.SizeBytes
	}
	return new(deref(t.SizeBytes) + *t.RemoteBytes)
}

// TopicSpec says how to create topics. Zero means the cluster's default.
type TopicSpec struct {
	Partitions        int32
	ReplicationFactor int16
	Configs           map[string]string
	// IfNotExists skips topics that exist.
	IfNotExists  bool
	ValidateOnly bool
}

// CreatedTopic is a new topic with the defaults filled in.
type CreatedTopic struct {
	Name              string `json:"name"`
	PartitionCount    int32  `json:"partition_count"`
	ReplicationFactor int16  `json:"replication_factor"`
}

// CreateTopics creates topics that are all alike.
func (a *Admin) CreateTopics(ctx context.Context, spec TopicSpec, names ...string) ([]CreatedTopic, error) {
	specs := lists.Index(names, func(name string) (string, TopicSpec) { return name, spec })
	created, refused, err := a.CreateEach(ctx, specs, spec.ValidateOnly)
	maps.DeleteFunc(refused, func(_ string, err error) bool { return spec.IfNotExists && errors.Is(err, kerr.TopicAlreadyExists) })
	return created, errors.Join(err, refused.Err())
}

// CreateEach creates topics, each with its own partitions, replicas and configs. Sizes and times may have units.
func (a *Admin) CreateEach(ctx context.Context, specs map[string]TopicSpec, validateOnly bool) (created []CreatedTopic, refused Refusals, err error) {
	const assumedPartitions = 50 // for the cluster's default, which is not known
	refused = Refusals{}
	// records estimates the metadata records of a new topic: one for itself, and one for each partition and each config.
	records := func(name string) int {
		return 1 + int(cmp.Or(specs[name].Partitions, assumedPartitions)) + len(specs[name].Configs)
	}
	for names := range chunks(sortedKeys(specs), records) {
		req := kmsg.NewPtrCreateTopicsRequest()
		req.ValidateOnly = validateOnly
		for _, name := range names {
			topic, err := specs[name].request(name)
			refused.add(name, err)
			if err == nil {
				req.Topics = append(req.Topics, topic)
			}
		}
		resp, err := req.RequestWith(ctx, a.client)
		if err != nil {
			return created, refused, err
		}
		for _, t := range resp.Topics {
			refused.add(t.Topic, topicError(t.Topic, kerr.ErrorForCode(t.ErrorCode), deref(t.ErrorMessage)))
			if t.ErrorCode == 0 {
				created = append(created, CreatedTopic{t.Topic, t.NumPartitions, t.ReplicationFactor})
			}
		}
	}
	slices.SortFunc(created, func(a, b CreatedTopic) int { return cmp.Compare(a.Name, b.Name) })
	if !validateOnly && len(created) > 0 {
		a.awaitTopic(ctx, created[len(created)-1].Name)
	}
	return created, refused, nil
}

func (s TopicSpec) request(name string) (kmsg.CreateTopicsRequestTopic, error) {
	t := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: cmp.Or(s.Partitions, -1), ReplicationFactor: cmp.Or(s.ReplicationFactor, -1)}
	for _, key := range sortedKeys(s.Configs) {
		value, err := PlainValue(key, s.Configs[key])
		if err != nil {
			return t, err
		}
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	return t, nil
}

// awaitTopic gives Apache Kafka's brokers a moment to learn of a topic that their controller has created.
func (a *Admin) awaitTopic(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(ctx, detailTimeout)
	defer cancel()
	for {
		if _, err := a.Topics(ctx, name); !errors.Is(err, kerr.UnknownTopicOrPartition) || lifecycle.Sleep(ctx, 20*time.Millisecond) != nil {
			return
		}
	}
}

// CheckOrdinary fails for a topic in which the cluster keeps its own state. It goes by the name, which is the same in every Kafka.
func CheckOrdinary(topics ...string) error {
	for _, name := range topics {
		if internaltopic.ShardKindOf(name) != internaltopic.NoShard {
			return fmt.Errorf("topic %q is internal, and the state that the cluster keeps in it would be lost", name)
		}
	}
	return nil
}

// DeleteTopics deletes topics.
func (a *Admin) DeleteTopics(ctx context.Context, names ...string) (deleted []string, err error) {
	results, err := a.kadm.DeleteTopics(ctx, lists.Distinct(names)...)
	errs := []error{err}
	for _, name := range sortedKeys(results) {
		r := results[name]
		if r.Err == nil {
			deleted = append(deleted, r.Topic)
		}
		errs = append(errs, topicError(r.Topic, r.Err, r.ErrMessage))
	}
	return deleted, errors.Join(errs...)
}

// GrowTopic raises a topic's partition count to total.
func (a *Admin) GrowTopic(ctx context.Context, name string, total int32, validateOnly bool) error {
	grow := a.kadm.UpdatePartitions
	if validateOnly {
		grow = a.kadm.ValidateUpdatePartitions
	}
	results, err := grow(ctx, int(total), name)
	if err != nil {
		return err
	}
	return topicError(name, results[name].Err, results[name].ErrMessage)
}

// Trim is the deletion of a partition's oldest records.
type Trim struct {
	TopicPartition
	OldStartOffset int64 `json:"old_start_offset"`
	NewStartOffset int64 `json:"new_start_offset"`
	EndOffset      int64 `json:"end_offset"`
}

// PlanTrim returns what deleting the records before a position would do.
func (a *Admin) PlanTrim(ctx context.Context, before Position, selections ...Selection) ([]Trim, error) {
	if t, ok := before.Time(); ok && time.Until(t) > time.Minute { // a mistyped year would delete everything
		return nil, fmt.Errorf("%s is in the future; to delete all records, say end", t.Format(time.RFC3339))
	}
	if len(selections) == 0 { // No selection would mean every topic.
		return nil, errors.New("name the topics to trim")
	}
	partitions, err := a.Partitions(ctx, selections...)
	if err != nil {
		return nil, err
	}
	bounds, err := a.Bounds(ctx, partitions, ReadUncommitted)
	if err != nil {
		return nil, err
	}
	offsets, err := a.Resolve(ctx, partitions, bounds, before)
	var plan []Trim
	for tp, offset := range offsets {
		// Clamping a mistyped offset would delete everything.
		if before.After(bounds.End[tp]) {
			return nil, tp.wrap(fmt.Errorf("offset %d is past the end, %d; to delete all records, say end", before.n, bounds.End[tp]))
		}
		plan = append(plan, Trim{tp, bounds.Start[tp], offset, bounds.End[tp]})
	}
	return sortByPartition(plan), err
}

// Trim deletes records for good.
func (a *Admin) Trim(ctx context.Context, plan []Trim) error {
	var offsets kadm.Offsets
	for _, t := range plan {
		offsets.AddOffset(t.Topic, t.Partition, t.NewStartOffset, -1)
	}
	results, err := a.kadm.DeleteRecords(ctx, offsets)
	errs := []error{err}
	var unexplained []string
	for _, r := range results.Sorted() {
		if errors.Is(r.Err, kerr.PolicyViolation) {
			unexplained = append(unexplained, r.Topic)
		} else {
			errs = append(errs, TopicPartition{r.Topic, r.Partition}.wrap(withMessage(r.Err, "")))
		}
	}
	return errors.Join(append(errs, a.explainRefusedTrims(ctx, lists.Distinct(unexplained)))...)
}

// explainRefusedTrims looks for the reason of each POLICY_VIOLATION, for which the response has no room.
func (a *Admin) explainRefusedTrims(ctx context.Context, topics []string) error {
	const anyReason = "it cannot be trimmed: it may be compacted, protected from deletion or a mirror, or its tenant may be read-only"
	reasons, _ := a.predictRefusals(ctx, Trimming, topics) // The refusal stands without a reason too.
	return errors.Join(lists.Map(topics, func(topic string) error {
		if err := reasons[topic]; err != nil {
			return err
		}
		return topicError(topic, kerr.PolicyViolation, anyReason)
	})...)
}

// NoTopicError is UNKNOWN_TOPIC_OR_PARTITION for a whole topic.
type NoTopicError struct{ Topic string }

func (e NoTopicError) Error() string { return e.Unwrap().Error() }

// Unwrap returns the refusal with its code.
func (e NoTopicError) Unwrap() error {
	return &Error{kerr.UnknownTopicOrPartition, fmt.Sprintf("there is no topic %q", e.Topic)}
}
