// Package plan decides what follows a link's source apart from records: topics, configs, group offsets, ACLs and quotas, and when
// a promotion may end.
//
// It must never use a clock, a socket or a goroutine. Names are the source's unless a comment says otherwise.
package plan

import (
	"fmt"
	"maps"
	"slices"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// SourceTopic is a topic in the source's metadata.
type SourceTopic struct {
	Name string
	// ID is empty before Kafka 2.8.
	ID       string
	Internal bool
	// Code is the topic's error. The other fields then mean nothing.
	Code errcode.Code
	// Epochs has each partition's leader epoch.
	Epochs []int32
	// Replicas is the fewest that a partition has, since one that is moving has more. MinISR is 0 until the configs are read.
	Replicas, MinISR int
	// Own has the configs that are set on the topic itself, once they are read.
	Own map[string]string
	// Denied has a bit for each acl.Operation that the link is known to lack.
	Denied int32
	// TableBytes is the size of a table that is about to be mirrored, once it is measured.
	TableBytes int64
}

// IsTable reports whether the topic is compacted and tiered, once its configs are read.
func (t SourceTopic) IsTable() bool { return configdef.AsksForRemoteCompaction(t.Own) }

// Mirror is a local topic that is or was a link's mirror.
type Mirror struct {
	Local *metadata.Topic
	*mirror.Topic
}

// Mirrors has a link's topics by their names at the source.
type Mirrors map[string]Mirror

// MirrorsOf returns a link's topics, without its deleted copies.
func MirrorsOf(image metadata.Reader, link *mirror.Link) Mirrors { return topicsOf(image, link, false) }

// DeletedCopiesOf returns the topics that MirrorsOf leaves out.
func DeletedCopiesOf(image metadata.Reader, link *mirror.Link) Mirrors {
	return topicsOf(image, link, true)
}

func topicsOf(image metadata.Reader, link *mirror.Link, deleted bool) Mirrors {
	all := Mirrors{}
	for id, state := range image.Mirrors().Topics() {
		if t := image.Topic(id); t != nil && state.Link == link.Name && state.IsDeletedCopy() == deleted {
			all[link.Prefix.Cut(t.Name)] = Mirror{t, state}
		}
	}
	return all
}

// Where returns the mirrors that pass a test.
func (all Mirrors) Where(passes func(Mirror) bool) Mirrors {
	some := Mirrors{}
	for name, m := range all {
		if passes(m) {
			some[name] = m
		}
	}
	return some
}

// In returns the mirrors in a state.
func (all Mirrors) In(state mirror.State) Mirrors {
	return all.Where(func(m Mirror) bool { return m.State == state })
}

// Released returns the mirrors that are being promoted, without those whose promotion the operator holds.
func (all Mirrors) Released() Mirrors {
	return all.Where(func(m Mirror) bool { return m.State == mirror.Promoting && !m.Hold })
}

// Running returns those whose mirror has not ended.
func (all Mirrors) Running() Mirrors { return all.Where(Mirror.IsMirror) }

// ByTenant groups the mirrors by the whole tenant with which they are copied. The standalone ones are under the empty prefix.
func (all Mirrors) ByTenant(link *mirror.Link) map[tenant.Prefix]Mirrors {
	some := map[tenant.Prefix]Mirrors{}
	for name, m := range all {
		p := link.TenantOf(name)
		if some[p] == nil {
			some[p] = Mirrors{}
		}
		some[p][name] = m
	}
	return some
}

// Standalone returns the mirrors that the link selects one by one, and not as part of a whole tenant.
func (all Mirrors) Standalone() Mirrors {
	return all.Where(func(m Mirror) bool { return !m.WithTenant })
}

// Names returns the names in order.
func (all Mirrors) Names() []string { return slices.Sorted(maps.Keys(all)) }

// Partitions returns all local partitions, in order.
func (all Mirrors) Partitions() (partitions []kafka.TopicPartition) {
	for _, name := range all.Names() {
		partitions = append(partitions, PartitionsOf(name, 0, len(all[name].Local.Partitions))...)
	}
	return partitions
}

// PartitionsOf returns a topic's partitions from one number up to a count.
func PartitionsOf(topic string, from, count int) (partitions []kafka.TopicPartition) {
	for p := from; p < count; p++ {
		partitions = append(partitions, kafka.TopicPartition{Topic: topic, Partition: int32(p)})
	}
	return partitions
}

// Change begins a change of the topic.
func (m Mirror) Change(action mirror.Action) mirror.Change {
	return mirror.Change{Action: action, LinkName: m.Link, Topic: m.Local.Name, TopicID: m.Local.ID.String()}
}

// Matches reports whether the source's topic is the one that was mirrored. Partitions are never removed from a topic.
func (m Mirror) Matches(t SourceTopic) bool {
	sameID := m.SourceID == "" || t.ID == "" || m.SourceID == t.ID
	return t.Code == errcode.None && sameID && len(t.Epochs) >= len(m.Local.Partitions)
}

// TopicID returns the text of a topic id, which is empty for none.
func TopicID(id uuid.UUID) string {
	if id.IsZero() {
		return ""
	}
	return id.String()
}

// Visible reports whether a link may take a name from its source. A tenant cannot hold another tenant's names, which also keeps a
// link from the cluster to itself away from its own mirrors. A link that copies whole tenants selects none of their names one by one.
func Visible(link *mirror.Link, name string) bool {
	return (link.Prefix == "" && !link.CopiesTenants()) || tenant.PrefixOf(name) == ""
}

// Eligible reports whether a link may select a topic.
func Eligible(link *mirror.Link, t SourceTopic) bool {
	internal := t.Internal || internaltopic.Is(t.Name) || t.Name == internaltopic.ClusterMetadata
	return !internal && Visible(link, t.Name)
}

// Obstacle says why a selected topic that is not the link's cannot become a mirror; it is empty if it can.
func Obstacle(image metadata.Reader, link *mirror.Link, t SourceTopic) string {
	if tenant.PrefixOf(t.Name) != link.TenantOf(t.Name) {
		return "it is a tenant's, and needs a link with --tenants, or one that logs in to that tenant"
	}
	local := image.TopicByName(link.Prefix.Add(t.Name))
	if local != nil {
		if state := image.Mirrors().Topic(local.ID); state.IsMirror() {
			return "a topic of that name is a mirror of the link " + state.Link
		}
		return "a topic of that name exists here"
	}
	if t.Code != errcode.None {
		return "the source answers " + t.Code.Name()
	}
	if t.Denied&(1<<acl.Read) != 0 {
		return "the link lacks Read on it at the source"
	}
	return ""
}

// Loss returns why a mirror cannot go on if one broker's word on its topic is right, or nil. A topic that the link may not describe,
// or that has no leaders yet, is not lost.
func (m Mirror) Loss(t SourceTopic) *mirror.Stop {
	switch {
	case t.Code == errcode.UnknownTopicOrPartition:
		return &mirror.Stop{Reason: mirror.Deleted, Detail: "The source no longer has the topic."}
	case t.Code != errcode.None || m.Matches(t):
		return nil
	case m.SourceID != "" && t.ID != "" && m.SourceID != t.ID:
		return &mirror.Stop{Reason: mirror.Recreated, Detail: fmt.Sprintf("The source's topic has the id %s instead of %s.", t.ID, m.SourceID)}
	}
	return &mirror.Stop{
		Reason: mirror.Recreated,
		Detail: fmt.Sprintf("The source's topic has %d partitions instead of %d.", len(t.Epochs), len(m.Local.Partitions)),
	}
}

// StopAll returns the change that stops the partitions which are not stopped for that reason yet, and whether there are any.
func (m Mirror) StopAll(stop mirror.Stop) (mirror.Change, bool) {
	c := m.Change(mirror.StopPartitions)
	for p := range int32(len(m.Local.Partitions)) {
		if earlier := m.Partitions[p].Stop; earlier == nil || earlier.Reason != stop.Reason {
			c.Partitions = append(c.Partitions, mirror.PartitionChange{Number: p, Partition: mirror.Partition{Stop: &stop}})
		}
	}
	return c, len(c.Partitions) > 0
}

// Follow returns the change that creates a mirror or brings it up to date, and whether it is needed. The mirror is zero for a new
// topic. Starts has the start of each partition that does not exist here.
func Follow(
	image metadata.Reader, link *mirror.Link, m Mirror, t SourceTopic, configs map[string]string, starts map[kafka.TopicPartition]int64,
) (mirror.Change, bool) {
	c := mirror.Change{Action: mirror.Follow, LinkName: link.Name, Topic: link.Prefix.Add(t.Name)}
	existing := 0
	c.SourceID = t.ID
	if m.Local != nil {
		c = m.Change(mirror.Follow)
		existing = len(m.Local.Partitions)
		c.SourceID = m.SourceID
		if c.SourceID == "" {
			c.SourceID = t.ID
		}
	} else {
		c.SourceReplicas = t.Replicas
		c.SourceMinISR = t.MinISR
		c.TableBytes = t.TableBytes
	}
	c.PartitionCount = int32(len(t.Epochs))
	c.Configs = configs
	for p, epoch := range t.Epochs {
		change := mirror.PartitionChange{Number: int32(p), SourceEpoch: max(epoch, 0)}
		if p >= existing {
			change.StartOffset = starts[kafka.TopicPartition{Topic: t.Name, Partition: int32(p)}]
		} else if int64(m.Local.Partitions[p].LeaderEpoch)-int64(epoch) > mirror.MinEpochLead {
			continue
		}
		c.Partitions = append(c.Partitions, change)
	}
	if m.Local == nil || len(c.Partitions) > 0 || c.SourceID != m.SourceID || !maps.Equal(configs, m.Followed) {
		return c, true
	}
	local := image.Config(metadata.ResourceTopic, c.Topic)
	for name := range configs {
		if _, set := local[name]; !set { // An override was removed.
			return c, true
		}
	}
	return c, false
}
