package syncer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/mirroring/internal/plan"
	"chancery.example/chancery.git/services/mirroring/internal/source"
)

// itemsPerRequest bounds the topics, groups or changes in one request.
const itemsPerRequest = 200

// connection is a client of a link's source.
type connection interface {
	kmsg.Requestor
	RequestSharded(ctx context.Context, req kmsg.Request) []kgo.ResponseShard
	Close()
	// brokers returns those that the source has listed.
	brokers() []kmsg.Requestor
	// mechanism is that of the login; empty for none.
	mechanism() string
}

type client struct{ *kgo.Client }

func openClient(credentialsDir string, link *mirror.Link) (connection, error) {
	// Few retries: the next round is one too, and the other partitions and groups wait meanwhile.
	c, err := source.Open(credentialsDir, link, kgo.RequestRetries(2), kgo.MetadataMinAge(time.Second),
		kgo.RetryBackoffFn(func(int) time.Duration { return 2 * fastPoll }))
	if err != nil {
		return nil, err
	}
	return client{c}, nil
}

func (c client) brokers() (all []kmsg.Requestor) {
	for _, b := range c.DiscoveredBrokers() {
		all = append(all, b)
	}
	return all
}

func (c client) mechanism() string {
	if logins, _ := c.OptValue(kgo.SASL).([]sasl.Mechanism); len(logins) > 0 {
		return logins[0].Name()
	}
	return ""
}

// remote is a link's source.
type remote struct{ connection }

func (r *remote) connect(open func(*mirror.Link) (connection, error), link *mirror.Link) (err error) {
	if r.connection == nil {
		r.connection, err = open(link)
	}
	return err
}

func (r *remote) disconnect() {
	if r.connection != nil {
		r.Close()
		r.connection = nil
	}
}

// needsNewClient reports whether a failure calls for one, which starts from the bootstrap servers, and sees a login that was turned
// on or off.
func needsNewClient(err error) bool {
	return errors.Is(err, source.ErrReopen) || errors.Is(err, source.ErrOtherCluster) || errcode.Of(err) == errcode.InconsistentClusterId
}

// change asks a Chancery for changes, and returns the refusal of each.
func (r remote) change(ctx context.Context, changes []mirror.Change) ([]error, error) {
	req := mirror.Request(false, changes...)
	resp, err := r.Request(ctx, req)
	if err != nil {
		return nil, err
	}
	return mirror.Refusals(req, resp)
}

// Request implements kmsg.Requestor, with a limit on the time.
func (r remote) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	resp, err := r.connection.Request(ctx, req)
	if err != nil {
		return nil, fmt.Errorf("%s at the source: %w", kmsg.NameForKey(req.Key()), err)
	}
	return resp, nil
}

// askEach sends each broker its part of a request. It returns the answers that came, and the first failure.
func askEach[R kmsg.Response](ctx context.Context, r remote, req kmsg.Request) (answers []R, err error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	for _, shard := range r.RequestSharded(ctx, req) {
		if answer, ok := shard.Resp.(R); ok {
			answers = append(answers, answer)
		}
		if shard.Err != nil && err == nil {
			err = fmt.Errorf("%s at the source: %w", kmsg.NameForKey(req.Key()), shard.Err)
		}
	}
	return answers, err
}

// refusal returns the error of a response's fields, or nil.
func refusal(code int16, message *string) error {
	if code != 0 && message != nil && *message != "" {
		return errcode.Code(code).Errorf("%.500s", *message)
	}
	return errcode.Code(code).Err()
}

// versions returns the highest version of each API that the source has.
func (r remote) versions(ctx context.Context) (map[kmsg.Key]int16, error) {
	resp, err := kmsg.NewPtrApiVersionsRequest().RequestWith(ctx, r)
	if err != nil {
		return nil, err
	}
	highest := map[kmsg.Key]int16{}
	for _, k := range resp.ApiKeys {
		highest[kmsg.Key(k.ApiKey)] = k.MaxVersion
	}
	return highest, refusal(resp.ErrorCode, nil)
}

// sourceTopics has topics by name.
type sourceTopics map[string]plan.SourceTopic

// hasAny reports whether one of the topics exists.
func (s sourceTopics) hasAny() bool {
	for _, t := range s {
		if t.Code == errcode.None {
			return true
		}
	}
	return false
}

