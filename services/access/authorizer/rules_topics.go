package authorizer

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// metadata works on the response alone, which also covers topics that are requested by id or all at once.
func (a *Access) metadata(q *kmsg.MetadataRequest) Decision {
	all := q.Topics == nil || (q.Version == 0 && len(q.Topics) == 0)
	byID := slices.ContainsFunc(q.Topics, func(t kmsg.MetadataRequestTopic) bool { return t.TopicID != uuid.Zero })
	return amending(Decision{}, func(r *kmsg.MetadataResponse) {
		a.operations(&r.AuthorizedOperations, acl.Cluster, acl.ClusterName)
		if all {
			r.Topics = slices.DeleteFunc(r.Topics, func(t kmsg.MetadataResponseTopic) bool { return a.Hides(*t.Topic) })
		}
		for i := range r.Topics {
			switch t := &r.Topics[i]; {
			case t.Topic == nil || t.ErrorCode == int16(errcode.InvalidRequest):
			// The entry only echoes the request.
			case all || a.topic(*t.Topic) == errcode.None:
				a.operations(&t.AuthorizedOperations, acl.Topic, *t.Topic)
			case byID:
				*t = deniedMetadata(kmsg.MetadataResponseTopic{TopicID: t.TopicID})
			default:
				*t = deniedMetadata(kmsg.MetadataResponseTopic{Topic: t.Topic})
			}
		}
	})
}

func deniedMetadata(t kmsg.MetadataResponseTopic) kmsg.MetadataResponseTopic {
	t.ErrorCode = int16(errcode.TopicAuthorizationFailed)
	t.AuthorizedOperations = api.OperationsOmitted
	return t
}

// describeTopicPartitions relies on the handler to skip hidden topics, so that they neither fill a page nor become its cursor.
func (a *Access) describeTopicPartitions(q *kmsg.DescribeTopicPartitionsRequest) Decision {
	return amending(Decision{}, func(r *kmsg.DescribeTopicPartitionsResponse) {
		answered := make(map[string]bool, len(r.Topics))
		for i := range r.Topics {
			t := &r.Topics[i]
			answered[*t.Topic] = true
			a.operations(&t.AuthorizedOperations, acl.Topic, *t.Topic)
		}
		for _, t := range q.Topics {
			if q.Cursor != nil && t.Topic < q.Cursor.Topic {
				continue
			}
			if code := a.topic(t.Topic); code != errcode.None && !answered[t.Topic] {
				answered[t.Topic] = true
				r.Topics = append(r.Topics, kmsg.DescribeTopicPartitionsResponseTopic{
					Topic: &t.Topic, ErrorCode: int16(code), AuthorizedOperations: api.OperationsOmitted,
				})
			}
		}
	})
}

func (a *Access) listOffsets(q *kmsg.ListOffsetsRequest) Decision {
	return checkEach(q, &q.Topics, listOffsetsResults, func(t kmsg.ListOffsetsRequestTopic) error { return a.topic(t.Topic).Err() })
}

func (a *Access) deleteRecords(q *kmsg.DeleteRecordsRequest) Decision {
	return checkEach(q, &q.Topics, deleteRecordsResults, func(t kmsg.DeleteRecordsRequestTopic) error {
		return a.topic(t.Topic).Err()
	})
}

func (a *Access) offsetForLeaderEpoch(q *kmsg.OffsetForLeaderEpochRequest) Decision {
	return checkEach(q, &q.Topics, offsetForLeaderEpochResults, func(t kmsg.OffsetForLeaderEpochRequestTopic) error {
		return a.topic(t.Topic).Err()
	})
}

func (a *Access) describeProducers(q *kmsg.DescribeProducersRequest) Decision {
	return checkEach(q, &q.Topics, describeProducersResults, func(t kmsg.DescribeProducersRequestTopic) error {
		if err := kafka.CheckTopicName(t.Topic); err != nil {
			return err // Kafka checks this first
		}
		return a.topic(t.Topic).WithMessage()
	})
}

