package server

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/feature"
	"chancery.example/chancery.git/services/rpc/transport"

	"chancery.example/chancery.git/controllerd/internal/feed"
	"chancery.example/chancery.git/controllerd/internal/metalog"
)

// This file answers DescribeQuorum and DescribeCluster as a KRaft controller would, although etcd runs the quorum. The voters are the
// controllers. The observers are the storage nodes that follow the metadata log, and the controllers that wait to join.

const (
	clusterMetadata = "__cluster_metadata"
	// controllerListener is the name under which clients see the endpoints of controllers.
	controllerListener = "CONTROLLER"
	// observerAge is how long a silent observer stays listed.
	observerAge = 5 * time.Minute

	endpointBrokers     = 1
	endpointControllers = 2
)

// describeQuorum lists voters and observers with their metadata offsets.
func (s *Server) describeQuorum(ctx context.Context, req *kmsg.DescribeQuorumRequest, state feed.State) *kmsg.DescribeQuorumResponse {
	resp := kmsg.NewPtrDescribeQuorumResponse()
	resp.Version = req.Version
	resp.ErrorMessage = kmsg.StringPtr("") // Kafka's text for "no error", in version 2.
	var described *kmsg.DescribeQuorumResponseTopicPartition
	for i := range req.Topics {
		topic := kmsg.NewDescribeQuorumResponseTopic()
		topic.Topic = req.Topics[i].Topic
		for j := range req.Topics[i].Partitions {
			p := kmsg.NewDescribeQuorumResponseTopicPartition()
			p.Partition = req.Topics[i].Partitions[j].Partition
			p.ErrorMessage = kmsg.StringPtr("")
			if topic.Topic != clusterMetadata || p.Partition != 0 {
				p.ErrorCode = int16(errcode.UnknownTopicOrPartition)
				p.ErrorMessage = kmsg.StringPtr(errcode.UnknownTopicOrPartition.Message())
			} else if described != nil {
				p = *described
			} else if err := s.describeLog(ctx, &p, state); err != nil {
				p.ErrorCode = int16(errcode.UnknownServerError)
				p.ErrorMessage = kmsg.StringPtr(errcode.UnknownServerError.Message())
			} else {
				described = &p
				resp.Nodes = controllerNodes(state.Image, p.CurrentVoters)
			}
			topic.Partitions = append(topic.Partitions, p)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	return resp
}

func (s *Server) describeLog(ctx context.Context, p *kmsg.DescribeQuorumResponseTopicPartition, state feed.State) error {
	voters, err := s.Voters(ctx)
	if err != nil {
		return err
	}
	p.LeaderID = state.Holder.ID
	p.LeaderEpoch = state.Holder.Epoch
	p.HighWatermark = state.Next
	acks := s.Acks.All()
	now := time.Now()
	// At kraft.version 0 the voters are static, and their directory ids are omitted.
	dynamic := state.Image.FeatureLevel(feature.KRaftVersion) >= 1
	isVoter := map[int32]bool{}
	for _, v := range voters {
		isVoter[v.ID] = true
		r := replicaState(v.ID, acks[feed.Follower{Kind: controllerv1.ServiceKind_SERVICE_KIND_CONTROLLER, ID: v.ID}])
		if dynamic {
			r.ReplicaDirectoryID = v.DirectoryID
		}
		if v.ID == state.Holder.ID {
			r.LogEndOffset = state.Next
			r.LastFetchTimestamp = now.UnixMilli()
			r.LastCaughtUpTimestamp = now.UnixMilli()
		}
		p.CurrentVoters = append(p.CurrentVoters, r)
	}
	for who, ack := range acks {
		if who.Kind == controllerv1.ServiceKind_SERVICE_KIND_STORAGE && !isVoter[who.ID] && now.Sub(ack.At) < observerAge {
			r := replicaState(who.ID, ack)
			if b := state.Image.Broker(who.ID); b != nil && len(b.Directories) > 0 {
				r.ReplicaDirectoryID = b.Directories[0]
			}
			p.Observers = append(p.Observers, r)
		}
	}
	for id, who := range s.joiners.all(now) {
		if !isVoter[id] {
			r := replicaState(id, feed.Ack{At: who.lastContact, Offset: -1})
			r.ReplicaDirectoryID = who.directoryID
			p.Observers = append(p.Observers, r)
		}
	}
	slices.SortFunc(p.Observers, func(a, b kmsg.DescribeQuorumResponseTopicPartitionReplicaState) int {
		return int(a.ReplicaID) - int(b.ReplicaID)
	})
	return nil
}

// Voters returns the controllers that can become the active one. An external etcd does not know them, so then they are those that
// have registered.
func (s *Server) Voters(ctx context.Context) ([]metalog.Voter, error) {
	voters, err := s.Log.Voters(ctx)
	if err != nil || !s.ExternalLog {
		return voters, err
	}
	for _, c := range s.Feed.Image().Controllers() {
		if !slices.ContainsFunc(voters, func(v metalog.Voter) bool { return v.ID == c.ID }) {
			voters = append(voters, metalog.Voter{ID: c.ID})
		}
	}
	return voters, nil
}

func replicaState(id int32, ack feed.Ack) kmsg.DescribeQuorumResponseTopicPartitionReplicaState {
	r := kmsg.NewDescribeQuorumResponseTopicPartitionReplicaState()
	r.ReplicaID = id
	r.LogEndOffset = -1
	if !ack.At.IsZero() {
		r.LogEndOffset = ack.Offset + 1
		r.LastFetchTimestamp = ack.At.UnixMilli()
	}
	if !ack.CaughtUp.IsZero() {
		r.LastCaughtUpTimestamp = ack.CaughtUp.UnixMilli()
	}
	return r
}

// controllerNodes returns the endpoints of the voters that have registered.
func controllerNodes(image *metadata.Image, voters []kmsg.DescribeQuorumResponseTopicPartitionReplicaState) []kmsg.DescribeQuorumResponseNode {
	var nodes []kmsg.DescribeQuorumResponseNode
	for _, v := range voters {
		if e, ok := controllerEndpoint(image, v.ReplicaID); ok {
			listeners := []kmsg.DescribeQuorumResponseNodeListener{{Name: e.Name, Host: e.Host, Port: e.Port}}
			nodes = append(nodes, kmsg.DescribeQuorumResponseNode{NodeID: v.ReplicaID, Listeners: listeners})
		}
	}
	return nodes
}

// controllerEndpoint returns a controller's client listener, or its gRPC address if it has none.
func controllerEndpoint(image *metadata.Image, id int32) (found metadata.Endpoint, ok bool) {
	for _, c := range image.Controllers() {
		if c.ID != id {
			continue
		}
		for _, e := range c.Endpoints {
			switch {
			case e.Name != metadata.GRPCEndpoint:
				return e, true
			case !ok:
				found = e
				ok = true
				found.Name = controllerListener
			}
		}
	}
	return found, ok
}

// DescribeCluster lists the controllers. A request for broker endpoints is an error.
func DescribeCluster(req *kmsg.DescribeClusterRequest, state feed.State) *kmsg.DescribeClusterResponse {
	resp := kmsg.NewPtrDescribeClusterResponse()
	resp.Version = req.Version
	if req.Version < 1 || req.EndpointType != endpointControllers {
		const text = "The request was sent to an endpoint of type CONTROLLER, but we wanted an endpoint of type BROKER"
		err := errcode.MismatchedEndpointType.Errorf(text)
		switch {
		case req.Version < 1:
			err = errcode.InvalidRequest.Errorf(text) // This version has no endpoint types.
		case req.EndpointType != endpointBrokers:
			err = errcode.UnsupportedEndpointType.Errorf("Unsupported endpoint type %d", req.EndpointType)
		}
		resp.ErrorCode, resp.ErrorMessage = errcode.Fields(err)
		return resp
	}
	resp.EndpointType = endpointControllers
	resp.ClusterID = state.Image.ClusterID()
	resp.ControllerID = state.Holder.ID
	if req.IncludeClusterAuthorizedOperations {
		resp.ClusterAuthorizedOperations = acl.ClusterOperations
	}
	for _, c := range state.Image.Controllers() {
		if e, ok := controllerEndpoint(state.Image, c.ID); ok {
			resp.Brokers = append(resp.Brokers, kmsg.DescribeClusterResponseBroker{NodeID: c.ID, Host: e.Host, Port: int32(e.Port)})
		}
	}
	return resp
}

// Endpoint returns the address of a controller in Kafka's form.
func Endpoint(address string) (kmsg.ControllerRegistrationRequestListener, error) {
	l := kmsg.NewControllerRegistrationRequestListener()
	host, port, err := transport.SplitAddress(address)
	l.Name = metadata.GRPCEndpoint
	l.Host = host
	l.Port = port
	return l, err
}
