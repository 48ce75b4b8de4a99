package group

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"chancery.example/chancery.git/coordinatord/internal/membership"
	"chancery.example/chancery.git/coordinatord/internal/streams"
	"chancery.example/chancery.git/services/kafka/errcode"
)

type streamsRequest = kmsg.StreamsGroupHeartbeatRequest

// thread is a member of streams group g as its client sees it. The first character of its id names its process.
type thread struct {
	w        *world
	id       string
	instance *string
	epoch    int32
	tasks    streams.Reported
	last     *StreamsHeartbeatReply
}

func (w *world) thread(id string) *thread {
	return &thread{w: w, id: id, tasks: streams.Reported{{}, {}, {}}}
}

// streamsWorld has the topics of the threads' topology: two tasks that read t and u, and a changelog.
func streamsWorld(t *testing.T) *world {
	w := newWorld(t)
	w.topics(map[string]int{"t": 2, "u": 1, "log": 2})
	return w
}

func (c *thread) command(edit func(*streamsRequest)) *StreamsHeartbeat {
	req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	req.Version = 1
	req.Group = "g"
	req.MemberID = c.id
	req.MemberEpoch = c.epoch
	req.InstanceID = c.instance
	req.ActiveTasks = c.tasks[0]
	req.StandbyTasks = c.tasks[1]
	req.WarmupTasks = c.tasks[2]
	if c.last != nil {
		req.EndpointInformationEpoch = c.last.Response.EndpointInformationEpoch
	}
	if c.epoch == 0 {
		req.RebalanceTimeoutMillis = 20000
		req.ProcessID = new(c.id[:1])
		req.UserEndpoint = &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: c.id[:1], Port: 80}
		req.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{Epoch: 1, Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{
			SubtopologyID: "0", SourceTopics: []string{"t", "u"}, StateChangelogTopics: []kmsg.TopicInfo{{Topic: "log"}},
		}}}
	}
	if edit != nil {
		edit(req)
	}
	return &StreamsHeartbeat{Request: req}
}

// try sends a heartbeat and follows the response at once.
func (c *thread) try(edit func(*streamsRequest)) errcode.Code {
	r := reply[Reply](c.w, c.w.Do(c.command(edit)))
	if code := refusal(r); code != errcode.None {
		return code
	}
	c.last = r.(*StreamsHeartbeatReply)
	resp := c.last.Response
	c.epoch = resp.MemberEpoch
	if resp.ActiveTasks != nil {
		c.tasks = streams.Reported{resp.ActiveTasks, resp.StandbyTasks, resp.WarmupTasks}
	}
	return errcode.None
}

func (c *thread) partitions(role streams.Role) []int32 {
	if len(c.tasks[role]) == 0 {
		return nil
	}
	return c.tasks[role][0].Partitions
}

// beat sends a heartbeat and checks "epoch [active] [standby]", followed by "!code" for each status.
func (c *thread) beat(want string, edit ...func(*streamsRequest)) *thread {
	c.w.T.Helper()
	c.w.code("heartbeat of "+c.id, int16(c.try(append(edit, nil)[0])), errcode.None)
	got := fmt.Sprint(c.epoch, c.partitions(streams.Active), c.partitions(streams.Standby))
	for _, s := range c.last.Response.Status {
		got += fmt.Sprint(" !", s.StatusCode)
	}
	c.w.equal("member "+c.id, got, want)
	return c
}

func leaving(req *streamsRequest) { req.MemberEpoch = membership.LeaveEpoch }

func (w *world) describeStreams() kmsg.StreamsGroupDescribeResponseGroup {
	return reply[[]kmsg.StreamsGroupDescribeResponseGroup](w, w.Do(&DescribeStreamsGroups{IDs: []string{"g"}, TopologyDescription: true}))[0]
}

