package group

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/coordinatord/internal/membership"
	"chancery.example/chancery.git/coordinatord/internal/streams"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/grouprecord"
)

// streamsGroup is a streams group (KIP-1071). Its own fields are soft state.
type streamsGroup struct {
	*streams.Group
	softState
	// configured caches the topology as configured for the topics with configuredHash.
	configured     *streams.Configured
	configuredHash int64
	// initialDelay is set while the first assignment waits for more members.
	initialDelay alarm
	// taskOffsets and taskEndOffsets are what each member reported last.
	taskOffsets, taskEndOffsets map[string][]kmsg.TaskOffset
	// endpointEpoch changes with the partitions that members serve interactive queries for.
	endpointEpoch int32
	// shutdownBy is the member that asked the application to shut down. The request lasts until the group is empty.
	shutdownBy string
	// A member is asked for the topology description again at nextDescription, descriptionBackoff after the last one.
	nextDescription    time.Time
	descriptionBackoff time.Duration
}

func newStreamsGroup(id string) *streamsGroup {
	g := streams.New(id)
	return &streamsGroup{
		Group: g, softState: newSoftState(g), taskOffsets: map[string][]kmsg.TaskOffset{}, taskEndOffsets: map[string][]kmsg.TaskOffset{},
	}
}

// forget drops the soft state of a member that has been removed.
func (g *streamsGroup) forget(id string) {
	delete(g.taskOffsets, id)
	delete(g.taskEndOffsets, id)
	g.weights.set(weightKey{taskOffsetsType, id}, 0)
	g.weights.set(weightKey{taskEndOffsetsType, id}, 0)
	if g.endpointEpoch > 0 {
		g.endpointEpoch++ // the others must stop sending it queries
	}
	if g.isEmpty() {
		g.shutdownBy = ""
	}
}

// StreamsHeartbeat is a StreamsGroupHeartbeat request, answered with *StreamsHeartbeatReply.
type StreamsHeartbeat struct {
	Request              *kmsg.StreamsGroupHeartbeatRequest
	ClientID, ClientHost string
	Image                metadata.Reader
}

// StreamsHeartbeatReply is the response, and the internal topics to create on the member's behalf.
type StreamsHeartbeatReply struct {
	Response      *kmsg.StreamsGroupHeartbeatResponse
	MissingTopics []kmsg.CreateTopicsRequestTopic
}

func (*StreamsHeartbeat) command() {}

