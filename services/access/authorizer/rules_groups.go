package authorizer

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// Kafka's messages for a group that cannot be described because of its topics.
const (
	hiddenAssignment = "The group has described topic(s) that the client is not authorized to describe."
	hiddenTopology   = "The described group uses topics that the client is not authorized to describe."
)

// The key types of FindCoordinator.
const (
	groupKey = iota
	transactionKey
	shareKey
)

func (a *Access) groupError(id string) error { return a.group(id).Err() }

// topics requires the API's right on all of the topics.
func (a *Access) topics(names []string) (code errcode.Code) {
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		// The topics after a denied one are checked too, so that each denial is logged.
		denial := a.topic(name)
		code = cmp.Or(code, denial)
	}
	return code
}

// subscription checks a group, and then the topics that a member subscribes to.
func (a *Access) subscription(group string, topics []string) errcode.Code {
	if code := a.group(group); code != errcode.None {
		return code
	}
	return a.topics(topics)
}

func (a *Access) findCoordinator(q *kmsg.FindCoordinatorRequest) Decision {
	check := a.group
	switch {
	case q.CoordinatorType == transactionKey:
		check = a.transaction
	case q.CoordinatorType == shareKey && q.Version >= 6:
		return a.onCluster(q, acl.ClusterAction)
	case q.CoordinatorType != groupKey:
		return Decision{} // the handler rejects the key type
	}
	if q.Version < 4 {
		if err := check(q.CoordinatorKey).WithMessage(); err != nil {
			return Decision{Response: api.ErrorResponse(q, err)}
		}
		return Decision{}
	}
	denied := removeDenied(&q.CoordinatorKeys, func(key string) *kmsg.FindCoordinatorResponseCoordinator {
		if code := check(key); code != errcode.None {
			return &kmsg.FindCoordinatorResponseCoordinator{Key: key, NodeID: -1, Port: -1, ErrorCode: int16(code), ErrorMessage: new("")}
		}
		return nil
	})
	return narrowed(denied, findCoordinatorResults)
}

func (a *Access) joinGroup(q *kmsg.JoinGroupRequest) Decision {
	// Unlike a coordinator's error, a denial does not echo the member id.
	return failUnlessNone(&kmsg.JoinGroupRequest{Version: q.Version}, a.group(q.Group))
}

func (a *Access) syncGroup(q *kmsg.SyncGroupRequest) Decision {
	if q.Version >= 5 && (q.ProtocolType == nil || q.Protocol == nil) {
		return failUnlessNone(q, errcode.InconsistentGroupProtocol) // Kafka checks this first
	}
	return failUnlessNone(q, a.group(q.Group))
}

func (a *Access) heartbeat(q *kmsg.HeartbeatRequest) Decision {
	return failUnlessNone(q, a.group(q.Group))
}

func (a *Access) leaveGroup(q *kmsg.LeaveGroupRequest) Decision {
	return failUnlessNone(q, a.group(q.Group))
}

func (a *Access) consumerGroupHeartbeat(q *kmsg.ConsumerGroupHeartbeatRequest) Decision {
	return failUnlessNone(q, a.subscription(q.Group, q.SubscribedTopicNames))
}

func (a *Access) listGroups(*kmsg.ListGroupsRequest) Decision {
	if a.clusterGrants(a.spec.Needs.OrCluster) {
		return Decision{}
	}
	return amending(Decision{}, func(r *kmsg.ListGroupsResponse) {
		r.Groups = slices.DeleteFunc(r.Groups, func(g kmsg.ListGroupsResponseGroup) bool { return !a.may(a.spec.Needs.Group, acl.Group, g.Group) })
	})
}

func (a *Access) deleteGroups(q *kmsg.DeleteGroupsRequest) Decision {
	q.Groups = slices.Compact(slices.Sorted(slices.Values(q.Groups)))
	return checkEach(q, &q.Groups, deleteGroupsResults, a.groupError)
}

func (a *Access) describeGroups(q *kmsg.DescribeGroupsRequest) Decision {
	v := checkEach(q, &q.Groups, describeGroupsResults, a.groupError)
	return amending(v, func(r *kmsg.DescribeGroupsResponse) {
		for i := range r.Groups {
			a.operations(&r.Groups[i].AuthorizedOperations, acl.Group, r.Groups[i].Group)
		}
	})
}

func (a *Access) consumerGroupDescribe(q *kmsg.ConsumerGroupDescribeRequest) Decision {
	v := checkEach(q, &q.Groups, consumerGroupDescribeResults, a.groupError)
	return amending(v, func(r *kmsg.ConsumerGroupDescribeResponse) {
		for i := range r.Groups {
			g := &r.Groups[i]
			a.operations(&g.AuthorizedOperations, acl.Group, g.Group)
			var topics []string
			for j := range g.Members {
				m := &g.Members[j]
				m.SubscribedTopics = slices.DeleteFunc(m.SubscribedTopics, a.Hides)
				for _, t := range slices.Concat(m.Assignment.TopicPartitions, m.TargetAssignment.TopicPartitions) {
					topics = append(topics, t.Topic)
				}
			}
			if code := a.topics(topics); code != errcode.None {
				*g = kmsg.ConsumerGroupDescribeResponseGroup{
					Group: g.Group, ErrorCode: int16(code), ErrorMessage: new(hiddenAssignment), AuthorizedOperations: api.OperationsOmitted,
				}
			}
		}
	})
}
