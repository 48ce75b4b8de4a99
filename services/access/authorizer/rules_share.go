package authorizer

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
)

func (a *Access) shareGroupHeartbeat(q *kmsg.ShareGroupHeartbeatRequest) Decision {
	return failUnlessNone(q, a.subscription(q.GroupID, q.SubscribedTopicNames))
}

func (a *Access) shareFetch(q *kmsg.ShareFetchRequest) Decision {
	return a.shareSession(q, q.GroupID)
}

func (a *Access) shareAcknowledge(q *kmsg.ShareAcknowledgeRequest) Decision {
	return a.shareSession(q, q.GroupID)
}

// shareSession checks the group. The handler checks the topics, since a session has more of them than its requests name.
func (a *Access) shareSession(q kmsg.Request, group *string) Decision {
	if group == nil {
		return failUnlessNone(q, errcode.InvalidRequest)
	}
	return failUnlessNone(q, a.group(*group))
}

func (a *Access) shareGroupDescribe(q *kmsg.ShareGroupDescribeRequest) Decision {
	v := checkEach(q, &q.GroupIDs, shareGroupDescribeResults, a.groupError)
	return amending(v, func(r *kmsg.ShareGroupDescribeResponse) {
		for i := range r.Groups {
			g := &r.Groups[i]
			a.operations(&g.AuthorizedOperations, acl.Group, g.GroupID)
			var topics []string
			for j := range g.Members {
				m := &g.Members[j]
				m.SubscribedTopicNames = slices.DeleteFunc(m.SubscribedTopicNames, a.Hides)
				for _, t := range m.Assignment.TopicPartitions {
					topics = append(topics, t.Topic)
				}
			}
			if code := a.topics(topics); code != errcode.None {
				*g = kmsg.ShareGroupDescribeResponseGroup{
					GroupID: g.GroupID, ErrorCode: int16(code), ErrorMessage: new(hiddenAssignment), AuthorizedOperations: api.OperationsOmitted,
				}
			}
		}
	})
}

func (a *Access) describeShareGroupOffsets(q *kmsg.DescribeShareGroupOffsetsRequest) Decision {
	v := checkEach(q, &q.Groups, describeShareGroupOffsetsResults, func(g kmsg.DescribeShareGroupOffsetsRequestGroup) error {
		return a.groupError(g.GroupID)
	})
	type result = kmsg.DescribeShareGroupOffsetsResponseGroupTopic
	denied := map[string][]result{}
	for i := range q.Groups {
		g := &q.Groups[i]
		topics := removeDenied(&g.Topics, func(t kmsg.DescribeShareGroupOffsetsRequestGroupTopic) *result {
			code := a.topic(t.Topic)
			if code == errcode.None {
				return nil
			}
			out := result{Topic: t.Topic}
			for _, p := range t.Partitions {
				out.Partitions = append(out.Partitions, kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition{
					Partition: p, StartOffset: -1, Lag: -1, ErrorCode: int16(code), ErrorMessage: new(code.Message()),
				})
			}
			return &out
		})
		denied[g.GroupID] = append(denied[g.GroupID], topics...)
		v.Narrowed = v.Narrowed || len(topics) > 0
	}
	return amending(v, func(r *kmsg.DescribeShareGroupOffsetsResponse) {
		for i := range r.Groups {
			g := &r.Groups[i]
			g.Topics = slices.DeleteFunc(g.Topics, func(t result) bool { return a.Hides(t.Topic) })
			if g.ErrorCode == 0 {
				g.Topics = append(g.Topics, denied[g.GroupID]...)
				delete(denied, g.GroupID)
			}
		}
	})
}

func (a *Access) alterShareGroupOffsets(q *kmsg.AlterShareGroupOffsetsRequest) Decision {
	if err := a.group(q.GroupID).WithMessage(); err != nil {
		return Decision{Response: api.ErrorResponse(q, err)}
	}
	denied := removeFailing[kmsg.AlterShareGroupOffsetsResponseTopic](&q.Topics, func(t kmsg.AlterShareGroupOffsetsRequestTopic) error {
		return a.topic(t.Topic).WithMessage()
	})
	return narrowed(denied, alterShareGroupOffsetsResults)
}

func (a *Access) deleteShareGroupOffsets(q *kmsg.DeleteShareGroupOffsetsRequest) Decision {
	if err := a.group(q.GroupID).WithMessage(); err != nil {
		return Decision{Response: api.ErrorResponse(q, err)}
	}
	denied := removeFailing[kmsg.DeleteShareGroupOffsetsResponseTopic](&q.Topics, func(t kmsg.DeleteShareGroupOffsetsRequestTopic) error {
		return a.topic(t.Topic).WithMessage()
	})
	return narrowed(denied, deleteShareGroupOffsetsResults)
}
