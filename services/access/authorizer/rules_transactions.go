package authorizer

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
)

func (a *Access) initProducerID(q *kmsg.InitProducerIDRequest) Decision {
	if q.TransactionalID != nil {
		return failUnlessNone(q, a.transaction(*q.TransactionalID))
	}
	if d := a.image.ACLIndex().AuthorizeAny(&a.subject, acl.Write, acl.Topic); d.Allowed && !a.shutOut {
		a.record(action{acl.Write, acl.Topic, ""}, d)
		return Decision{}
	}
	return failUnlessNone(q, a.cluster(acl.IdempotentWrite))
}

// addPartitionsToTxn adds all partitions or none. From version 4 on it is a request between brokers.
func (a *Access) addPartitionsToTxn(q *kmsg.AddPartitionsToTxnRequest) Decision {
	if q.Version >= 4 {
		return a.onCluster(q, acl.ClusterAction)
	}
	if code := a.transaction(q.TransactionalID); code != errcode.None {
		return failUnlessNone(q, code)
	}
	resp := api.ErrorResponse(q, errcode.OperationNotAttempted.Err()).(*kmsg.AddPartitionsToTxnResponse)
	var v Decision
	for _, t := range resp.Topics {
		denied := internaltopic.Is(t.Topic) || a.topic(t.Topic) != errcode.None
		known := a.image.TopicByName(t.Topic)
		for i := range t.Partitions {
			switch p := &t.Partitions[i]; {
			case denied:
				p.ErrorCode = int16(errcode.TopicAuthorizationFailed)
				v.Response = resp
			case known == nil || a.image.Partition(known.ID, p.Partition) == nil:
				p.ErrorCode = int16(errcode.UnknownTopicOrPartition)
			}
		}
	}
	return v
}

func (a *Access) addOffsetsToTxn(q *kmsg.AddOffsetsToTxnRequest) Decision {
	if code := a.transaction(q.TransactionalID); code != errcode.None {
		return failUnlessNone(q, code)
	}
	return failUnlessNone(q, a.group(q.Group))
}

func (a *Access) endTxn(q *kmsg.EndTxnRequest) Decision {
	return failUnlessNone(q, a.transaction(q.TransactionalID))
}

func (a *Access) txnOffsetCommit(q *kmsg.TxnOffsetCommitRequest) Decision {
	if code := a.transaction(q.TransactionalID); code != errcode.None {
		return failUnlessNone(q, code)
	}
	if code := a.group(q.Group); code != errcode.None {
		return failUnlessNone(q, code)
	}
	return checkEach(q, &q.Topics, txnOffsetCommitResults, func(t kmsg.TxnOffsetCommitRequestTopic) error {
		return a.topicRef(q.Version >= 6, t.TopicID, t.Topic).Err()
	})
}

func (a *Access) describeTransactions(q *kmsg.DescribeTransactionsRequest) Decision {
	v := checkEach(q, &q.TransactionalIDs, describeTransactionsResults, func(id string) error {
		return a.transaction(id).Err()
	})
	return amending(v, func(r *kmsg.DescribeTransactionsResponse) {
		for i := range r.TransactionStates {
			s := &r.TransactionStates[i]
			s.Topics = slices.DeleteFunc(s.Topics, func(t kmsg.DescribeTransactionsResponseTransactionStateTopic) bool { return a.Hides(t.Topic) })
		}
	})
}

func (a *Access) listTransactions(*kmsg.ListTransactionsRequest) Decision {
	return amending(Decision{}, func(r *kmsg.ListTransactionsResponse) {
		r.TransactionStates = slices.DeleteFunc(r.TransactionStates, func(s kmsg.ListTransactionsResponseTransactionState) bool {
			return !a.may(a.spec.Needs.TransactionalID, acl.TransactionalID, s.TransactionalID)
		})
	})
}