// streamsHeartbeat answers a StreamsGroupHeartbeat. It works like consumerHeartbeat, but assigns tasks instead of partitions. The tasks
// follow from the application's topology, which the first member sends, and from the partitions of its topics.
func (m *Machine) streamsHeartbeat(now time.Time, hb *StreamsHeartbeat, out *Effects) (*StreamsHeartbeatReply, error) {
	if err := m.checkCutover(hb.Request.Group, hb.Request.MemberEpoch, streamsInterest(hb.Request)); err != nil {
		return nil, err
	}
	req := hb.Request
	if req.MemberEpoch < membership.JoinEpoch {
		return m.streamsLeave(now, req, out)
	}
	claim := membership.Claim{ID: req.MemberID, InstanceID: req.InstanceID, Joining: req.MemberEpoch == membership.JoinEpoch}

	// 1. Find or create the group, or convert an empty classic one.
	c, g, err := open[*streamsGroup](m, now, grouprecord.StreamsGroup, req.Group, claim.Joining, out)
	if err != nil {
		return nil, err
	}
	defer c.discard()
	wasEmpty := g.isEmpty()

	// 2. Admit the member and check its epoch.
	before, replacement, err := g.Admit(claim, m.config.StreamsMaxSize)
	if err != nil {
		return nil, err
	}
	c.write(replacement...)
	reported := reportedTasks(req)
	if err := g.CheckEpoch(&before.Base, req.MemberEpoch, reported.Within(before.Assigned)); err != nil {
		return nil, err
	}

	// 3. Store the first member's topology, and match it against the topics.
	if err := g.configure(c, req.Topology); err != nil {
		return nil, err
	}
	if err := g.configured.CheckTasks(before, reported); err != nil {
		return nil, err
	}
	if err := g.configured.CheckMembers(len(g.Members) + 1); err != nil && g.Members[before.ID] == nil {
		return nil, err
	}

	// 4. Store the member's metadata, and bump the group epoch if an input of the assignor changed. A static member may
	// return with another host or client id without causing a rebalance.
	mem := before.Updated(req, hb.ClientID, hb.ClientHost)
	rebalance := false
	if g.MetadataChanged(mem) {
		rebalance = mem.InstanceID == nil || g.Members[mem.ID] == nil || !before.SamePlacement(mem)
		c.write(g.MetadataRecord(mem))
	}
	if err := c.checkMember(mem.ID); err != nil {
		return nil, err
	}
	g.noteReports(m, req) // Nothing is refused from here on.
	g.bumpEpoch(c, rebalance)

	// 5. Compute a new target assignment if one is due.
	if wasEmpty {
		g.delayAssignment(c)
	}
	g.assign(c)

	// 6. Move the member one step towards its target.
	if next := g.Reconcile(mem, reported); next != mem {
		mem = next
		c.writeCurrent(g.CurrentRecord(mem))
	}

	// 7. Respond with statuses, and with the tasks and endpoints that the member does not know yet.
	reply := &StreamsHeartbeatReply{Response: g.respond(c, req, before, mem), MissingTopics: g.configured.Missing}
	c.finishHeartbeat(&mem.Base, claim.Joining, out)
	return reply, nil
}

func reportedTasks(req *kmsg.StreamsGroupHeartbeatRequest) streams.Reported {
	return streams.Reported{req.ActiveTasks, req.StandbyTasks, req.WarmupTasks}
}

// configure checks or stores a joining member's topology, and brings g.configured up to date.
func (g *streamsGroup) configure(c *change, sent *kmsg.StreamsGroupHeartbeatRequestTopology) error {
	if sent != nil {
		switch t := streams.StoredTopology(sent); {
		case g.Topology.Epoch == grouprecord.NoEpoch:
			c.write(g.TopologyRecord(t))
		case t.Epoch == g.Topology.Epoch && !g.Topology.Matches(t):
			return errcode.StreamsInvalidTopologyEpoch.Errorf("The member's topology differs from the group's, which also has epoch %d. "+
				"All members must run the same topology.", t.Epoch)
		case t.Epoch > g.Topology.Epoch:
			return errcode.InvalidRequest.Errorf("Topology updates are not supported yet.")
		}
	}
	stale := g.configured == nil || g.configured.Topology != g.Topology
	if hash := c.metadataHash(stale); stale || hash != g.configuredHash {
		configured, err := g.Topology.Configure(c.m.image)
		if err != nil {
			return err
		}
		if g.configured != nil && (g.configured.Problem == nil) != (configured.Problem == nil) {
			g.endpointEpoch++ // An endpoint serves nothing of a missing topic, even if no task moves.
		}
		g.configured = configured
		g.configuredHash = hash
	}
	return nil
}

// noteReports keeps what a heartbeat tells that is not written to the log: how far the member's tasks are restored, and a request to shut
// down.
func (g *streamsGroup) noteReports(m *Machine, req *kmsg.StreamsGroupHeartbeatRequest) {
	if req.TaskOffsets != nil && m.mayKeepTaskOffsets(g, weightKey{taskOffsetsType, req.MemberID}, req.TaskOffsets) {
		g.taskOffsets[req.MemberID] = req.TaskOffsets
	}
	if req.TaskEndOffsets != nil && m.mayKeepTaskOffsets(g, weightKey{taskEndOffsetsType, req.MemberID}, req.TaskEndOffsets) {
		g.taskEndOffsets[req.MemberID] = req.TaskEndOffsets
	}
	if req.ShutdownApplication && g.shutdownBy == "" {
		g.shutdownBy = req.MemberID
	}
}

