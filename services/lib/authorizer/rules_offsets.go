package authorizer

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// unlessFailed returns a response's list of results, or nil if the response has a top-level error instead.
func unlessFailed[O any](code int16, results *[]O) *[]O {
	if code != 0 {
		return nil
	}
	return results
}

func (a *Access) offsetCommit(q *kmsg.OffsetCommitRequest) Verdict {
	if code := a.group(q.Group); code != errcode.None {
		return whole(q, code)
	}
	return each(q, &q.Topics, func(r *kmsg.OffsetCommitResponse) *[]kmsg.OffsetCommitResponseTopic { return &r.Topics },
		func(t kmsg.OffsetCommitRequestTopic) error {
			return a.topicRef(q.Version >= 10, t.TopicID, t.Topic).Err()
		})
}

func (a *Access) offsetDelete(q *kmsg.OffsetDeleteRequest) Verdict {
	if code := a.group(q.Group); code != errcode.None {
		return whole(q, code)
	}
	denied := split(&q.Topics, func(t kmsg.OffsetDeleteRequestTopic) []kmsg.OffsetDeleteResponseTopic {
		code := a.topic(t.Topic)
		if code == errcode.None {
			return nil
		}
		out := kmsg.OffsetDeleteResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			out.Partitions = append(out.Partitions, kmsg.OffsetDeleteResponseTopicPartition{
				Partition: p.Partition, ErrorCode: int16(code),
			})
		}
		return []kmsg.OffsetDeleteResponseTopic{out}
	})
	return narrowed(denied, func(r *kmsg.OffsetDeleteResponse) *[]kmsg.OffsetDeleteResponseTopic {
		return unlessFailed(r.ErrorCode, &r.Topics)
	})
}

func (a *Access) offsetFetch(q *kmsg.OffsetFetchRequest) Verdict {
	if q.Version >= 8 {
		return a.offsetFetchGroups(q)
	}
	if code := a.group(q.Group); code != errcode.None {
		return whole(q, code)
	}
	denied := split(&q.Topics, func(t kmsg.OffsetFetchRequestTopic) []kmsg.OffsetFetchResponseTopic {
		code := a.topic(t.Topic)
		if code == errcode.None {
			return nil
		}
		out := kmsg.OffsetFetchResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			out.Partitions = append(out.Partitions, kmsg.OffsetFetchResponseTopicPartition{
				Partition: p, Offset: -1, LeaderEpoch: -1, Metadata: new(""), ErrorCode: int16(code),
			})
		}
		return []kmsg.OffsetFetchResponseTopic{out}
	})
	v := narrowed(denied, func(r *kmsg.OffsetFetchResponse) *[]kmsg.OffsetFetchResponseTopic {
		return unlessFailed(r.ErrorCode, &r.Topics)
	})
	return amending(v, func(r *kmsg.OffsetFetchResponse) {
		r.Topics = slices.DeleteFunc(r.Topics, func(t kmsg.OffsetFetchResponseTopic) bool { return a.Hides(t.Topic) })
	})
}

func (a *Access) offsetFetchGroups(q *kmsg.OffsetFetchRequest) Verdict {
	byID := q.Version >= 10
	v := each(q, &q.Groups, func(r *kmsg.OffsetFetchResponse) *[]kmsg.OffsetFetchResponseGroup { return &r.Groups },
		func(g kmsg.OffsetFetchRequestGroup) error { return a.groupError(g.Group) })
	denied := map[string][]kmsg.OffsetFetchResponseGroupTopic{}
	for i := range q.Groups {
		g := &q.Groups[i]
		topics := split(&g.Topics, func(t kmsg.OffsetFetchRequestGroupTopic) []kmsg.OffsetFetchResponseGroupTopic {
			code := a.topicRef(byID, t.TopicID, t.Topic)
			if code == errcode.None {
				return nil
			}
			out := kmsg.OffsetFetchResponseGroupTopic{Topic: t.Topic, TopicID: t.TopicID}
			for _, p := range t.Partitions {
				out.Partitions = append(out.Partitions, kmsg.OffsetFetchResponseGroupTopicPartition{
					Partition: p, Offset: -1, LeaderEpoch: -1, Metadata: new(""), ErrorCode: int16(code),
				})
			}
			return []kmsg.OffsetFetchResponseGroupTopic{out}
		})
		denied[g.Group] = append(denied[g.Group], topics...)
		v.Narrowed = v.Narrowed || len(topics) > 0
	}
	return amending(v, func(r *kmsg.OffsetFetchResponse) {
		for i := range r.Groups {
			g := &r.Groups[i]
			g.Topics = slices.DeleteFunc(g.Topics, func(t kmsg.OffsetFetchResponseGroupTopic) bool { return a.hidesRef(byID, t.TopicID, t.Topic) })
			if g.ErrorCode == 0 {
				g.Topics = append(g.Topics, denied[g.Group]...)
				delete(denied, g.Group)
			}
		}
	})
}

// hidesRef is Hides for a topic given by id or by name. An unknown id cannot be checked, so it is hidden.
func (a *Access) hidesRef(byID bool, id uuid.UUID, name string) bool {
	if !byID {
		return a.Hides(name)
	}
	if t := a.image.Topic(id); t != nil {
		return a.Hides(t.Name)
	}
	return !a.super
}