// describeTopics returns the named topics, or all for nil, and the cluster's id. Telling the link's rights costs the source more.
func describeTopics(
	ctx context.Context, broker kmsg.Requestor, link *mirror.Link, names []string, rights bool,
) (sourceTopics, string, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.AllowAutoTopicCreation = false
	req.IncludeTopicAuthorizedOperations = rights
	if names != nil {
		req.Topics = make([]kmsg.MetadataRequestTopic, len(names))
		for i := range names {
			req.Topics[i].Topic = &names[i]
		}
	}
	resp, err := source.Metadata(ctx, broker, link, req)
	if err != nil {
		return nil, "", err
	}
	topics := make(sourceTopics, len(resp.Topics))
	for _, t := range resp.Topics {
		if t.Topic == nil {
			continue
		}
		topic := plan.SourceTopic{
			Name: *t.Topic, ID: plan.TopicID(t.TopicID), Internal: t.IsInternal, Code: errcode.Code(t.ErrorCode),
			Epochs: make([]int32, len(t.Partitions)),
		}
		if topic.Code == errcode.None && len(t.Partitions) == 0 {
			topic.Code = errcode.LeaderNotAvailable
		}
		if rights && t.AuthorizedOperations > 0 { // Otherwise the source does not tell.
			topic.Denied = ^t.AuthorizedOperations
		}
		for i, p := range t.Partitions {
			if i == 0 || len(p.Replicas) < topic.Replicas {
				topic.Replicas = len(p.Replicas)
			}
			if p.Partition >= 0 && int(p.Partition) < len(topic.Epochs) {
				topic.Epochs[p.Partition] = p.LeaderEpoch
			}
		}
		topics[topic.Name] = topic
	}
	return topics, *resp.ClusterID, nil
}

// configs returns the configs of topics or groups, and why each of the others has none.
func (r remote) configs(ctx context.Context, kind kmsg.ConfigResourceType, names []string) (map[string]plan.Described, map[string]error) {
	configs := map[string]plan.Described{}
	failures := map[string]error{}
	var err error
	for some := range slices.Chunk(names, itemsPerRequest) {
		req := kmsg.NewPtrDescribeConfigsRequest()
		for _, name := range some {
			req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kind, ResourceName: name})
		}
		var resp *kmsg.DescribeConfigsResponse
		resp, err = req.RequestWith(ctx, r)
		if err != nil {
			break
		}
		for _, x := range resp.Resources {
			if x.ErrorCode != 0 {
				failures[x.ResourceName] = refusal(x.ErrorCode, x.ErrorMessage)
			} else {
				configs[x.ResourceName] = described(x.Configs)
			}
		}
	}
	for _, name := range names {
		if configs[name].Effective == nil && failures[name] == nil {
			failures[name] = orNoAnswer(err)
		}
	}
	return configs, failures
}

func described(configs []kmsg.DescribeConfigsResponseResourceConfig) plan.Described {
	d := plan.Described{Effective: map[string]string{}, Own: map[string]string{}}
	for _, c := range configs {
		if c.Value == nil {
			continue
		}
		d.Effective[c.Name] = *c.Value
		if c.Source == kmsg.ConfigSourceDynamicTopicConfig || c.Source == kmsg.ConfigSourceGroupConfig {
			d.Own[c.Name] = *c.Value
		}
	}
	return d
}

var errNoAnswer = errors.New("there was no answer")

func orNoAnswer(err error) error { return cmp.Or(err, errNoAnswer) }

// offsets has an offset for each of some partitions.
type offsets = map[kafka.TopicPartition]int64

// listOffsets returns the offsets that it finds for a time, mirror.Earliest or mirror.Latest, and the first failure. The offset is
// -1 if no record is as late as the time. A topic that was deleted since the source listed it has none, which is no failure of the link.
func (r remote) listOffsets(ctx context.Context, partitions []kafka.TopicPartition, atMs int64, isolation int8) (offsets, error) {
	found := make(offsets, len(partitions))
	if len(partitions) == 0 {
		return found, nil
	}
	req := kmsg.NewPtrListOffsetsRequest()
	req.IsolationLevel = isolation
	for topic, numbers := range byTopic(partitions) {
		t := kmsg.ListOffsetsRequestTopic{Topic: topic}
		for _, n := range numbers {
			p := kmsg.NewListOffsetsRequestTopicPartition()
			p.Partition = n
			p.Timestamp = atMs
			t.Partitions = append(t.Partitions, p)
		}
		req.Topics = append(req.Topics, t)
	}
	answers, err := askEach[*kmsg.ListOffsetsResponse](ctx, r, req)
	for _, resp := range answers {
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				key := kafka.TopicPartition{Topic: t.Topic, Partition: p.Partition}
				if p.ErrorCode == 0 {
					found[key] = p.Offset
				} else if err == nil && errcode.Code(p.ErrorCode) != errcode.UnknownTopicOrPartition {
					err = fmt.Errorf("the offsets of %s at the source: %w", key, refusal(p.ErrorCode, nil))
				}
			}
		}
	}
	return found, err
}

func byTopic(partitions []kafka.TopicPartition) map[string][]int32 {
	numbers := map[string][]int32{}
	for _, p := range partitions {
		numbers[p.Topic] = append(numbers[p.Topic], p.Partition)
	}
	return numbers
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