// bumpEpoch bumps the group epoch if forced, or if the topics, their validity or the assignor's configs have changed.
func (g *streamsGroup) bumpEpoch(c *change, force bool) {
	v := &grouprecord.StreamsEpoch{
		Epoch: g.Epoch, MetadataHash: g.configuredHash, ValidatedTopologyEpoch: grouprecord.NoEpoch,
		AssignmentConfigs: []grouprecord.KeyValue{{Key: "num.standby.replicas", Value: strconv.Itoa(c.settings.StandbyReplicas)}},
	}
	if tags := c.settings.RackAwareTags; len(tags) > 0 {
		v.AssignmentConfigs = append(v.AssignmentConfigs, grouprecord.KeyValue{Key: "rack.aware.assignment.tags", Value: strings.Join(tags, ",")})
	}
	if g.configured.Problem == nil {
		v.ValidatedTopologyEpoch = g.Topology.Epoch
	}
	if !force && grouprecord.Equal(v, &g.Metadata) {
		return
	}
	v.Epoch++
	c.write(g.Record(g.Layout.Group, "", v))
	if problem := g.configured.Problem; problem != nil {
		c.log("topology is not ready", "reason", problem.StatusDetail)
	}
}

func (g *streamsGroup) delayed() bool { return !g.initialDelay.due.IsZero() }

// delayAssignment lets an application's other instances join before the first tasks, and their state, are placed.
func (g *streamsGroup) delayAssignment(c *change) {
	if c.settings.InitialRebalanceDelay <= 0 || g.delayed() {
		return
	}
	m := c.m
	g.initialDelay.fire = func(now time.Time, out *Effects) {
		// If the topics have changed, the next heartbeat bumps the epoch and assigns without waiting for the assignment interval.
		if m.find(g.ID) == g && !g.isEmpty() && m.hashes.Of(m.image, g.Topics()) == g.configuredHash {
			later := m.begin(now, g)
			g.assign(later)
			later.finish(out)
		}
	}
	m.alarms.set(&g.initialDelay, c.now.Add(c.settings.InitialRebalanceDelay))
}

func (g *streamsGroup) assign(c *change) {
	if g.delayed() || !c.assignmentDue() {
		return
	}
	target := g.Assign(g.configured, streams.AssignOptions{
		StandbyReplicas: c.settings.StandbyReplicas, RackAwareTags: c.settings.RackAwareTags, TaskOffsets: g.taskOffsets,
	})
	c.writeTarget(streams.Sticky, g.TargetRecords(target, c.now.UnixMilli()))
}

// streamsLeave removes a member, or suspends a static member that will return.
func (m *Machine) streamsLeave(now time.Time, req *kmsg.StreamsGroupHeartbeatRequest, out *Effects) (*StreamsHeartbeatReply, error) {
	g, err := lookup[*streamsGroup](m, grouprecord.StreamsGroup, req.Group)
	if err != nil {
		return nil, err
	}
	// A member that failed may have been fenced already; its request still counts.
	if req.ShutdownApplication && !g.isEmpty() {
		g.shutdownBy = cmp.Or(g.shutdownBy, fmt.Sprintf("%.256s", req.MemberID)) // No limit counts the id of one who is no member.
	}
	mem, err := g.Find(req.MemberID, req.InstanceID)
	if err != nil {
		return nil, err
	}
	if req.MemberEpoch == membership.StaticLeaveEpoch {
		m.suspendMember(now, g, g.CurrentRecord(mem.Suspended()), out)
	} else {
		m.removeMembers(now, g, []string{mem.ID}, "left the group", out)
	}
	resp := kmsg.NewPtrStreamsGroupHeartbeatResponse()
	resp.MemberID = mem.ID
	resp.MemberEpoch = req.MemberEpoch
	resp.Status = []streams.Status{}
	return &StreamsHeartbeatReply{Response: resp}, nil
}
