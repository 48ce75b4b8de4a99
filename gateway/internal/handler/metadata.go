package handler

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/routing"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Metadata (3): nodes, topics, partitions and their leaders.
//
// Version 1 tells null (all topics) from empty (none), 4 lets a client forbid auto-creation, 5 has offline replicas, 7 leader
// epochs, 8 to 10 authorized operations of the cluster, 10 topic ids, 12 asks by id, 13 has a top-level error. The nodes are the
// storage nodes that are not fenced, with addresses of gateways. A topic that is created because it was asked for is unknown in
// the first response, as with Kafka, and there for the next request.

// wantedTopics is what a Metadata request asks for.
type wantedTopics struct {
	all   bool
	names []string
	ids   []uuid.UUID
}

func (h *Handlers) metadata(ctx context.Context, r *Request, req *kmsg.MetadataRequest) (kmsg.Response, error) {
	wanted, code := wantedOf(req)
	if code != errcode.None {
		return api.ErrorResponse(req, code.Err()), nil
	}
	img := h.Image()
	topics := r.Topics(img)
	resp := kmsg.NewPtrMetadataResponse()
	for _, id := range wanted.ids {
		if t := topics.Topic(id); t != nil {
			wanted.names = append(wanted.names, t.Name)
			continue
		}
		unknown := kmsg.NewMetadataResponseTopic()
		unknown.ErrorCode = int16(errcode.UnknownTopicId)
		unknown.TopicID = id
		resp.Topics = append(resp.Topics, unknown)
	}
	operations := r.Version >= 8 && req.IncludeTopicAuthorizedOperations
	if !addTopics(topics, r, resp, wanted, operations) {
		return nil, nil
	}
	if !wanted.all && (r.Version < 4 || req.AllowAutoTopicCreation) && configdef.AutoCreateTopicsEnable.Of(h.Configs()) {
		r.Access.DenyAutoCreation(resp)
		h.createUnknown(ctx, r, resp)
	}
	h.addNodes(img, r, resp, !wanted.all && len(req.Topics) == 0)
	id := img.ClusterID()
	resp.ClusterID = &id
	if r.Version >= 8 && r.Version <= 10 && req.IncludeClusterAuthorizedOperations {
		resp.AuthorizedOperations = acl.ClusterOperations
	}
	return resp, nil
}

// wantedOf sorts out the topics of a request, each once.
func wantedOf(req *kmsg.MetadataRequest) (wantedTopics, errcode.Code) {
	var w wantedTopics
	if req.Topics == nil || req.Version == 0 && len(req.Topics) == 0 {
		w.all = true
		return w, errcode.None
	}
	for _, t := range req.Topics {
		id := uuid.UUID(t.TopicID)
		if req.Version < 12 && (t.Topic == nil || !id.IsZero()) || t.Topic == nil && id.IsZero() {
			return w, errcode.InvalidRequest
		}
		if id.IsZero() {
			w.names = append(w.names, *t.Topic)
		} else {
			w.ids = append(w.ids, id)
		}
	}
	w.names = unique(w.names)
	w.ids = unique(w.ids)
	if len(w.ids) > 0 {
		// A request that names any topic by id is about ids alone, as with Kafka.
		w.names = nil
	}
	return w, errcode.None
}

// addTopics reports whether there was the memory for all.
func addTopics(img metadata.Reader, r *Request, resp *kmsg.MetadataResponse, wanted wantedTopics, operations bool) bool {
	add := func(t kmsg.MetadataResponseTopic) bool {
		if operations {
			t.AuthorizedOperations = acl.TopicOperations
		}
		resp.Topics = append(resp.Topics, t)
		return chargeEntry(r, &resp.Topics[len(resp.Topics)-1])
	}
	if wanted.all {
		for t := range img.TopicsOf(r.Conn.Tenant) {
			if !add(describeTopic(img, t, r.Version)) {
				return false
			}
		}
		return true
	}
	return !slices.ContainsFunc(wanted.names, func(name string) bool { return !add(describeNamed(img, name, r.Version)) })
}

func describeNamed(img metadata.Reader, name string, version int16) kmsg.MetadataResponseTopic {
	if t := img.TopicByName(name); t != nil {
		return describeTopic(img, t, version)
	}
	unknown := kmsg.NewMetadataResponseTopic()
	unknown.Topic = &name
	unknown.IsInternal = internaltopic.Is(name)
	unknown.ErrorCode = int16(errcode.UnknownTopicOrPartition)
	if kafka.CheckTopicName(name) != nil {
		unknown.ErrorCode = int16(errcode.InvalidTopicException)
	}
	return unknown
}

func describeTopic(img metadata.Reader, t *metadata.Topic, version int16) kmsg.MetadataResponseTopic {
	out := kmsg.NewMetadataResponseTopic()
	out.Topic = &t.Name
	out.TopicID = t.ID
	out.IsInternal = internaltopic.Is(t.Name)
	out.Partitions = make([]kmsg.MetadataResponseTopicPartition, len(t.Partitions))
	for i, p := range t.Partitions {
		d := &out.Partitions[i]
		d.Default()
		d.Partition = int32(i)
		d.Leader = p.Leader
		d.LeaderEpoch = p.LeaderEpoch
		d.Replicas = p.Replicas
		d.ISR = p.ISR
		if version == 0 {
			// Version 0 has no other way to say which replicas are offline.
			d.Replicas = liveOf(img, p.Replicas)
			d.ISR = liveOf(img, p.ISR)
		}
		if version >= 5 {
			d.OfflineReplicas = offlineReplicas(img, p)
		}
		switch {
		case img.Broker(p.Leader) == nil:
			d.ErrorCode = int16(errcode.LeaderNotAvailable)
			d.Leader = -1
		case len(d.Replicas) < len(p.Replicas) || len(d.ISR) < len(p.ISR):
			d.ErrorCode = int16(errcode.ReplicaNotAvailable)
		}
	}
	return out
}

// addNodes lists the nodes of the client's view, and names the leaders accordingly.
func (h *Handlers) addNodes(img metadata.Reader, r *Request, resp *kmsg.MetadataResponse, nodesOnly bool) {
	view := h.View(img, r)
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			t.Partitions[i].Leader = view.Leader(t.Partitions[i].Leader)
		}
	}
	r.Conn.Workarounds.Shown(view)
	nodes := view.Nodes
	if nodesOnly {
		nodes = r.Conn.Workarounds.Rotate(view, h.Addresses.Sharing(img, r.Conn.Listener), r.ClientIDString(), r.CorrelationID)
	}
	for _, n := range nodes {
		b := kmsg.MetadataResponseBroker{NodeID: n.ID, Host: n.Host, Port: n.Port, Rack: n.Rack}
		resp.Brokers = append(resp.Brokers, b)
	}
	resp.ControllerID = controllerOf(r, nodes)
}

// controllerOf picks a live node to name as the controller; -1 when there is none.
func controllerOf(r *Request, nodes []routing.Node) int32 {
	nodes = slices.DeleteFunc(slices.Clone(nodes), func(n routing.Node) bool { return n.Fenced })
	if len(nodes) == 0 {
		return -1
	}
	return nodes[routing.Spread(routing.Client{ID: r.ClientIDString(), Host: r.Conn.Host}, len(nodes))].ID
}
