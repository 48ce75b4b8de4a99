package handler

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
)

// autoCreateGather is how long a topic's creation waits for others that are asked for at the same time. It is well below
// the pause after which clients ask again, and then find the topic.
const autoCreateGather = 50 * time.Millisecond

// topicCreation tracks the topics being auto-created, so that many clients asking for one topic cause one request to the
// controller.
type topicCreation struct {
	mu sync.Mutex
	// inFlight has a channel for each topic, which is closed when the attempt to create it is over.
	inFlight map[string]chan struct{}
}

// begin returns the names that nobody is creating yet, for which the caller must call end, and the channels of all names.
func (c *topicCreation) begin(names []string) (mine []string, done []chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range names {
		if c.inFlight[n] == nil {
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
	}
}

// createUnknown has the topics made that a Metadata response says are unknown. As in Kafka the response does not wait for
// them.
func (h *Handlers) createUnknown(ctx context.Context, r *Request, resp *kmsg.MetadataResponse) {
	var names []string
	for _, t := range resp.Topics {
		if t.ErrorCode == int16(errcode.UnknownTopicOrPartition) {
			names = append(names, *t.Topic)
		}
	}
	h.startCreation(ctx, r, names, autoCreateGather)
}

// createTopics has the controller make topics with the settings that auto-creation gives them, internal topics with their
// own, and returns when this gateway knows them, they failed, or ctx ends; the controller goes on in the last case.
func (h *Handlers) createTopics(ctx context.Context, r *Request, names []string) {
	for _, done := range h.startCreation(ctx, r, names, 0) {
		select {
		case <-done:
		case <-ctx.Done():
		}
	}
}

// startCreation makes the topics that nobody is making yet, after a pause, and gives what is closed when it is done.
func (h *Handlers) startCreation(ctx context.Context, r *Request, names []string, pause time.Duration) []chan struct{} {
	names, done := h.creating.begin(names)
	if len(names) == 0 {
		return done
	}
	// The request is over before the topics are made; they are wanted also when the client has gone meanwhile.
	r = &Request{ClientID: r.ClientID, Conn: r.Conn}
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
	q.TimeoutMillis = int32(h.config.RequestTimeout.Milliseconds())
	for _, name := range names {
		q.Topics = append(q.Topics, h.autoTopic(name))
	}
	r.Key, r.Version = q.Key(), q.Version
	e := h.envelope(r, q.AppendTo(nil))
	reply, err := h.Controller.Handle(ctx, e)
	if err != nil {
		h.Logger.Warn("topics that were asked for could not be made", "topics", names, "error", err)
		return
	}
	resp := kmsg.NewPtrCreateTopicsResponse()
	resp.SetVersion(q.Version)
	if err := resp.ReadFrom(reply.GetBody()); err != nil {
		h.Logger.Error("the controller's answer to CreateTopics is broken", "error", err)
		return
	}
	for _, t := range resp.Topics {
		if code := errcode.Code(t.ErrorCode); code != errcode.None && code != errcode.TopicAlreadyExists {
			h.Logger.Warn("a topic that was asked for could not be made", "topic", t.Topic, "code", code.Name())
		}
	}
	h.awaitReply(ctx, reply)
}

// autoTopic is how a topic is made that nobody has configured: an internal one has its own settings, others those that this
// gateway's configuration gives, or else the controller's.
func (h *Handlers) autoTopic(name string) kmsg.CreateTopicsRequestTopic {
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = name, -1, -1
	node := h.config.Node
	if spec, ok := internaltopic.For(name, node); ok {
		t.NumPartitions, t.ReplicationFactor = spec.Partitions, spec.ReplicationFactor
		for _, key := range slices.Sorted(maps.Keys(spec.Configs)) {
			value := spec.Configs[key]
			t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
		}
		return t
	}
	if node.IsSet("num.partitions") {
		t.NumPartitions = int32(node.Int("num.partitions"))
	}
	if node.IsSet("default.replication.factor") {
		t.ReplicationFactor = int16(node.Int("default.replication.factor"))
	}
	return t
}