func TestStreamsGroupWaitsForItsTopics(t *testing.T) {
	w := newWorld(t)
	a := w.thread("a1").beat("2 [] [] !1")
	w.topics(map[string]int{"t": 2, "u": 1})
	missing := a.beat("3 [] [] !3").last.MissingTopics[0]
	w.equal("topic to create", []any{missing.Topic, missing.NumPartitions, missing.ReplicationFactor}, "[log 2 -1]")
	w.equal("state", w.describeStreams().State, "NotReady")
	w.topics(map[string]int{"log": 2})
	a.beat("4 [0 1] []")
	w.reload()
	w.equal("state after loading", w.describeStreams().State, "Stable")
	a.beat("4 [0 1] []")
	w.topics(map[string]int{"t": 3})
	a.beat("4 [] [] !2").beat("5 [] [] !2")
}

func TestStreamsTasksMoveThroughStandbys(t *testing.T) {
	w := streamsWorld(t)
	w.settings.StandbyReplicas = 1
	a := w.thread("a1").beat("2 [0 1] []")
	b := w.thread("b1").beat("3 [] [0]")
	a.beat("2 [0] [1]")
	b.beat("3 [] [0]")
	w.equal("state", w.describeStreams().State, "Reconciling")
	a.beat("3 [0] [1]")
	b.beat("3 [1] [0]")
	w.After(30 * time.Second)
	b.beat("3 [1] [0]")
	w.After(15 * time.Second)
	b.beat("4 [0 1] []")
}

func TestStreamsRevocationTimesOut(t *testing.T) {
	w := streamsWorld(t)
	a := w.thread("a1").beat("2 [0 1] []")
	b := w.thread("b1").beat("3 [] []")
	a.beat("2 [0] []")
	w.After(20 * time.Second)
	w.code("slow member", int16(a.try(nil)), errcode.UnknownMemberId)
	b.beat("4 [0 1] []")
}

func TestStreamsAssignmentDelays(t *testing.T) {
	w := streamsWorld(t)
	w.settings.InitialRebalanceDelay = 3 * time.Second
	w.assignmentInterval = time.Second
	a := w.thread("a1").beat("1 [] [] !5")
	b := w.thread("b1").beat("1 [] [] !5")
	w.After(3 * time.Second)
	w.equal("assignment epoch", w.describeStreams().AssignmentEpoch, "3")
	b.try(leaving)
	a.beat("3 [0] [] !5")
	w.After(time.Second)
	a.beat("4 [0 1] []")
}

func TestStreamsConfigsBumpTheEpoch(t *testing.T) {
	w := streamsWorld(t)
	a := w.thread("a1").beat("2 [0 1] []")
	w.settings.StandbyReplicas = 1
	a.beat("3 [0 1] []")
	w.settings.RackAwareTags = []string{"zone"}
	a.beat("4 [0 1] [] !6").beat("4 [0 1] []", func(r *streamsRequest) { r.Version = 0 })
	a.beat("5 [0 1] []", func(r *streamsRequest) { r.ClientTags = []kmsg.StreamsGroupHeartbeatRequestClientTag{{Key: "zone"}} })
}

func TestStreamsTopologyIsFixed(t *testing.T) {
	w := streamsWorld(t)
	a := w.thread("a1").beat("2 [0 1] []")
	b := w.thread("b1")
	w.refuses("newer epoch", b.command(func(r *streamsRequest) { r.Topology.Epoch = 2 }), errcode.InvalidRequest)
	w.refuses("other topology", b.command(func(r *streamsRequest) { r.Topology.Subtopologies = nil }), errcode.StreamsInvalidTopologyEpoch)
	w.refuses("unknown task", a.command(func(r *streamsRequest) {
		r.StandbyTasks = []kmsg.TaskIDs{{SubtopologyID: "0", Partitions: []int32{2}}}
	}), errcode.InvalidRequest)
	b.beat("3 [] [] !0", func(r *streamsRequest) { r.Topology.Epoch = 0 })
}

