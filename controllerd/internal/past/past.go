// Package past makes the records by which the cluster remembers what has ended, such as deleted topics and revoked users.
package past

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Record sets a key in the past of a tenant, or removes it for a nil value.
func Record(p tenant.Prefix, key string, value *string) metarecord.Record {
	return &metarecord.ConfigRecord{ResourceType: int8(metadata.ResourcePast), ResourceName: metadata.PastOf(p), Name: key, Value: value}
}

// List is a resource whose keys are names, and whose values are the times at which they were added.
type List struct {
	Kind  metadata.ResourceType
	Name  string
	Limit int
}

// Add returns the records that add names to the list, and drop its oldest beyond the limit.
func (l List) Add(image *metadata.Image, now time.Time, names ...string) (records []metarecord.Record) {
	set := func(id string, value *string) {
		records = append(records, &metarecord.ConfigRecord{ResourceType: int8(l.Kind), ResourceName: l.Name, Name: id, Value: value})
	}
	listed := image.Config(l.Kind, l.Name)
	if excess := min(len(listed)+len(names)-l.Limit, len(listed)); excess > 0 {
		byAge := func(a, b string) int { return cmp.Or(cmp.Compare(listed[a], listed[b]), cmp.Compare(a, b)) }
		for _, id := range slices.SortedFunc(maps.Keys(listed), byAge)[:excess] {
			set(id, nil)
		}
	}
	for _, name := range names {
		set(name, new(strconv.FormatInt(now.UnixMilli(), 10)))
	}
	return records
}
