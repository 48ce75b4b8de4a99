package copier

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/uuid"
)

const roundTrip = 60 * time.Millisecond

// fakeTopic is a range of the world's partitions.
type fakeTopic struct {
	name              string
	id                uuid.UUID
	state             mirror.Topic
	first, partitions int32
}

// fakeTenants has a topic for each tenant, with the same name and id in both clusters. Its methods accept nil.
type fakeTenants struct {
	topics []fakeTopic
	// hanging is the topic whose appends take nine seconds.
	hanging uuid.UUID
}

// withTenants gives each tenant so many partitions, all of which the source's broker 0 leads.
func (w *world) withTenants(partitions ...int32) {
	w.tenants = new(fakeTenants)
	first := int32(0)
	for i, count := range partitions {
		t := fakeTopic{name: fmt.Sprintf("_t%06d-t", i), id: uuid.UUID{9, byte(i >> 8), byte(i)}, state: w.state, first: first, partitions: count}
		t.state.SourceID = t.id.String()
		w.tenants.topics = append(w.tenants.topics, t)
		first += count
	}
	for _, l := range w.source.logs {
		l.leader = 0
	}
}

func (w *world) topics() []fakeTopic {
	if w.tenants != nil {
		return w.tenants.topics
	}
	return []fakeTopic{{name: topicName, id: uuid.UUID{9}, state: w.state, partitions: int32(len(w.logs))}}
}

// flat returns the world's number of a partition.
func (f *fakeTenants) flat(id uuid.UUID, partition int32) int32 {
	if f == nil {
		return partition
	}
	return f.topics[int(id[1])<<8|int(id[2])].first + partition
}

func (f *fakeTenants) topicOf(flat int32) fakeTopic {
	return f.topics[slices.IndexFunc(f.topics, func(t fakeTopic) bool { return flat < t.first+t.partitions })]
}

func (f *fakeTenants) appendTime(id uuid.UUID) time.Duration {
	if f != nil && id == f.hanging {
		return 9 * time.Second
	}
	return 0
}

// tenantsBroker is a distant broker that shows the source's one topic as those of the tenants.
type tenantsBroker struct{ *fakeBroker }

func (b tenantsBroker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	time.Sleep(roundTrip / 2)
	defer time.Sleep(roundTrip / 2)
	switch req := req.(type) {
	case *kmsg.FetchRequest:
		return b.fetchFlat(ctx, *req)
	case *kmsg.MetadataRequest:
		return b.metadata(), nil
	}
	return req.ResponseKind(), nil
}

func (b tenantsBroker) metadata() (resp *kmsg.MetadataResponse) {
	b.w.do(func() { resp = b.w.source.metadata() })
	all := resp.Topics[0].Partitions
	resp.Topics = nil
	for _, t := range b.w.tenants.topics {
		partitions := all[t.first:][:t.partitions]
		for i := range partitions {
			partitions[i].Partition -= t.first
		}
		resp.Topics = append(resp.Topics, kmsg.MetadataResponseTopic{Topic: &t.name, TopicID: t.id, Partitions: partitions})
	}
	return resp
}

func (b tenantsBroker) fetchFlat(ctx context.Context, req kmsg.FetchRequest) (kmsg.Response, error) {
	tenants := b.w.tenants
	var flat kmsg.FetchRequestTopic
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			p.Partition = tenants.flat(t.TopicID, p.Partition)
			flat.Partitions = append(flat.Partitions, p)
		}
	}
	req.Topics = []kmsg.FetchRequestTopic{flat}
	for _, t := range req.ForgottenTopics {
		t.Partitions[0] = tenants.flat(t.TopicID, t.Partitions[0])
	}
	answered, err := b.fakeBroker.Request(ctx, &req)
	if err != nil {
		return nil, err
	}
	resp := answered.(*kmsg.FetchResponse)
	all := resp.Topics
	resp.Topics = nil
	for _, flat := range all {
		for _, p := range flat.Partitions {
			t := tenants.topicOf(p.Partition)
			p.Partition -= t.first
			resp.Topics = append(resp.Topics, kmsg.FetchResponseTopic{TopicID: t.id, Partitions: []kmsg.FetchResponseTopicPartition{p}})
		}
	}
	return resp, nil
}

// copiedBytes returns what a tenant's logs have here.
func (w *world) copiedBytes(tenant int) (bytes int) {
	t := w.tenants.topics[tenant]
	w.do(func() {
		for _, l := range w.logs[t.first:][:t.partitions] {
			for _, batch := range l.batches {
				bytes += len(batch)
			}
		}
	})
	return bytes
}
