package metadata

import (
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// MinRandomProducerID is below the producer ids of a cluster that counts from a random base, and above those of any other.
const MinRandomProducerID = 1 << 51

// Mirrors are the links to other clusters and the states of their topics and tenants. They are immutable, and nil in a cluster without any.
// Images share them until they change, and also each link and topic that has not changed.
type Mirrors struct {
	links   map[string]*mirror.Link
	topics  map[uuid.UUID]*mirror.Topic
	tenants map[tenant.Prefix]*mirror.Tenant
}

// Mirrors implements Reader.
func (i *Image) Mirrors() *Mirrors { return i.mirrors }

// Link returns a link, or nil.
func (m *Mirrors) Link(name string) *mirror.Link {
	if m == nil {
		return nil
	}
	return m.links[name]
}

// Links returns the links in the order of their names.
func (m *Mirrors) Links() []*mirror.Link {
	if m == nil {
		return nil
	}
	return slices.SortedFunc(maps.Values(m.links), func(a, b *mirror.Link) int { return strings.Compare(a.Name, b.Name) })
}

// Topic returns a topic's state, or nil.
func (m *Mirrors) Topic(id uuid.UUID) *mirror.Topic {
	if m == nil {
		return nil
	}
	return m.topics[id]
}

// Topics returns the states in no order. A topic that a controller of an older release has deleted keeps its state.
func (m *Mirrors) Topics() iter.Seq2[uuid.UUID, *mirror.Topic] {
	if m == nil {
		m = new(Mirrors)
	}
	return maps.All(m.topics)
}

// Tenant returns a tenant's state, or nil.
func (m *Mirrors) Tenant(p tenant.Prefix) *mirror.Tenant {
	if m == nil {
		return nil
	}
	return m.tenants[p]
}

// Tenants returns the tenants' states in no order.
func (m *Mirrors) Tenants() iter.Seq2[tenant.Prefix, *mirror.Tenant] {
	if m == nil {
		m = new(Mirrors)
	}
	return maps.All(m.tenants)
}

// ErrServedElsewhere is in the errors that tell a tenant's clients that this is not their cluster.
var ErrServedElsewhere = errors.New("served by another cluster")

// CheckServedHere says why a tenant cannot change anything in this cluster.
func CheckServedHere(image Reader, p tenant.Prefix) error {
	state := image.Mirrors().Tenant(p)
	t := image.Tenants().Get(p)
	switch {
	case t == nil || !state.IsElsewhere():
		return nil
	case state.IsAt(mirror.TrialOpen):
		return fmt.Errorf("tenant %s is %w; this is a trial of its standby, where it can only read, append and create topics", t.Name, ErrServedElsewhere)
	case state.IsCopied():
		return fmt.Errorf("tenant %s is %w; this is its standby, where it can only read", t.Name, ErrServedElsewhere)
	}
	return fmt.Errorf("tenant %s is %w; it is fenced here, where it can only read and revoke", t.Name, ErrServedElsewhere)
}

// CheckMayCreate is CheckServedHere for new topics and schemas, which a tenant can also create during a trial.
func CheckMayCreate(image Reader, p tenant.Prefix) error {
	if image.Mirrors().Tenant(p).IsAt(mirror.TrialOpen) {
		return nil
	}
	return CheckServedHere(image, p)
}

// LimitedUsage is what a tenant has in the metadata, without its deleted copies, which do not count towards its limits.
func LimitedUsage(image Reader, p tenant.Prefix) tenant.Amounts {
	used := image.TenantUsage(p)
	if !image.Mirrors().Tenant(p).IsCopied() {
		return used
	}
	for t := range image.TopicsOf(p) {
		if image.Mirrors().Topic(t.ID).IsDeletedCopy() {
			topic := TopicCharge(t.Name, len(t.Partitions))
			configs := ConfigCharge(ConfigResource{Type: ResourceTopic, Name: t.Name}, image.Config(ResourceTopic, t.Name))
			used.Add(&topic.Amounts, -1)
			used.Add(&configs.Amounts, -1)
		}
	}
	return used
}

// MirrorTopics returns the ids of the topics whose states may have changed, in no order.
func (d *Delta) MirrorTopics() (ids []uuid.UUID) {
	for r := range d.Configs() {
		text, isTopic := strings.CutPrefix(r.Name, mirror.TopicPrefix)
		if r.Type != ResourceMirror || !isTopic {
			continue
		}
		if id, err := uuid.Parse(text); err == nil {
			ids = append(ids, id)
		}
	}
	return ids
}

// parseMirrors brings the next image's mirrors up to date.
func (d *Delta) parseMirrors() {
	var next *Mirrors
	for r := range d.configs.touched {
		if r.Type != ResourceMirror {
			continue
		}
		if next == nil {
			next = &Mirrors{
				links: map[string]*mirror.Link{}, topics: maps.Collect(d.base.mirrors.Topics()), tenants: maps.Collect(d.base.mirrors.Tenants()),
			}
			if d.base.mirrors != nil {
				maps.Copy(next.links, d.base.mirrors.links)
			}
		}
		configs := d.next.Config(r.Type, r.Name)
		if name, ok := strings.CutPrefix(r.Name, mirror.LinkPrefix); ok {
			setOrDelete(next.links, name, mirror.ParseLink(configs))
		} else if prefix, ok := strings.CutPrefix(r.Name, mirror.TenantPrefix); ok {
			setOrDelete(next.tenants, tenant.Prefix(prefix), mirror.ParseTenant(configs))
		} else if id, err := uuid.Parse(strings.TrimPrefix(r.Name, mirror.TopicPrefix)); err == nil {
			setOrDelete(next.topics, id, mirror.ParseTopic(configs))
		}
	}
	if next == nil {
		return
	}
	if len(next.links)+len(next.topics)+len(next.tenants) == 0 {
		next = nil
	}
	d.next.mirrors = next
}

func setOrDelete[K comparable, V any](m map[K]*V, key K, value *V) {
	if value == nil {
		delete(m, key)
	} else {
		m[key] = value
	}
}