func TestStaticStreamsMember(t *testing.T) {
	w := streamsWorld(t)
	a := w.thread("a1")
	successor := w.thread("a2")
	a.instance = new("i")
	successor.instance = new("i")
	a.beat("2 [0 1] []")
	stale := a.command(nil)
	w.refuses("instance in use", successor.command(nil), errcode.UnreleasedInstanceId)
	a.try(func(r *streamsRequest) { r.MemberEpoch = membership.StaticLeaveEpoch })
	w.refuses("successor with another topology", successor.command(func(r *streamsRequest) { r.Topology.Epoch = 2 }), errcode.InvalidRequest)
	w.equal("member after the refusal", w.describeStreams().Members[0].MemberID, "a1")
	successor.beat("2 [0 1] []", func(r *streamsRequest) { r.UserEndpoint.Port = 81 })
	w.refuses("predecessor", stale, errcode.FencedInstanceId)
}

func TestStreamsShutdownLastsUntilTheGroupIsEmpty(t *testing.T) {
	w := streamsWorld(t)
	a := w.thread("a1").beat("2 [0 1] []")
	w.thread("b1").beat("3 [] []").try(func(r *streamsRequest) {
		r.MemberEpoch = -1
		r.ShutdownApplication = true
	})
	a.beat("4 [0 1] [] !4").try(leaving)
	w.thread("c1").beat("6 [0 1] []")
}

func TestStreamsEndpoints(t *testing.T) {
	w := streamsWorld(t)
	endpoints := func(c *thread) (text string) {
		for _, e := range c.last.Response.PartitionsByUserEndpoint {
			text += e.UserEndpoint.Host + ":"
			for _, p := range e.ActivePartitions {
				text += fmt.Sprint(p.Topic, p.Partitions)
			}
		}
		return text
	}
	a := w.thread("a1").beat("2 [0 1] []")
	w.equal("at joining", endpoints(a), "a:t[0 1]u[0]")
	w.equal("unchanged", endpoints(a.beat("2 [0 1] []")), "")
	w.assignmentInterval = time.Minute
	b := w.thread("b1").beat("2 [] [] !5")
	w.equal("after a join", endpoints(a.beat("2 [0 1] [] !5")), "a:t[0 1]u[0]b:")
	b.try(leaving)
	w.equal("after a leave", endpoints(a.beat("2 [0 1] [] !5")), "a:t[0 1]u[0]")
}

func TestStreamsCommitsByAssignmentEpoch(t *testing.T) {
	w := streamsWorld(t)
	a := w.thread("a1").beat("2 [0 1] []")
	w.topics(map[string]int{"t": 3, "log": 3})
	a.beat("3 [0 1 2] []")
	w.reload()
	for _, tt := range []struct {
		epoch, partition int32
		want             errcode.Code
	}{{3, 2, errcode.None}, {2, 1, errcode.None}, {2, 2, errcode.StaleMemberEpoch}, {1, 1, errcode.StaleMemberEpoch}, {4, 1, errcode.StaleMemberEpoch}} {
		c := &client{w: w, group: "g", id: "a1", generation: tt.epoch}
		w.code(fmt.Sprintf("partition %d at epoch %d", tt.partition, tt.epoch), int16(c.commit("t", tt.partition, 1)), tt.want)
	}
}

func TestEmptyGroupsConvertToAndFromStreams(t *testing.T) {
	w := streamsWorld(t)
	old := w.client("g").alone("x")
	a := w.thread("a1")
	old.commit("t", 0, 7)
	w.refuses("classic group with members", a.command(nil), errcode.GroupIdNotFound)
	old.leave()
	a.beat("2 [0 1] []")
	w.code("streams group with members", reply[*kmsg.JoinGroupResponse](w, w.client("g").sendJoin()).ErrorCode, errcode.InconsistentGroupProtocol)
	a.try(leaving)
	w.client("g").alone("x")
	w.reload()
	w.state("g", "Stable")
	w.equal("offset", w.fetch("g", "t", 0, false).Offset, "7")
}

