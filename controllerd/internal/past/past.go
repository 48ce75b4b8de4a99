// Package past makes the records by which the cluster remembers what has ended, such as deleted topics and revoked users.
package past

import (
	"cmp"
	"slices"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

// Add returns the records that add names to a list, and drop its oldest beyond metadata.MaxPastNames.
func Add(image *metadata.Image, l metadata.PastList, now time.Time, names ...string) (records []metarecord.Record) {
	for _, old := range oldest(image, l, image.PastCount(l)+len(names)-metadata.MaxPastNames) {
		records = append(records, l.Removal(old.name))
	}
	for _, name := range names {
		records = append(records, l.Record(name, now))
	}
	return records
}

type entry struct{ name, timeMs string }

func byAge(a, b entry) int {
	if a.timeMs != b.timeMs {
		return cmp.Compare(a.timeMs, b.timeMs)
	}
	return cmp.Compare(a.name, b.name)
}

// oldest returns up to count entries, in one pass. It runs on the controller's loop, where to sort a full list would take 10 ms.
func oldest(image *metadata.Image, l metadata.PastList, count int) (found []entry) {
	if count <= 0 {
		return nil
	}
	for name, timeMs := range image.Past(l) {
		e := entry{name, timeMs}
		if len(found) == count && byAge(e, found[count-1]) > 0 {
			continue
		}
		at, _ := slices.BinarySearchFunc(found, e, byAge)
		found = slices.Insert(found, at, e)
		found = found[:min(len(found), count)]
	}
	return found
}
