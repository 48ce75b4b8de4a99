package authorizer

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
)

func (a *Access) offsetCommit(q *kmsg.OffsetCommitRequest) Decision {
	if code := a.group(q.Group); code != errcode.None {
		return failUnlessNone(q, code)
	}
	return checkEach(q, &q.Topics, offsetCommitResults, func(t kmsg.OffsetCommitRequestTopic) error {
		return a.topicRef(q.Version >= 10, t.TopicID, t.Topic).Err()
	})
}

func (a *Access) offsetDelete(q *kmsg.OffsetDeleteRequest) Decision {
	if code := a.group(q.Group); code != errcode.None {
		return failUnlessNone(q, code)
	}
	denied := removeFailing[kmsg.OffsetDeleteResponseTopic](&q.Topics, func(t kmsg.OffsetDeleteRequestTopic) error {
		return a.topic(t.Topic).Err()
	})
	return narrowed(denied, offsetDeleteResults)
}

func (a *Access) offsetFetch(q *kmsg.OffsetFetchRequest) Decision {
	if q.Version >= 8 {
		return a.offsetFetchGroups(q)
	}
	if code := a.group(q.Group); code != errcode.None {
		return failUnlessNone(q, code)
	}
	denied := removeFailing[kmsg.OffsetFetchResponseTopic](&q.Topics, func(t kmsg.OffsetFetchRequestTopic) error { return a.topic(t.Topic).Err() })
	return amending(narrowed(denied, offsetFetchResults), func(r *kmsg.OffsetFetchResponse) {
		r.Topics = slices.DeleteFunc(r.Topics, func(t kmsg.OffsetFetchResponseTopic) bool { return a.Hides(t.Topic) })
	})
}

func (a *Access) offsetFetchGroups(q *kmsg.OffsetFetchRequest) Decision {
	byID := q.Version >= 10
	v := checkEach(q, &q.Groups, offsetFetchGroupResults, func(g kmsg.OffsetFetchRequestGroup) error { return a.groupError(g.Group) })
	denied := map[string][]kmsg.OffsetFetchResponseGroupTopic{}
	for i := range q.Groups {
		g := &q.Groups[i]
		topics := removeFailing[kmsg.OffsetFetchResponseGroupTopic](&g.Topics, func(t kmsg.OffsetFetchRequestGroupTopic) error {
			return a.topicRef(byID, t.TopicID, t.Topic).Err()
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
