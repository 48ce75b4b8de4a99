package registry

import (
	"maps"
	"slices"
)

// IDs returns the ids that name a schema.
func (s *State) IDs() []int32 { return slices.Sorted(maps.Keys(s.byID)) }

// IDsOf returns the ids in the subjects of those topics that pass a test, by topic. Soft-deleted versions count, because records still
// name them. Under RecordNameStrategy no subject is a topic's.
func (s *State) IDsOf(passes func(topic string) bool) map[string][]int32 {
	found := map[string][]int32{}
	note := func(topic, subject string) {
		for _, v := range s.all(subject) {
			found[topic] = append(found[topic], v.id)
		}
	}
	for subject := range s.subjects {
		if topic := topicOf(subject); passes(topic) {
			note(topic, subject)
		}
		for i, char := range subject {
			if char == '-' && passes(subject[:i]) && s.belongsTo(subject, func(topic string) bool { return topic == subject[:i] }) {
				note(subject[:i], subject)
			}
		}
	}
	for k := range s.settings {
		if target := s.unalias(k.Subject); target != k.Subject && passes(topicOf(k.Subject)) {
			note(topicOf(k.Subject), target)
		}
	}
	return found
}

// Meanings returns the schema.Meaning of those ids that the registry has.
func (s *State) Meanings(ids []int32) map[int32]string {
	meanings := map[int32]string{}
	for _, id := range ids {
		e := s.byID[id]
		if e == nil || meanings[id] != "" {
			continue
		}
		meanings[id] = e.digest().String() // A schema that cannot be parsed is the same only as its own text.
		if p, err := s.parse(e.content, true); err == nil {
			meanings[id] = p.Meaning()
		}
	}
	return meanings
}

// Contradicts returns those of another registry's ids that mean other schemas in this one.
func (s *State) Contradicts(meanings map[int32]string) []int32 {
	ids := slices.Sorted(maps.Keys(meanings))
	own := s.Meanings(ids)
	return slices.DeleteFunc(ids, func(id int32) bool { return own[id] == "" || own[id] == meanings[id] })
}
