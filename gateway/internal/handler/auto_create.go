package handler

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/services/access/audit"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// autoCreateGather is how long a topic's creation waits for others that are asked for at the same time. It is well below
// the pause after which clients ask again, and then find the topic.
const autoCreateGather = 50 * time.Millisecond

// maxAutoCreations bounds the topics of a tenant that are being created, since that outlives the request and its memory. The
// others are created when the client asks again.
const maxAutoCreations = 1000

// topicCreation tracks the topics being auto-created, so that many clients asking for one topic cause one request to the
// controller.
type topicCreation struct {
	mu sync.Mutex
	// inFlight has a channel for each topic, which is closed when the attempt to create it is over.
	inFlight map[string]chan struct{}
	counts   map[tenant.Prefix]int
}

// begin returns the names that nobody is creating yet, for which the caller must call end, and the channels of those that anybody is.
func (c *topicCreation) begin(names []string) (mine []string, done []chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range names {
		if owner := tenant.PrefixOf(n); c.inFlight[n] == nil {
			if c.counts[owner] >= maxAutoCreations && !internaltopic.Is(n) {
				continue
			}
			c.counts[owner]++
			c.inFlight[n] = make(chan struct{})
			mine = append(mine, n)
		}
		done = append(done, c.inFlight[n])
	}
	return mine, done
}

func (c *topicCreation) end(names []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range names {
		close(c.inFlight[n])
		delete(c.inFlight, n)
		owner := tenant.PrefixOf(n)
		c.counts[owner]--
		if c.counts[owner] == 0 {
			delete(c.counts, owner)
		}
	}
}

// createUnknown auto-creates the unknown topics of a Metadata response. As in Kafka, the response does not wait.
func (h *Handlers) createUnknown(ctx context.Context, r *Request, resp *kmsg.MetadataResponse) {
	if h.checkNewTopics(r) != nil {
		return
	}
	var names []string
	for _, t := range resp.Topics {
		// A consumer of a topic that is no longer shared with its tenant must not create an empty one under that name.
		if t.ErrorCode == int16(errcode.UnknownTopicOrPartition) && !metadata.OfEndedShare(h.Image(), *t.Topic) {
			names = append(names, *t.Topic)
		}
	}
	h.startCreation(ctx, r, names, autoCreateGather)
}

// startCreation creates, after a pause, the topics that nobody is creating yet. It returns a completion channel for each name.
func (h *Handlers) startCreation(ctx context.Context, r *Request, names []string, pause time.Duration) []chan struct{} {
	names, done := h.creating.begin(names)
	if len(names) == 0 {
		return done
	}
	// Creation outlives the request and the connection, whose groups a new login may change meanwhile.
	c := r.Conn
	conn := &inbound.Conn{Listener: c.Listener, Host: c.Host, Principal: c.Principal, Groups: c.Groups, Tenant: c.Tenant}
	r = &Request{Key: r.Key, ClientID: r.ClientID, Conn: conn, Quota: r.Quota}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), h.config.RequestTimeout)
	time.AfterFunc(pause, func() {
		defer cancel()
		defer h.creating.end(names)
		h.createNow(ctx, r, names)
	})
	return done
}

func (h *Handlers) createNow(ctx context.Context, r *Request, names []string) {
	q := kmsg.NewPtrCreateTopicsRequest()
	q.SetVersion(h.byKey[q.Key()].Max)
	for _, name := range names {
		q.Topics = append(q.Topics, h.autoTopic(name))
	}
	resp, err := h.createFor(ctx, r, q)
	if err != nil {
		h.Logger.Warn("cannot auto-create topics", "topics", names, "error", err)
		return
	}
	for _, t := range resp.Topics {
		if code := errcode.Code(t.ErrorCode); code != errcode.None && code != errcode.TopicAlreadyExists {
			h.Logger.Warn("cannot auto-create a topic", "topic", t.Topic, "code", code.Name(), "reason", *cmp.Or(t.ErrorMessage, new(code.Message())))
		}
	}
}

// createFor creates the topics that a client's request has made necessary.
func (h *Handlers) createFor(ctx context.Context, cause *Request, q *kmsg.CreateTopicsRequest) (*kmsg.CreateTopicsResponse, error) {
	q.TimeoutMillis = int32(h.config.RequestTimeout.Milliseconds())
	r := &Request{Key: q.Key(), Version: q.Version, Body: q.AppendTo(nil), ClientID: cause.ClientID, Conn: cause.Conn, Quota: cause.Quota}
	sender := r.Sender()
	sender.Via = h.byKey[cause.Key].Name
	change := h.Audit.Begin(sender, h.Image(), audit.Request{Key: r.Key, Version: r.Version, Body: r.Body})
	body, err := h.forward(ctx, r, q, r.Body)
	change.End(body)
	resp := &kmsg.CreateTopicsResponse{Version: q.Version}
	if err == nil {
		err = resp.ReadFrom(body)
	}
	return resp, err
}

// autoTopic describes an auto-created topic. Internal topics have their own settings. Others use the cluster's defaults, or
// this gateway's where the controllers' files have none.
func (h *Handlers) autoTopic(name string) kmsg.CreateTopicsRequestTopic {
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic = name
	t.NumPartitions = -1
	t.ReplicationFactor = -1
	node := h.Configs()
	if spec, ok := internaltopic.For(name, node); ok {
		t.NumPartitions = spec.Partitions
		t.ReplicationFactor = spec.ReplicationFactor
		for _, key := range slices.Sorted(maps.Keys(spec.Configs)) {
			value := spec.Configs[key]
			t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
		}
		return t
	}
	for _, defaults := range []*configdef.Node{h.Node, node} {
		if configdef.NumPartitions.IsSet(defaults) {
			t.NumPartitions = int32(configdef.NumPartitions.Of(defaults))
		}
		if configdef.DefaultReplicationFactor.IsSet(defaults) {
			t.ReplicationFactor = int16(configdef.DefaultReplicationFactor.Of(defaults))
		}
	}
	return t
}
