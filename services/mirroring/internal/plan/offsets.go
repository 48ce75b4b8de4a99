package plan

import (
	"maps"

	"chancery.example/chancery.git/services/kafka"
)

// Group names a group. A share group has start offsets in place of committed ones.
type Group struct {
	Name  string
	Share bool
}

// Committed is a group's position in a partition. It has no leader epoch: with the source's, restarted consumers can stall.
type Committed struct {
	Offset   int64
	Metadata string
}

// GroupOffsets has the positions of groups.
type GroupOffsets map[Group]map[kafka.TopicPartition]Committed

// Set adds a position.
func (o GroupOffsets) Set(g Group, p kafka.TopicPartition, c Committed) {
	if o[g] == nil {
		o[g] = map[kafka.TopicPartition]Committed{}
	}
	o[g][p] = c
}

// Where returns the positions that pass a test.
func (o GroupOffsets) Where(passes func(Group, kafka.TopicPartition) bool) GroupOffsets {
	some := GroupOffsets{}
	for g, positions := range o {
		for p, c := range positions {
			if passes(g, p) {
				some.Set(g, p, c)
			}
		}
	}
	return some
}

// Within returns the positions in the partitions that have an end, none of them beyond it.
func (o GroupOffsets) Within(ends map[kafka.TopicPartition]int64) GroupOffsets {
	some := GroupOffsets{}
	for g, positions := range o {
		for p, c := range positions {
			if end, ok := ends[p]; ok {
				some.Set(g, p, Committed{min(c.Offset, end), c.Metadata})
			}
		}
	}
	return some
}

// Commits returns the positions that must be written for the local ones to become the wanted ones.
//
// handled has the source's earlier positions of the groups that have had members here. Say a group has moved to this cluster and read on to
// offset 120, while the source still has 100. When its members restart, the link could commit 100. So a local position that is ahead is kept for
// as long as the source's position stays the one in handled.
func Commits(wanted, local, handled GroupOffsets) GroupOffsets {
	return wanted.Where(func(g Group, p kafka.TopicPartition) bool {
		have, exists := local[g][p]
		earlier, wasHandled := handled[g][p]
		want := wanted[g][p]
		moved := wasHandled && earlier == want && have.Offset > want.Offset
		return !exists || (have != want && !moved)
	})
}

// Note records one group's positions as handled.
func (o GroupOffsets) Note(g Group, positions map[kafka.TopicPartition]Committed) {
	if o[g] == nil {
		o[g] = make(map[kafka.TopicPartition]Committed, len(positions))
	}
	maps.Copy(o[g], positions)
}
