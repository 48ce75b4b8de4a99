package copier

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/base/backoff"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/mirroring/internal/source"
)

// routingInterval is how often all leaders are looked up. Fetch errors reveal changes sooner, except for a paused partition
// and for sources that fence no request.
const routingInterval = 30 * time.Second

// firstMetadataWithFetchIDs is the version of Metadata that came with Fetch by topic id.
const firstMetadataWithFetchIDs = 12

// routing finds out, with Metadata requests, which of the source's brokers leads each partition. One request is in flight at a time. It
// names the wanted topics: those with a partition that has lost its broker or doubts it, and all of them once in each routingInterval.
type routing struct {
	client connection
	wanted map[*topic]bool
	busy   bool
	// generation grows when the client is closed.
	generation int
	// failures counts the requests that have failed in a row, and err is the last error. No request is sent before retryAt. allAt is when
	// all topics were last wanted.
	failures       int
	retryAt, allAt time.Time
	err            error
	// byName says that fetches cannot name topic ids.
	byName bool
}

func (r *routing) want(t *topic) {
	if r.wanted == nil {
		r.wanted = map[*topic]bool{}
	}
	r.wanted[t] = true
}

func (l *link) closeRouting() {
	if r := &l.routing; r.client != nil {
		l.jobs.Go(r.client.Close)
	}
	l.routing = routing{generation: l.routing.generation + 1, byName: l.routing.byName}
}

// route asks for the leaders of the topics that need it.
func (l *link) route() {
	r := &l.routing
	if r.busy || l.now.Before(r.retryAt) || l.settings.SourceClusterID == "" {
		return
	}
	if l.now.Sub(r.allAt) >= routingInterval {
		r.allAt = l.now
		for _, t := range l.topics {
			r.want(t)
		}
	}
	if len(r.wanted) == 0 {
		return
	}
	asked := map[string]*topic{}
	names := make([]string, 0, len(r.wanted))
	for t := range r.wanted {
		asked[t.sourceName] = t
		names = append(names, t.sourceName)
	}
	r.wanted = nil
	r.busy = true
	client := r.client
	settings := l.settings
	generation := r.generation
	if client == nil {
		opened, err := l.open(settings, "")
		if err != nil {
			l.routingFailed(err)
			return
		}
		client = opened
		r.client = opened
	}
	l.start(func(ctx context.Context) func() {
		resp, err := source.Metadata(ctx, client, settings, source.MetadataRequest(names...))
		return func() {
			switch {
			case r.generation != generation:
			case err != nil:
				l.routingFailed(err)
			default:
				r.busy = false
				r.failures = 0
				r.err = nil
				r.retryAt = l.now.Add(tickInterval / 2)
				l.routed(resp, asked)
			}
		}
	})
}

// routingFailed also forgets the brokers that the client has learnt, so that it begins again at the link's addresses.
func (l *link) routingFailed(err error) {
	failures := l.routing.failures
	l.closeRouting()
	l.routing.failures = failures + 1
	l.routing.retryAt = l.now.Add(backoff.Jitter(retryBackoff.Delay(failures + 1)))
	l.routing.err = fmt.Errorf("the source does not name its leaders: %w", err)
}

// routed applies a Metadata response: it closes the brokers whose address has changed, and routes the topics that are still mirrored.
func (l *link) routed(resp *kmsg.MetadataResponse, asked map[string]*topic) {
	addresses := map[int32]string{}
	for _, b := range resp.Brokers {
		addresses[b.NodeID] = source.Address(b)
	}
	for id, b := range l.brokers {
		if b.address != addresses[id] {
			l.closeBroker(b)
		}
	}
	answers := map[string]*kmsg.MetadataResponseTopic{}
	for i := range resp.Topics {
		if there := &resp.Topics[i]; there.Topic != nil {
			answers[*there.Topic] = there
			if there.ErrorCode == 0 && (resp.Version < firstMetadataWithFetchIDs || uuid.UUID(there.TopicID).IsZero()) {
				l.fetchByName()
			}
		}
	}
	for name, t := range asked {
		if l.topics[t.here.ID] == t {
			l.routeTopic(t, resp, answers[name], addresses)
		}
	}
}

// fetchByName is for a source that takes no topic ids. Its partitions are examined after each interruption.
func (l *link) fetchByName() {
	if !l.routing.byName {
		l.routing.byName = true
		for _, b := range l.brokers {
			l.closeBroker(b)
		}
	}
}

// routeTopic gives each partition of a topic the broker that the source names as its leader, and pauses those for which there is none.
// there is the source's entry for the topic, or nil. A new leader or leader epoch counts as an interruption, because the source's log may
// have been truncated.
func (l *link) routeTopic(t *topic, resp *kmsg.MetadataResponse, there *kmsg.MetadataResponseTopic, addresses map[int32]string) {
	if there == nil {
		there = &kmsg.MetadataResponseTopic{}
	}
	id := uuid.UUID(there.TopicID)
	err := source.Refusal(there.ErrorCode)
	if err == nil && t.state.SourceID != "" && !id.IsZero() && id.String() != t.state.SourceID {
		err = fmt.Errorf("the source's topic has the id %s, expected %s", id, t.state.SourceID)
	}
	routes := make([]*kmsg.MetadataResponseTopicPartition, len(t.partitions))
	if err == nil {
		for _, p := range t.partitions {
			if p != nil && id != t.sourceID {
				l.setBroker(p, nil) // The session has it under the old id.
			}
		}
		t.sourceID = id
		for i := range there.Partitions {
			if n := there.Partitions[i].Partition; n >= 0 && int(n) < len(routes) {
				routes[n] = &there.Partitions[i]
			}
		}
	}
	for number, p := range t.partitions {
		if p == nil {
			continue
		}
		var b *broker
		failure := err
		route := routes[number]
		if failure == nil && (route == nil || addresses[route.Leader] == "") {
			failure = errors.New("the source's partition has no leader")
		}
		if failure == nil {
			b, failure = l.broker(route.Leader, addresses[route.Leader])
		}
		if failure != nil {
			l.setBroker(p, nil)
			if p.retryAt.IsZero() {
				l.fail(p, failure)
			}
			continue
		}
		if b != p.broker || route.LeaderEpoch != p.routeEpoch {
			l.setBroker(p, b)
			p.routeEpoch = route.LeaderEpoch
			p.fenceEpoch = source.LeaderEpoch(resp, route)
			p.sourceEpoch = max(p.sourceEpoch, route.LeaderEpoch)
			l.interrupted(p)
			l.advance(p)
		}
	}
}
