package metadata

import (
	"iter"
	"maps"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// A share lets one tenant, the reader, consume a topic that is not its own.
//
// A tenant that reads a shared topic knows it by its real id, and by a name with the tenant's own prefix. So its ACLs, subscriptions and
// offsets work as for its own topics. Only ReadBy and ReadableTopic know those names: whatever writes finds no such topic.
//
// The resource of type ResourceShares that has the reader's prefix as its name maps each of the reader's names to a topic's id.

// SharedTopics are the topics that are shared with one tenant, under the stored form of its names for them. They are immutable,
// and nil if there are none.
type SharedTopics struct {
	byName map[string]*Topic
	byID   map[uuid.UUID]*Topic
}

// SharedWith implements Reader.
func (i *Image) SharedWith(reader tenant.Prefix) *SharedTopics { return i.shares.byReader[reader] }

// Topic returns a shared topic, or nil.
func (s *SharedTopics) Topic(id uuid.UUID) *Topic {
	if s == nil {
		return nil
	}
	return s.byID[id]
}

// Named returns a shared topic, or nil.
func (s *SharedTopics) Named(name string) *Topic {
	if s == nil {
		return nil
	}
	return s.byName[name]
}

// All returns the topics in the order of their names.
func (s *SharedTopics) All() []*Topic {
	if s == nil {
		return nil
	}
	return slices.SortedFunc(maps.Values(s.byID), func(a, b *Topic) int { return strings.Compare(a.Name, b.Name) })
}

// SharedAs returns the shared topic that a reader's stored name stands for, or nil.
func SharedAs(image Reader, name string) *Topic {
	return image.SharedWith(tenant.PrefixOf(name)).Named(name)
}

// OwnersName returns the name under which clients outside tenants find the topic that a stored name stands for.
func OwnersName(image Reader, name string) string {
	if t := SharedAs(image, name); t != nil {
		return image.Topic(t.ID).Name
	}
	return name
}

// ReadableTopic is TopicByName for a consumer, whose name may also stand for a shared topic.
func ReadableTopic(image Reader, name string) *Topic {
	if t := image.TopicByName(name); t != nil {
		return t
	}
	return SharedAs(image, name)
}

// ReadBy returns the image in which a tenant's consumers look topics up.
func ReadBy(image Reader, reader tenant.Prefix) Reader {
	shared := image.SharedWith(reader)
	if shared == nil {
		return image
	}
	return readersImage{image, shared}
}

// ReadByGroup is ReadBy for the tenant of a group.
func ReadByGroup(image Reader, group string) Reader { return ReadBy(image, tenant.PrefixOf(group)) }

type readersImage struct {
	Reader
	shared *SharedTopics
}

func (r readersImage) Topic(id uuid.UUID) *Topic {
	if t := r.shared.Topic(id); t != nil {
		return t
	}
	return r.Reader.Topic(id)
}

func (r readersImage) TopicByName(name string) *Topic {
	if t := r.shared.Named(name); t != nil {
		return t
	}
	return r.Reader.TopicByName(name)
}

func (r readersImage) TopicsOf(p tenant.Prefix) iter.Seq[*Topic] {
	return slices.Values(slices.AppendSeq(r.SharedWith(p).All(), r.Reader.TopicsOf(p)))
}

// StoredShares returns the id of the topic behind each of a reader's own names. Unlike SharedWith, it also has the shares whose topics
// do not exist, or are hidden by a topic of the reader.
func StoredShares(image Reader, reader tenant.Prefix) map[string]uuid.UUID {
	ids := map[string]uuid.UUID{}
	for as, text := range image.Config(ResourceShares, string(reader)) {
		ids[as], _ = uuid.Parse(text) // No topic has the zero id.
	}
	return ids
}

// ShareReaders returns the tenants that have StoredShares, sorted.
func ShareReaders(image Reader) []tenant.Prefix {
	return lists.Map(image.ConfigResources(ResourceShares), func(name string) tenant.Prefix { return tenant.Prefix(name) })
}

// ShareRecord lets a reader read a topic under one of its own names.
func ShareRecord(reader tenant.Prefix, as string, topic uuid.UUID) metarecord.Record {
	return ResourceShares.record(string(reader), as, new(topic.String()))
}

// UnshareRecord undoes ShareRecord.
func UnshareRecord(reader tenant.Prefix, as string) metarecord.Record {
	return ResourceShares.record(string(reader), as, nil)
}

// shares are derived from the configs of ResourceShares and from the topics.
type shares struct {
	byReader map[tenant.Prefix]*SharedTopics
	// ids and names have all that the configs mention, even without a topic: a cluster's restore creates the topics later.
	ids   map[uuid.UUID]bool
	names map[string]bool
}

// touchesShares reports whether the delta changes a share, or a topic whose id or name a share mentions.
func (d *Delta) touchesShares() bool {
	for r := range d.configs.touched {
		if r.Type == ResourceShares {
			return true
		}
	}
	if len(d.base.shares.ids) == 0 {
		return false
	}
	for c := range d.Topics() {
		if d.base.shares.ids[c.ID()] || d.base.shares.names[c.Name()] {
			return true
		}
	}
	return false
}

// parseShares builds each reader's SharedTopics. Each is a copy of the owner's Topic under the reader's name, with the same partitions.
func parseShares(image *Image) shares {
	readers := image.ConfigResources(ResourceShares)
	if len(readers) == 0 {
		return shares{}
	}
	all := shares{byReader: map[tenant.Prefix]*SharedTopics{}, ids: map[uuid.UUID]bool{}, names: map[string]bool{}}
	for _, resource := range readers {
		reader := tenant.PrefixOf(resource)
		shared := &SharedTopics{byName: map[string]*Topic{}, byID: map[uuid.UUID]*Topic{}}
		for own, id := range StoredShares(image, tenant.Prefix(resource)) {
			name := reader.Add(own)
			all.ids[id] = true
			all.names[name] = true
			// A controller of an older release lets the reader create a topic of that name, which then wins.
			if t := image.Topic(id); t != nil && image.TopicByName(name) == nil {
				shared.byID[id] = &Topic{ID: id, Name: name, Partitions: t.Partitions}
				shared.byName[name] = shared.byID[id]
			}
		}
		if reader != "" && len(shared.byID) > 0 {
			all.byReader[reader] = shared
		}
	}
	return all
}

// SharedTopics returns the topics that readers have gained and lost, under the readers' names.
func (d *Delta) SharedTopics() (gained, lost []*Topic) {
	if !d.touchesShares() {
		return nil, nil
	}
	return sharedOnlyIn(d.Image(), d.base), sharedOnlyIn(d.base, d.Image())
}

func sharedOnlyIn(image, other *Image) (topics []*Topic) {
	for _, shared := range image.shares.byReader {
		for name, t := range shared.byName {
			if there := SharedAs(other, name); there == nil || there.ID != t.ID {
				topics = append(topics, t)
			}
		}
	}
	return topics
}