func TestTopologyDescription(t *testing.T) {
	w := streamsWorld(t)
	a := w.thread("a1")
	asked := func() bool { return a.beat("2 [0 1] []").last.Response.TopologyDescriptionRequired }
	update := func(epoch int32, name string) Command {
		return &UpdateTopologyDescription{Request: &kmsg.StreamsGroupTopologyDescriptionUpdateRequest{
			Group: "g", MemberID: "a1", TopologyEpoch: epoch, TopologyDescription: kmsg.TopologyDescription{
				Subtopologies: []kmsg.TopologyDescriptionSubtopology{{Nodes: []kmsg.TopologyDescriptionNode{{Name: name, NodeType: 1}}}},
			},
		}}
	}
	w.equal("asked at joining and right after", []bool{asked(), asked()}, "[true false]")
	w.refuses("other epoch", update(2, "source"), errcode.StreamsInvalidTopologyEpoch)
	w.refuses("too large", update(1, strings.Repeat("x", 1<<20)), errcode.StreamsTopologyDescriptionUpdateFailed)
	w.After(30 * time.Second)
	w.equal("asked after the backoff", asked(), "true")
	w.Do(update(1, "source"))
	w.reload()
	w.equal("asked once it is stored", asked(), "false")
	w.equal("stored node", w.describeStreams().TopologyDescription.Subtopologies[0].Nodes[0].Name, "source")
	w.thread("b1").beat("3 [] []")
	w.After(2 * time.Hour) // the members time out and the group expires
	w.thread("a1").beat("2 [0 1] []")
	w.equal("status in a new group", w.describeStreams().TopologyDescriptionStatus, "1")
}

// compact keeps only the last record of each key among the first n records of the log, and drops their tombstones.
func (w *world) compact(n int) {
	seen := map[string]bool{}
	for i := n - 1; i >= 0; i-- {
		b, valueAt, hasValue := Codec{}.Encode(nil, w.Log[i])
		if seen[string(b[:valueAt])] || !hasValue {
			w.Log = slices.Delete(w.Log, i, i+1)
		}
		seen[string(b[:valueAt])] = true
	}
}

// TestStreamsModel checks, with lost responses, failed appends, compaction and reloads, that no task is active twice, that no
// process holds a task twice, and that the group converges.
func TestStreamsModel(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		w := streamsWorld(t)
		w.commitOutside("g", "t", 0, 1) // compaction leaves this offset before the group's own records
		w.topics(map[string]int{"t": 5, "log": 5})
		threads := []*thread{w.thread("a1"), w.thread("a2"), w.thread("b1"), w.thread("c1")}
		pick := func() *thread { return threads[rapid.IntRange(0, len(threads)-1).Draw(rt, "thread")] }
		beat := func(c *thread) {
			if c.try(nil) != errcode.None {
				*c = *w.thread(c.id)
			}
		}
		check := func(*rapid.T) {
			held := map[string]string{}
			hold := func(what string, p int32, id string) {
				if other, ok := held[fmt.Sprint(what, p)]; ok {
					rt.Fatalf("task %d (%s) is on %s and %s, want one of them", p, what, other, id)
				}
				held[fmt.Sprint(what, p)] = id
			}
			for _, c := range threads {
				for _, p := range c.partitions(streams.Active) {
					hold("active", p, c.id)
				}
				for _, p := range slices.Concat(c.partitions(streams.Active), c.partitions(streams.Standby)) {
					hold("process "+c.id[:1], p, c.id)
				}
			}
		}
		rt.Repeat(map[string]func(*rapid.T){
			"":              check,
			"heartbeats":    func(*rapid.T) { beat(pick()); check(rt); beat(pick()) },
			"lost response": func(*rapid.T) { w.Do(pick().command(nil)) },
			"standbys":      func(*rapid.T) { w.settings.StandbyReplicas = rapid.IntRange(0, 2).Draw(rt, "replicas") },
			"leave": func(*rapid.T) {
				c := pick()
				c.try(leaving)
				*c = *w.thread(c.id)
			},
			"failed append": func(*rapid.T) {
				w.Manual = true
				w.Do(pick().command(nil))
				w.Do(pick().command(leaving))
				w.Fail(errcode.CoordinatorNotAvailable)
				w.Manual = false
			},
			"reload": func(*rapid.T) {
				want := w.describeStreams()
				w.compact(rapid.IntRange(0, len(w.Log)).Draw(rt, "compacted"))
				w.reload()
				if !reflect.DeepEqual(w.describeStreams(), want) {
					rt.Fatalf("group after loading = %+v, want %+v", w.describeStreams(), want)
				}
			},
		})
		for _, c := range slices.Repeat(threads, 8) {
			beat(c)
			check(rt)
		}
		var active, standby int
		for _, c := range threads {
			active += len(c.partitions(streams.Active))
			standby += len(c.partitions(streams.Standby))
		}
		if state := w.describeStreams().State; state != "Stable" || active != 5 || standby != 5*w.settings.StandbyReplicas {
			rt.Fatalf("group is %s with %d active and %d standby tasks, want Stable with 5 and %d", state, active, standby, 5*w.settings.StandbyReplicas)
		}
	})
}