// denyOnce wraps the check of a topic for CreateTopics and CreatePartitions. There a name that occurs twice gets one result, the error
// "Duplicate topic name.", even if the topic is denied. The handler does that for allowed names. For denied names, denyOnce removes the
// repetitions from items, and the check that it returns gives that error.
func denyOnce[I any](items *[]I, name func(I) string, check func(string) error) func(I) error {
	denied := map[string]error{}
	*items = slices.DeleteFunc(*items, func(item I) bool {
		if denied[name(item)] != nil {
			denied[name(item)] = errcode.InvalidRequest.Errorf("Duplicate topic name.")
			return true
		}
		denied[name(item)] = check(name(item))
		return false
	})
	return func(item I) error { return denied[name(item)] }
}

func (a *Access) createPartitions(q *kmsg.CreatePartitionsRequest) Decision {
	check := denyOnce(&q.Topics, func(t kmsg.CreatePartitionsRequestTopic) string { return t.Topic },
		func(name string) error { return a.topic(name).Err() })
	return checkEach(q, &q.Topics, createPartitionsResults, check)
}

func (a *Access) createTopics(q *kmsg.CreateTopicsRequest) Decision {
	check := denyOnce(&q.Topics, func(t kmsg.CreateTopicsRequestTopic) string { return t.Topic }, func(name string) error {
		if code := a.topic(name); code != errcode.None {
			return code.Errorf("Authorization failed.")
		}
		return nil
	})
	v := checkEach(q, &q.Topics, createTopicsResults, check)
	return amending(v, func(r *kmsg.CreateTopicsResponse) {
		for i := range r.Topics {
			t := &r.Topics[i]
			if t.ErrorCode == 0 && !a.may(acl.DescribeConfigs, acl.Topic, t.Topic) {
				t.ConfigErrorCode = int16(errcode.TopicAuthorizationFailed)
				t.NumPartitions = -1
				t.ReplicationFactor = -1
				t.Configs = []kmsg.CreateTopicsResponseTopicConfig{}
			}
			if t.ErrorMessage != nil {
				t.ErrorMessage = new(a.Redact(*t.ErrorMessage))
			}
		}
	})
}

func (a *Access) deleteTopics(q *kmsg.DeleteTopicsRequest) Decision {
	if a.shared == nil && a.clusterGrants(a.spec.Needs.OrCluster) {
		return Decision{}
	}
	if q.Version < 6 {
		return checkEach(q, &q.TopicNames, deleteTopicsResults, func(name string) error { return a.deleteByName(name).WithMessage() })
	}
	denied := removeDenied(&q.Topics, func(t kmsg.DeleteTopicsRequestTopic) *kmsg.DeleteTopicsResponseTopic {
		var code errcode.Code
		switch {
		case (t.Topic == nil) == (t.TopicID == uuid.Zero):
			code = errcode.InvalidRequest // exactly one of name and id must be given
		case t.Topic != nil:
			code = a.deleteByName(*t.Topic)
		default:
			code = a.topicRef(true, t.TopicID, "")
			if known := a.image.Topic(t.TopicID); known != nil && !a.Hides(known.Name) {
				t.Topic = &known.Name
			}
		}
		if code == errcode.None {
			return nil
		}
		return new(api.ErrorResult[kmsg.DeleteTopicsResponseTopic](t, code.WithMessage()))
	})
	return answerIfEmpty(q, len(q.Topics), narrowed(denied, deleteTopicsResults))
}

// deleteByName reveals that a topic does not exist to those who may describe it, even if they may not delete it.
func (a *Access) deleteByName(name string) errcode.Code {
	code := a.topic(name)
	switch {
	case code == errcode.None && !a.clusterGrants(a.spec.Needs.OrCluster) && !a.demand(acl.Describe, acl.Topic, name):
		return errcode.TopicAuthorizationFailed
	case code != errcode.None && !a.Hides(name) && a.image.TopicByName(name) == nil:
		return errcode.UnknownTopicOrPartition
	}
	return code
}
