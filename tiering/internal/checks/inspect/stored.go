package inspect

import (
	"slices"

	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// A new owner finds most faults again by a listing. The sample could take years to find the others, so the shard stores where they are.

// Recall adds the stored suspects to those of an instance.
func Recall(suspects map[uuid.UUID]Part, stored []remotelog.Suspect) {
	for _, s := range stored {
		if suspects[s.ID] != Whole { // Any other part may be intact.
			suspects[s.ID] = Part(s.Part)
		}
	}
}

// SuspectsAfter returns what to store after a check that has recalled the stored suspects. Only a complete check drops any.
func (r Result) SuspectsAfter(stored []remotelog.Suspect) (suspects []remotelog.Suspect) {
	if r.Unchecked != nil {
		suspects = slices.Clone(stored)
	}
	for _, f := range r.Findings {
		isIt := func(s remotelog.Suspect) bool { return s.ID == f.Entry.ID }
		if f.Hidden && len(suspects) < maxSuspects && !slices.ContainsFunc(suspects, isIt) {
			suspects = append(suspects, remotelog.Suspect{ID: f.Entry.ID, Part: int64(f.Part)})
		}
	}
	return suspects
}