func TestAStaticThreadReturnsWithoutItsRack(t *testing.T) {
	w := streamsWorld(t)
	a := w.thread("a1")
	a.instance = new("i")
	a.beat("2 [0 1] []", func(req *streamsRequest) { req.RackID = new("east") }).beat("2 [0 1] []")
	w.equal("after a heartbeat", *w.describeStreams().Members[0].RackID, "east")
	a.try(func(req *streamsRequest) { req.MemberEpoch = membership.StaticLeaveEpoch })
	b := w.thread("a2")
	b.instance = a.instance
	b.beat("3 [0 1] []")
	w.equal("after the return", w.describeStreams().Members[0].RackID, "<nil>")
}

func TestTopologiesAreComparedByMeaning(t *testing.T) {
	type group = kmsg.StreamsGroupHeartbeatRequestTopologySubtopologyCopartitionGroup
	joins := func(epoch int32, groups ...group) func(*streamsRequest) {
		return func(req *streamsRequest) {
			req.Topology.Epoch = epoch
			req.Topology.Subtopologies[0].CopartitionGroups = groups
		}
	}
	both := group{SourceTopics: []int16{0, 1}}
	reversed := group{SourceTopics: []int16{1, 0}}
	one := group{SourceTopics: []int16{1}}
	w := streamsWorld(t)
	w.code("the first", int16(w.thread("a1").try(joins(1, both, one))), errcode.None)
	w.code("in another order", int16(w.thread("b1").try(joins(1, one, reversed))), errcode.None)
	w.code("another at the same epoch", int16(w.thread("c1").try(joins(1, one))), errcode.StreamsInvalidTopologyEpoch)
	w.code("another at a later epoch", int16(w.thread("c1").try(joins(2, one))), errcode.InvalidRequest)
}

func TestDescribedTasksIncludeThoseBeingRevoked(t *testing.T) {
	w := streamsWorld(t)
	a := w.thread("a1").beat("2 [0 1] []")
	w.thread("b1").beat("3 [] []")
	a.beat("2 [0] []")
	w.equal("before the revocation", w.describeStreams().Members[0].Assignment.ActiveTasks[0].Partitions, "[0 1]")
	a.beat("3 [0] []")
	w.equal("after it", w.describeStreams().Members[0].Assignment.ActiveTasks[0].Partitions, "[0]")
}

func TestEndpointsAreSentAgainWhenAMissingTopicIsBack(t *testing.T) {
	w := streamsWorld(t)
	w.thread("a1").beat("2 [0 1] []")
	w.assignmentInterval = time.Minute
	w.dropTopic("t")
	b := w.thread("b1").beat("2 [] [] !5 !1")
	w.topics(map[string]int{"t": 2})
	if got := b.beat("2 [] [] !5").last.Response.PartitionsByUserEndpoint; len(got) == 0 || len(got[0].ActivePartitions) != 2 {
		t.Errorf("got the endpoints %+v, want the first one with both topics", got)
	}
}
