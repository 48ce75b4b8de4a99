package kafkaadmin

import (
	"encoding/json"
	"slices"

	"chancery.example/chancery.git/services/base/lists"
)

// A preview and the change that follows it may be minutes apart, and so may a change and its undo. This file lets a form carry the plan
// that it has shown, and compares that with a plan that was made just now.

// packedChange has the fields of a change that its JSON leaves out.
type packedChange struct {
	OffsetChange
	OldMetadata, NewMetadata, TopicID string
	Finished                          int64
}

type packedPlan struct {
	Type    string
	Changes []packedChange
}

// Pack returns the plan without its group and its members, as text for a form.
func (p ResetPlan) Pack() string {
	changes := lists.Map(p.Changes, func(c OffsetChange) packedChange {
		return packedChange{c, c.oldMetadata, c.newMetadata, c.topicID, c.finished}
	})
	text, _ := json.Marshal(packedPlan{p.Type, changes}) // It holds only strings, integers and booleans.
	return string(text)
}

// UnpackPlan reverses Pack. It reports false for a text that has no plan.
func UnpackPlan(group, text string) (_ ResetPlan, ok bool) {
	var packed packedPlan
	err := json.Unmarshal([]byte(text), &packed)
	changes := lists.Map(packed.Changes, func(c packedChange) OffsetChange {
		c.oldMetadata = c.OldMetadata
		c.newMetadata = c.NewMetadata
		c.topicID = c.TopicID
		c.finished = c.Finished
		return c.OffsetChange
	})
	return ResetPlan{Group: group, Type: packed.Type, Changes: sortByPartition(changes)}, err == nil && len(changes) > 0
}

// TopicIDs returns the ids that the plan's topics had when it was made, by name.
func (p ResetPlan) TopicIDs() map[string]string {
	return lists.Index(p.Changes, func(c OffsetChange) (string, string) { return c.Topic, c.topicID })
}

// Recreated returns one of the plan's topics that had another id before, or "". Offsets mean other records in such a topic.
func (p ResetPlan) Recreated(idsBefore map[string]string) string {
	c, _ := lists.Find(p.Changes, func(c OffsetChange) bool { return idsBefore[c.Topic] != c.topicID })
	return c.Topic
}

// Repeats reports whether the plan moves the same partitions as one that was shown, from the same state to the same offsets.
func (p ResetPlan) Repeats(shown ResetPlan) bool {
	return slices.EqualFunc(p.Changes, shown.Changes, func(now, then OffsetChange) bool {
		return now.TopicPartition == then.TopicPartition && sameOffset(now.Old, then.Old) && sameOffset(now.New, then.New) && now.finished == then.finished
	})
}

// Undoes reports whether the group still stands where an applied plan has left it, given this plan of the way back. A partition may
// also have its offset from before, since a reset can fail for some partitions.
func (p ResetPlan) Undoes(applied ResetPlan) bool {
	return slices.EqualFunc(p.Changes, applied.Changes, func(back, forth OffsetChange) bool {
		return back.TopicPartition == forth.TopicPartition && (sameOffset(back.Old, forth.New) || sameOffset(back.Old, forth.Old))
	})
}

// Irreversible says what the saved offsets would not bring back after the plan. It is empty if they bring back everything.
func (p ResetPlan) Irreversible() string {
	if p.Type != ShareGroup || !slices.ContainsFunc(p.Changes, func(c OffsetChange) bool { return c.Old != nil }) {
		return ""
	}
	return "A reset of a queue cannot be undone: it forgets the acknowledgements and delivery counts of all records after the old start offsets."
}
