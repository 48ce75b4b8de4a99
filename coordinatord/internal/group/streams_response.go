package group

import (
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/coordinatord/internal/membership"
	"chancery.example/chancery.git/coordinatord/internal/streams"
	"chancery.example/chancery.git/services/cluster/metadata"
)

// streamsHeartbeatV1 adds topology descriptions and the status for missing client tags.
const streamsHeartbeatV1 = 1

// respond builds the response to the heartbeat that turned before into mem.
func (g *streamsGroup) respond(c *change, req *kmsg.StreamsGroupHeartbeatRequest, before, mem *streams.Member) *kmsg.StreamsGroupHeartbeatResponse {
	resp := kmsg.NewPtrStreamsGroupHeartbeatResponse()
	resp.MemberID = mem.ID
	resp.MemberEpoch = mem.Epoch
	resp.Status = g.statuses(c, mem, req.Version)
	resp.HeartbeatIntervalMillis = int32(c.settings.HeartbeatInterval.Milliseconds())
	resp.TaskOffsetIntervalMillis = int32(c.settings.TaskOffsetInterval.Milliseconds())
	resp.AcceptableRecoveryLag = c.settings.AcceptableRecoveryLag
	resp.TopologyDescriptionRequired = req.Version >= streamsHeartbeatV1 && mem.TopologyEpoch == g.Topology.Epoch && g.askForDescription(c.now)

	// A member that sends its previous epoch, or reports other tasks, may have missed the response that carried them.
	reassigned := !before.Assigned.Equal(mem.Assigned)
	if reassigned || req.MemberEpoch == membership.JoinEpoch || req.MemberEpoch != before.Epoch || reportedTasks(req).Differs(mem.Assigned) {
		tasks := mem.Assigned.Lists()
		resp.ActiveTasks = tasks.ActiveTasks
		resp.StandbyTasks = tasks.StandbyTasks
		resp.WarmupTasks = tasks.WarmupTasks
	}
	// A member's endpoint is where it answers interactive queries. Every member needs to know which endpoint has which partitions, and
	// gets that list again whenever its endpoint epoch is not the group's.
	if !before.SameEndpoint(mem) || reassigned && mem.Endpoint != nil {
		g.endpointEpoch++
	}
	if req.EndpointInformationEpoch != g.endpointEpoch {
		resp.PartitionsByUserEndpoint = g.endpoints(c.m.image)
	}
	if c.m.find(g.ID) != g {
		g.endpointEpoch = 0 // as in Kafka, the heartbeat that creates the group does not count
	}
	resp.EndpointInformationEpoch = g.endpointEpoch
	return resp
}

// statuses is never nil, which clients would read as "unchanged".
func (g *streamsGroup) statuses(c *change, mem *streams.Member, version int16) []streams.Status {
	list := []streams.Status{}
	add := func(code int8, format string, args ...any) {
		list = append(list, streams.NewStatus(code, format, args...))
	}
	if mem.TopologyEpoch < g.Topology.Epoch {
		add(streams.StaleTopology, "The member's topology epoch %d is behind the group's topology epoch %d.", mem.TopologyEpoch, g.Topology.Epoch)
	}
	if g.delayed() {
		add(streams.AssignmentDelayed, "Assignment delayed due to the configured initial rebalance delay.")
	} else if g.TargetEpoch < g.Epoch {
		add(streams.AssignmentDelayed, "Assignment delayed due to the configured assignment interval.")
	}
	if g.configured.Problem != nil {
		list = append(list, *g.configured.Problem)
	}
	if g.shutdownBy != "" {
		add(streams.ShutdownApplication, "Streams group member %s encountered a fatal error and requested a shutdown for the entire application.", g.shutdownBy)
	}
	missing := slices.DeleteFunc(slices.Clone(c.settings.RackAwareTags), func(key string) bool {
		_, ok := mem.Tag(key)
		return ok
	})
	if len(missing) > 0 && version >= streamsHeartbeatV1 {
		add(streams.MissingClientTags, "Missing required client tags for rack-aware standby assignment: [%s]. "+
			"Configure them via 'client.tag.<tagKey>' in your Streams config.", strings.Join(missing, ", "))
	}
	return list
}

// endpoints lists which member answers interactive queries for which partitions.
func (g *streamsGroup) endpoints(image metadata.Reader) []kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint {
	list := []kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint{}
	for _, mem := range g.SortedMembers() {
		if mem.Endpoint == nil {
			continue
		}
		e := kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint{UserEndpoint: kmsg.Endpoint{Host: mem.Endpoint.Host, Port: mem.Endpoint.Port}}
		active := g.Topology.InputPartitions(image, mem.Assigned, true)
		standby := g.Topology.InputPartitions(image, mem.Assigned, false)
		for _, topic := range slices.Sorted(maps.Keys(active)) {
			e.ActivePartitions = append(e.ActivePartitions,
				kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointActivePartition{Topic: topic, Partitions: active[topic]})
		}
		for _, topic := range slices.Sorted(maps.Keys(standby)) {
			e.StandbyPartitions = append(e.StandbyPartitions,
				kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointStandbyPartition{Topic: topic, Partitions: standby[topic]})
		}
		list = append(list, e)
	}
	return list
}
