package membership

import (
	"cmp"
	"maps"
	"slices"

	"chancery.example/chancery.git/services/kafka/grouprecord"
	"chancery.example/chancery.git/services/kafka/hash"
)

// The states of a group, as clients see them.
const (
	GroupEmpty       = "Empty"
	GroupAssigning   = "Assigning"
	GroupReconciling = "Reconciling"
	GroupStable      = "Stable"
)

// Header is a group's identity and epochs.
type Header struct {
	ID     string
	Layout grouprecord.Layout
	// Epoch is bumped by every change that needs a new target assignment; TargetEpoch is that of the current one.
	Epoch, TargetEpoch int32
	// TargetTimestampMs is when the target assignment was computed; 0 lets the next one follow at once.
	TargetTimestampMs int64
	// MetadataHash summarizes the group's topics as they were when Epoch was reached.
	MetadataHash int64
}

// Head returns the Header of the group that embeds it.
func (h *Header) Head() *Header { return h }

// Group is the state that a group's records describe, with members M and assignments A. It belongs to one goroutine.
type Group[M any, P Member[M], A Assignment[A]] struct {
	Header
	Members map[string]P
	// Static maps instance ids to member ids.
	Static map[string]string
	// Target is the target assignment by member id.
	Target map[string]A
}

// Roster is a view of a Group that does not depend on its type.
type Roster interface {
	Head() *Header
	Size() int
	Lookup(id string) *Base
	All(yield func(*Base) bool)
	State() string
}

// NewGroup returns a group without members.
func NewGroup[M any, P Member[M], A Assignment[A]](groupType, id string) Group[M, P, A] {
	return Group[M, P, A]{
		Header:  Header{ID: id, Layout: grouprecord.LayoutOf(groupType), Epoch: 1, TargetEpoch: 1},
		Members: map[string]P{}, Static: map[string]string{}, Target: map[string]A{},
	}
}

// Size returns the number of members.
func (g *Group[M, P, A]) Size() int { return len(g.Members) }

// Lookup returns a member's Base, or nil.
func (g *Group[M, P, A]) Lookup(id string) *Base {
	if m := g.Members[id]; m != nil {
		return m.Common()
	}
	return nil
}

// All iterates over the members in no particular order.
func (g *Group[M, P, A]) All(yield func(*Base) bool) {
	for _, m := range g.Members {
		if !yield(m.Common()) {
			return
		}
	}
}

// SortedMembers returns the members ordered by id.
func (g *Group[M, P, A]) SortedMembers() []P {
	return slices.SortedFunc(maps.Values(g.Members), func(a, b P) int { return cmp.Compare(a.Common().ID, b.Common().ID) })
}

// AssignmentOrder returns the members in the order of Kafka's hash table, so that assignors break ties as Kafka does.
func (g *Group[M, P, A]) AssignmentOrder() []P {
	list := g.SortedMembers()
	slices.SortStableFunc(list, func(a, b P) int {
		return cmp.Compare(hash.TableSlot(a.Common().ID, len(list)), hash.TableSlot(b.Common().ID, len(list)))
	})
	return list
}

// StaticMember returns the member with an instance id, or nil.
func (g *Group[M, P, A]) StaticMember(instance string) P { return g.Members[g.Static[instance]] }

// State returns the group's state.
func (g *Group[M, P, A]) State() string {
	switch {
	case len(g.Members) == 0:
		return GroupEmpty
	case g.Epoch > g.TargetEpoch:
		return GroupAssigning
	}
	for m := range g.All {
		if !m.ReconciledTo(g.TargetEpoch) {
			return GroupReconciling
		}
	}
	return GroupStable
}

// copyOf returns a copy of a member, or a new member if the id is unknown.
func (g *Group[M, P, A]) copyOf(id string) P {
	if old := g.Members[id]; old != nil {
		return new(*old)
	}
	m := P(new(M))
	*m.Common() = Base{ID: id, PreviousEpoch: -1, RebalanceTimeoutMs: -1}
	return m
}

// ApplyCommon applies a member or target assignment record and ignores others. It calls index with -1 for a member that it
// removes or replaces and with 1 for one that it adds. Undo functions must be called in reverse order.
func (g *Group[M, P, A]) ApplyCommon(e *grouprecord.Entry, index func(m P, by int)) (undo func()) {
	switch e.Type {
	case g.Layout.Target:
		h := g.Header
		h.TargetEpoch = -1
		h.TargetTimestampMs = 0
		if v, ok := e.Value.(*grouprecord.TargetEpoch); ok {
			h.TargetEpoch = v.Epoch
			h.TargetTimestampMs = v.TimestampMs
		}
		return Set(&g.Header, h)
	case g.Layout.TargetMember:
		var target A
		if e.Value != nil {
			target = target.Decode(e.Value)
		}
		return Put(g.Target, e.Name, target, e.Value != nil)
	case g.Layout.Member, g.Layout.Current:
		if e.Value == nil && (e.Type == g.Layout.Member || g.Members[e.Name] == nil) {
			return g.putMember(e.Name, nil, index)
		}
		// After compaction a member's two records can appear in either order.
		m := g.copyOf(e.Name)
		m.Load(e.Value)
		if e.Value == nil {
			m.Common().Epoch = LeaveEpoch
			m.Common().PreviousEpoch = LeaveEpoch
		}
		return g.putMember(e.Name, m, index)
	}
	return func() {}
}

// putMember stores a member, or removes it if m is nil.
func (g *Group[M, P, A]) putMember(id string, m P, index func(P, int)) (undo func()) {
	old := g.Members[id]
	release := func() {}
	claim := func() {}
	if old != nil {
		if instance := old.Common().InstanceID; instance != nil && g.Static[*instance] == id {
			release = Put(g.Static, *instance, "", false)
		}
	}
	if m != nil && m.Common().InstanceID != nil {
		claim = Put(g.Static, *m.Common().InstanceID, id, true)
	}
	swap := func(from, to P) {
		if from != nil {
			delete(g.Members, id)
			index(from, -1)
		}
		if to != nil {
			g.Members[id] = to
			index(to, 1)
		}
	}
	swap(old, m)
	return func() { swap(m, old); claim(); release() }
}

// SetEpoch applies the epoch and the metadata hash of a group record.
func (h *Header) SetEpoch(epoch int32, metadataHash int64) (undo func()) {
	next := *h
	next.Epoch = epoch
	next.MetadataHash = metadataHash
	return Set(h, next)
}

// Set assigns a variable and returns the function that restores it.
func Set[T any](variable *T, value T) (undo func()) {
	old := *variable
	*variable = value
	return func() { *variable = old }
}

// Put stores a map entry, or deletes it unless present is set, and returns the function that restores it.
func Put[V any](m map[string]V, key string, value V, present bool) (undo func()) {
	old, had := m[key]
	if present {
		m[key] = value
	} else {
		delete(m, key)
	}
	return func() { Put(m, key, old, had) }
}
