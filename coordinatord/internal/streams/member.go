package streams

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/coordinatord/internal/membership"
	"chancery.example/chancery.git/services/kafka/grouprecord"
)

// Member is a member of a streams group: one stream thread.
type Member struct {
	membership.Base
	TopologyEpoch int32
	// ProcessID is shared by the threads of one instance, which also share a state directory.
	ProcessID string
	Endpoint  *grouprecord.Endpoint
	// ClientTags are sorted by key.
	ClientTags []grouprecord.KeyValue
	// Assigned is what the member may run, PendingRevocation what it still runs and must revoke.
	Assigned, PendingRevocation Tasks
}

// Metadata implements membership.Member.
func (m *Member) Metadata() grouprecord.Value {
	return &grouprecord.StreamsMember{
		InstanceID: m.InstanceID, RackID: m.RackID, ClientID: m.ClientID, ClientHost: m.ClientHost, RebalanceTimeoutMs: m.RebalanceTimeoutMs,
		TopologyEpoch: m.TopologyEpoch, ProcessID: m.ProcessID, Endpoint: m.Endpoint, ClientTags: m.ClientTags,
	}
}

// Current implements membership.Member.
func (m *Member) Current() grouprecord.Value {
	// The records of streams groups number the states from 1. byRole(true) includes the epochs at which the active tasks were assigned.
	return &grouprecord.StreamsCurrent{
		Epoch: m.Epoch, PreviousEpoch: m.PreviousEpoch, State: int8(m.State) + 1,
		Assigned: m.Assigned.byRole(true), PendingRevocation: m.PendingRevocation.byRole(true),
	}
}

// Load implements membership.Member.
func (m *Member) Load(value grouprecord.Value) {
	switch v := value.(type) {
	case *grouprecord.StreamsMember:
		m.InstanceID = v.InstanceID
		m.RackID = v.RackID
		m.ClientID = v.ClientID
		m.ClientHost = v.ClientHost
		m.RebalanceTimeoutMs = v.RebalanceTimeoutMs
		m.TopologyEpoch = v.TopologyEpoch
		m.ProcessID = v.ProcessID
		m.Endpoint = v.Endpoint
		m.ClientTags = sortedByKey(v.ClientTags)
	case *grouprecord.StreamsCurrent:
		m.Epoch = v.Epoch
		m.PreviousEpoch = v.PreviousEpoch
		m.State = membership.MemberState(v.State - 1)
		m.Assigned = tasksOf(v.Assigned, v.Epoch)
		m.PendingRevocation = tasksOf(v.PendingRevocation, v.Epoch)
	default:
		m.Assigned = nil
		m.PendingRevocation = nil
	}
}

func sortedByKey(list []grouprecord.KeyValue) []grouprecord.KeyValue {
	return slices.SortedStableFunc(slices.Values(list), func(a, b grouprecord.KeyValue) int { return cmp.Compare(a.Key, b.Key) })
}

// Updated returns the member after a heartbeat; omitted fields keep their values.
func (m *Member) Updated(req *kmsg.StreamsGroupHeartbeatRequest, clientID, clientHost string) *Member {
	n := *m
	if req.MemberEpoch == membership.JoinEpoch { // A join has all fields, so it omits only what the member no longer has.
		n.RackID = nil
		n.Endpoint = nil
	}
	n.Update(req.InstanceID, req.RackID, req.RebalanceTimeoutMillis)
	n.ClientID = clientID
	n.ClientHost = clientHost
	if req.Topology != nil {
		n.TopologyEpoch = req.Topology.Epoch
	}
	if req.ProcessID != nil {
		n.ProcessID = *req.ProcessID
	}
	if e := req.UserEndpoint; e != nil {
		n.Endpoint = &grouprecord.Endpoint{Host: e.Host, Port: e.Port}
	}
	if req.ClientTags != nil {
		var tags []grouprecord.KeyValue
		for _, tag := range req.ClientTags {
			tags = append(tags, grouprecord.KeyValue{Key: tag.Key, Value: tag.Value})
		}
		n.ClientTags = sortedByKey(tags)
	}
	return &n
}

// SamePlacement reports whether two versions of a member look the same to an assignor.
func (m *Member) SamePlacement(o *Member) bool {
	return m.TopologyEpoch == o.TopologyEpoch && m.ProcessID == o.ProcessID && same(m.RackID, o.RackID) && slices.Equal(m.ClientTags, o.ClientTags)
}

// SameEndpoint reports whether two versions of a member serve queries at the same address.
func (m *Member) SameEndpoint(o *Member) bool { return same(m.Endpoint, o.Endpoint) }

func same[T comparable](a, b *T) bool { return a == b || a != nil && b != nil && *a == *b }

// Tag returns the value of a client tag.
func (m *Member) Tag(key string) (string, bool) {
	i, ok := slices.BinarySearchFunc(m.ClientTags, key, func(tag grouprecord.KeyValue, key string) int { return cmp.Compare(tag.Key, key) })
	if !ok {
		return "", false
	}
	return m.ClientTags[i].Value, true
}

// Suspended returns a static member after it has left temporarily. Its successor may commit from epoch 0 on.
func (m *Member) Suspended() *Member {
	n := *m
	n.Epoch = membership.StaticLeaveEpoch
	n.PendingRevocation = nil
	n.Assigned = tasksOf(m.Assigned.byRole(false), 0)
	return &n
}

// Running returns the tasks that the member may still run. One that is being demoted is listed in both its roles.
func (m *Member) Running() kmsg.StreamsAssignment {
	inRole := func(role Role) kmsg.StreamsAssignment {
		tasks := Tasks{}
		for _, held := range []Tasks{m.Assigned, m.PendingRevocation} {
			for task, grant := range held {
				if grant.Role == role {
					tasks[task] = grant
				}
			}
		}
		return tasks.Lists()
	}
	return kmsg.StreamsAssignment{
		ActiveTasks: inRole(Active).ActiveTasks, StandbyTasks: inRole(Standby).StandbyTasks, WarmupTasks: inRole(Warmup).WarmupTasks,
	}
}
