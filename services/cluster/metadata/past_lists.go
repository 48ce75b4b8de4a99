package metadata

import (
	"iter"
	"slices"
	"strconv"
	"time"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

// PastList is a long list of things that have ended, each with the time in milliseconds. In the log it is the configs of one resource.
// An image keeps it in parts and not as one map, because each change would copy that. So Image.Config does not have it.
type PastList int

const (
	// DeletedTopics has the id of each deleted topic.
	DeletedTopics PastList = iota
	// DeletedTenants has the prefix of each deleted tenant.
	DeletedTenants
	// RevokedUsers has, by UserKey, when a user's connections were last to be closed. An image alone would not show that a user has been
	// deleted and created again. Listeners need each for about a second.
	RevokedUsers
	// UsedTopicIDs has the ids of deleted topics that a mirror must not take.
	UsedTopicIDs
	// Purges has the names of topics and the prefixes of tenants that were purged. The store has its own marks, so an old one is needed only
	// until it is carried out.
	Purges
	pastListCount
)

// MaxPastNames is how many names each list remembers. The oldest are forgotten, whose leftovers have had the longest time to be removed.
const MaxPastNames = 10_000

var pastResources = [pastListCount]ConfigResource{
	DeletedTopics:  {ResourcePast, "deleted-topics"},
	DeletedTenants: {ResourcePast, "deleted-tenants"},
	RevokedUsers:   {ResourcePast, "revoked-users"},
	UsedTopicIDs:   {ResourceMirror, mirror.UsedIDsResource},
	Purges:         {ResourceRecovery, recovery.PurgesResource},
}

// Resource returns the resource that stores the list.
func (l PastList) Resource() ConfigResource { return pastResources[l] }

// Record adds a name to the list.
func (l PastList) Record(name string, now time.Time) *metarecord.ConfigRecord {
	return l.Resource().Type.record(l.Resource().Name, name, new(strconv.FormatInt(now.UnixMilli(), 10)))
}

// Removal takes a name off the list.
func (l PastList) Removal(name string) *metarecord.ConfigRecord {
	return l.Resource().Type.record(l.Resource().Name, name, nil)
}

// PastTime returns when a name was added to a list; empty if it is not there.
func (i *Image) PastTime(l PastList, name string) string { return i.past[l].get(name) }

// Past returns the names of a list with their times, in no order.
func (i *Image) Past(l PastList) iter.Seq2[string, string] { return i.past[l].all() }

// PastCount returns the length of a list.
func (i *Image) PastCount(l PastList) int { return i.past[l].size }

// replayConfig applies a record to its list, or else to the configs.
func (d *Delta) replayConfig(r *metarecord.ConfigRecord) {
	resource := ResourceOf(r)
	l := slices.Index(pastResources[:], resource)
	if l < 0 {
		setEntry(&d.configs, resource, r.Name, r.Value)
		return
	}
	if d.past[l] == nil {
		d.past[l] = &shardMapEditor[string, string]{shardMap: d.base.past[l]}
	}
	if r.Value != nil {
		d.past[l].set(r.Name, *r.Value)
	} else {
		d.past[l].remove(r.Name)
	}
	d.next.past[l] = d.past[l].shardMap
}

// ChangesPast reports whether a list has changed.
func (d *Delta) ChangesPast(l PastList) bool { return !sameEntries(d.base.past[l], d.Image().past[l]) }
