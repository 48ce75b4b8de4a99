package handler

import (
	"math"
	"slices"
	"unicode/utf8"

	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/routing"
	"chancery.example/chancery.git/gateway/internal/sharesession"
	"chancery.example/chancery.git/gateway/internal/topicusage"
	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/feature"
)

// The members of a share group (KIP-932) get records with ShareFetch, and acknowledge them with ShareFetch or ShareAcknowledge. The gateway
// keeps a member's share session, while each partition's leader holds the locks on the records that the member has got. This file has what
// the two handlers share.

const maxShareMemberIDLength = 36

// shareRequest is what ShareFetch and ShareAcknowledge have in common.
type shareRequest struct {
	h       *Handlers
	r       *Request
	image   metadata.Reader
	session sharesession.Request
	ref     sharesession.Ref

	renewing bool
	acks     []shareAck
	ackIndex map[kafka.TopicIDPartition]int

	// view is computed when the response has to name a leader; endpoints are those leaders.
	view      *routing.View
	endpoints []routing.Node
}

// newShareRequest checks the group and the member that a request names, and describes the request for the cache of share sessions.
func (h *Handlers) newShareRequest(r *Request, group, member *string, epoch int32, renewing bool) (*shareRequest, error) {
	image := h.Image()
	switch {
	case image.FeatureLevel(feature.ShareVersion) < 1:
		return nil, errcode.UnsupportedVersion.Errorf("Share groups are disabled: the feature share.version is 0.")
	case group == nil || len(*group) > math.MaxInt16:
		return nil, errcode.InvalidRequest.Errorf("Invalid group id in the request.")
	case member == nil || *member == "" || utf8.RuneCountInString(*member) > maxShareMemberIDLength:
		return nil, errcode.InvalidRequest.Errorf("Invalid member id in the request.")
	}
	node := r.Conn.NodeID
	if brokers := image.Brokers(); len(brokers) == 1 {
		node = brokers[0].ID
	}
	isOther := func(g *metadata.Service) bool { return g.ID != h.config.GatewayID }
	return &shareRequest{h: h, r: r, image: image, renewing: renewing, session: sharesession.Request{
		Member: sharesession.Member{Group: *group, ID: *member}, Conn: &r.Conn.Shares, Node: node, Epoch: epoch, Now: r.Arrived,
		OtherGateways: slices.ContainsFunc(image.Services(metadata.Gateway), isOther), Tenant: r.Conn.Tenant, Tally: r.Conn.Tally,
	}}, nil
}

// route returns the leader of a partition that is fetched from or acknowledged, or -1 and the reason.
func (s *shareRequest) route(key kafka.TopicIDPartition) (int32, errcode.Code) {
	switch topic := s.r.Topics(s.image).Topic(key.TopicID); {
	case !s.r.Conn.Sees(topic):
		return inbound.UnknownNode, errcode.UnknownTopicId
	case s.r.Access.DeniesTopic(topic, ""):
		return inbound.UnknownNode, errcode.TopicAuthorizationFailed
	case key.Partition < 0 || int(key.Partition) >= len(topic.Partitions):
		return inbound.UnknownNode, errcode.UnknownTopicOrPartition
	case topic.Partitions[key.Partition].Leader == metadata.NoLeader:
		return inbound.UnknownNode, errcode.NotLeaderOrFollower
	default:
		s.h.NoteUse(s.r, topic.ID, topicusage.Read)
		return topic.Partitions[key.Partition].Leader, errcode.None
	}
}

func (s *shareRequest) lockTimeoutMs() int32 {
	return int32(s.h.Configs().ShareLockDuration(s.image.Config(metadata.ResourceGroup, s.session.Group)).Milliseconds())
}

// leaderHint returns a partition's CurrentLeader field. Kafka leaves it zero unless one of the codes sends the client elsewhere.
func (s *shareRequest) leaderHint(key kafka.TopicIDPartition, codes ...errcode.Code) storage.CurrentLeader {
	if !slices.Contains(codes, errcode.NotLeaderOrFollower) {
		return storage.CurrentLeader{}
	}
	if s.view == nil {
		s.image = s.h.Image()
		s.view = new(s.h.View(s.image, s.r))
	}
	p := s.image.Partition(key.TopicID, key.Partition)
	if p == nil || p.Leader == metadata.NoLeader {
		return storage.NoLeader
	}
	id := s.view.Leader(p.Leader)
	isLeader := func(n routing.Node) bool { return n.ID == id }
	if i := slices.IndexFunc(s.view.Nodes, isLeader); i >= 0 && !slices.ContainsFunc(s.endpoints, isLeader) {
		s.endpoints = append(s.endpoints, s.view.Nodes[i])
	}
	return storage.CurrentLeader{ID: id, Epoch: p.LeaderEpoch}
}

func (h *Handlers) lockOwner(ref sharesession.Ref) *storagev1.ShareSession {
	return &storagev1.ShareSession{Group: []byte(ref.Group), Member: []byte(ref.Member.ID), Id: ref.ID, GatewayId: h.config.GatewayID}
}

// ShareSessions returns the gateway's share sessions.
func (h *Handlers) ShareSessions() *sharesession.Cache { return &h.shareSessions }
