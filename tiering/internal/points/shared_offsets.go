package points

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/grouprecord"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// A restored topic is not shared, since only the operator may share one. Its readers' groups therefore cannot have offsets in it, and
// the restore says where they were.

// readersOffsets has the offsets of other tenants' groups, by group and partition.
type readersOffsets map[string]map[int32]int64

// takeReaders removes and returns the offsets that were committed under another name than the owner's.
func takeReaders(offsets map[position]*grouprecord.Offset, ownersName string) readersOffsets {
	taken := readersOffsets{}
	for p, o := range offsets {
		if p.topic == ownersName {
			continue
		}
		if taken[p.group] == nil {
			taken[p.group] = map[int32]int64{}
		}
		taken[p.group][p.partition] = o.Offset
		delete(offsets, p)
	}
	return taken
}

func (f *filler) noteReadingTenants(offsets readersOffsets) {
	readers := map[tenant.Prefix]bool{}
	for group := range offsets {
		readers[tenant.PrefixOf(group)] = true
	}
	var names []string
	for _, t := range f.Metadata.Image().Tenants().All() {
		if readers[t.Prefix] {
			names = append(names, t.Name)
		}
	}
	if len(names) > 0 {
		f.note("the topic was shared with %s, whose groups have not got their offsets back; "+
			"stop those groups, share the topic again, and reset them to the offsets that the operator sees "+
			"by repeating this restore with --execute, or in the tiering service's log", strings.Join(names, ", "))
	}
}

func (f *filler) noteReadingGroups(offsets readersOffsets) {
	for _, group := range slices.Sorted(maps.Keys(offsets)) {
		var places []string
		for _, p := range slices.Sorted(maps.Keys(offsets[group])) {
			places = append(places, fmt.Sprintf("%d in partition %d", min(offsets[group][p], f.old.Logs[p].End), p))
		}
		f.note(report.GroupNote+"%q has not got its offsets back, which were %s", group, strings.Join(places, ", "))
	}
}
