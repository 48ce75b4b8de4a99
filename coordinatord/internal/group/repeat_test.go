package group

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"chancery.example/chancery.git/coordinatord/internal/membership"
	"chancery.example/chancery.git/coordinatord/internal/streams"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// TestRepeatedRequests plays the applications of a full group, which are redeployed with other topics. Any response may be lost, and
// the coordinator may restart before any request. No application gets a fatal error, the group settles with each subscribed
// partition owned, and the rival of a static member is refused.
func TestRepeatedRequests(t *testing.T) {
	for kind, start := range map[string]func(deployment) application{
		"classic": startClassic, "cooperative": startCooperative, "consumer": startConsumer, "share": startShare, "streams": startStreams,
	} {
		t.Run(kind, func(t *testing.T) {
			rapid.Check(t, func(rt *rapid.T) {
				p := &repeatPlay{rt: rt, w: streamsWorld(t), start: start, faulty: true}
				size := rapid.IntRange(1, 3).Draw(rt, "members")
				c := &p.w.config
				c.MaxSize = size
				c.Consumer.MaxSize = size
				c.ShareMaxSize = size
				c.StreamsMaxSize = size
				c.InitialRebalanceDelay = 0
				p.w.reload()
				p.run(size, kind == "share")
			})
		})
	}
}

// application is a member's process.
type application interface {
	// step sends the request that is due.
	step()
	stop()
	// partitions returns those that it subscribes to, and those that it owns.
	partitions() (subscribed, owned []string)
	// checkRival checks that only one of two processes with its instance id can go on.
	checkRival()
}

// deployment is what an application starts with.
type deployment struct {
	p        *repeatPlay
	id       string
	instance *string
	topics   []string
}

type repeatPlay struct {
	rt      *rapid.T
	w       *world
	start   func(deployment) application
	started int
	faulty  bool
}

func (p *repeatPlay) run(size int, shared bool) {
	static := rapid.IntRange(0, size).Draw(p.rt, "static members")
	apps := make([]application, size)
	for i := range apps {
		apps[i] = p.deploy(i, i < static)
	}
	for range 2 {
		p.faulty = true
		for range rapid.IntRange(1, 10).Draw(p.rt, "steps") {
			i := rapid.IntRange(0, size-1).Draw(p.rt, "member")
			if rapid.IntRange(0, 4).Draw(p.rt, "what") == 4 {
				apps[i].stop()
				apps[i] = p.deploy(i, i < static)
			}
			apps[i].step()
		}
		p.faulty = false
		for range 25 {
			p.w.After(time.Second)
			for _, a := range apps {
				a.step()
			}
		}
		p.checkOwners(apps, shared)
	}
	if static > 0 {
		p.w.reload()
		apps[0].checkRival()
	}
}

func (p *repeatPlay) deploy(place int, static bool) application {
	p.started++
	d := deployment{p: p, id: fmt.Sprint(place, "-", p.started)}
	d.topics = rapid.SampledFrom([][]string{{"t"}, {"t", "u"}, {"u"}}).Draw(p.rt, "topics")
	if static {
		d.instance = new(fmt.Sprint("pod", place))
	}
	return p.start(d)
}

func (p *repeatPlay) checkOwners(apps []application, shared bool) {
	var want, got []string
	for _, a := range apps {
		subscribed, owned := a.partitions()
		want = append(want, subscribed...)
		got = append(got, owned...)
	}
	want = membership.SortedSet(want)
	slices.Sort(got)
	if shared {
		got = slices.Compact(got)
	}
	if !slices.Equal(got, want) {
		p.rt.Fatalf("the members own %v, want %v", got, want)
	}
}

// lose precedes a request. It may send that ahead with no regard to the response, and may restart the coordinator around that.
func (p *repeatPlay) lose(send func()) {
	if !p.faulty {
		return
	}
	p.mayRestart()
	for range rapid.IntRange(0, 2).Draw(p.rt, "lost responses") {
		send()
		p.mayRestart()
	}
}

func (p *repeatPlay) mayRestart() {
	if rapid.Bool().Draw(p.rt, "restart") {
		p.w.reload()
	}
}

func (p *repeatPlay) expect(what string, got errcode.Code, want ...errcode.Code) {
	if !slices.Contains(want, got) {
		p.rt.Fatalf("%s got %s, want one of %v", what, got.Name(), want)
	}
}

func (p *repeatPlay) partitionsOf(topics []string) (list []string) {
	for _, name := range topics {
		for n := range p.w.image.TopicByName(name).Partitions {
			list = append(list, fmt.Sprint(name, n))
		}
	}
	return list
}

// leave sends a modern member's last heartbeat.
func (d deployment) leave(c Command) {
	w := d.p.w
	d.p.lose(func() { w.Do(c) })
	d.p.expect("leave", refusal(reply[Reply](w, w.Do(c))), errcode.None, errcode.UnknownMemberId)
}

func (d deployment) leaveEpoch() int32 {
	if d.instance != nil {
		return membership.StaticLeaveEpoch
	}
	return membership.LeaveEpoch
}

type consumerApp struct {
	deployment
	c *modern
}

func startConsumer(d deployment) application {
	c := d.p.w.modern("g", d.id, d.topics...)
	c.instance = d.instance
	return &consumerApp{d, c}
}

func (a *consumerApp) step() {
	a.p.lose(func() { a.c.send(a.c.request()) })
	code := a.c.try()
	a.p.expect("heartbeat", code, errcode.None, errcode.FencedMemberEpoch)
	if code == errcode.None && a.p.faulty {
		a.p.lose(func() { a.c.commit("t", 0, 1) })
		a.p.expect("commit", a.c.commit("t", 0, 1), errcode.None)
	}
}

func (a *consumerApp) stop() {
	a.step()
	a.c.epoch = a.leaveEpoch()
	a.leave(&ConsumerHeartbeat{Request: a.c.request()})
}

func (a *consumerApp) partitions() (subscribed, owned []string) {
	return a.p.partitionsOf(a.topics), heldPartitions(a.c)
}

func (a *consumerApp) checkRival() {
	rival := a.p.w.modern("g", "rival", "t")
	rival.instance = a.instance
	a.p.expect("the rival", rival.try(), errcode.UnreleasedInstanceId)
}

type streamsApp struct {
	deployment
	c *thread
}

func startStreams(d deployment) application {
	a := &streamsApp{deployment: d}
	a.c = a.thread(d.id)
	return a
}

func (a *streamsApp) thread(id string) *thread {
	c := a.p.w.thread(id)
	c.instance = a.instance
	return c
}

func (a *streamsApp) step() {
	a.p.lose(func() { a.p.w.Do(a.c.command(nil)) })
	code := a.c.try(nil)
	a.p.expect("heartbeat", code, errcode.None, errcode.FencedMemberEpoch)
	if code != errcode.None {
		a.c = a.thread(a.id)
	}
}

func (a *streamsApp) stop() {
	a.step()
	a.c.epoch = a.leaveEpoch()
	a.leave(a.c.command(nil))
}

func (a *streamsApp) partitions() (subscribed, owned []string) {
	for _, n := range a.c.partitions(streams.Active) {
		owned = append(owned, fmt.Sprint("t", n))
	}
	return a.p.partitionsOf([]string{"t"}), owned
}

func (a *streamsApp) checkRival() {
	a.p.expect("the rival", a.thread("rival").try(nil), errcode.UnreleasedInstanceId)
}

type shareApp struct {
	deployment
	epoch int32
	owned []string
}

func startShare(d deployment) application { return &shareApp{deployment: d} }

func (a *shareApp) beat() *kmsg.ShareGroupHeartbeatResponse {
	w := a.p.w
	hb := shareBeat(a.id, a.epoch)
	if a.epoch == membership.JoinEpoch {
		hb.Request.SubscribedTopicNames = a.topics
	}
	answer := reply[Reply](w, w.Do(hb))
	a.p.expect("heartbeat", refusal(answer), errcode.None, errcode.FencedMemberEpoch)
	r, ok := answer.(*ShareHeartbeatReply)
	if !ok {
		return &kmsg.ShareGroupHeartbeatResponse{MemberEpoch: membership.JoinEpoch}
	}
	if r.Operation != nil {
		w.complete(r.Operation, nil)
	}
	return r.Response
}

func (a *shareApp) step() {
	a.p.lose(func() { a.beat() })
	resp := a.beat()
	a.epoch = resp.MemberEpoch
	if resp.Assignment == nil {
		return
	}
	a.owned = nil
	for _, t := range resp.Assignment.TopicPartitions {
		for _, n := range t.Partitions {
			a.owned = append(a.owned, fmt.Sprint(a.p.w.image.Topic(t.TopicID).Name, n))
		}
	}
}

func (a *shareApp) stop() {
	a.step()
	a.leave(shareBeat(a.id, membership.LeaveEpoch))
}

func (a *shareApp) partitions() (subscribed, owned []string) {
	return a.p.partitionsOf(a.topics), a.owned
}

// checkRival has nothing to check, since share groups have no static members.
func (a *shareApp) checkRival() {}

type classicApp struct {
	deployment
	c *client
	// next sends the request that is due. While its response is awaited, asked is the coordinator that has it.
	next  func() Ticket
	asked *Machine
	owned []string
	// cooperative means that it keeps its partitions in a rebalance, and joins again after it has had to give some up.
	cooperative bool
}

func startClassic(d deployment) application {
	c := d.p.w.client("g")
	c.instance = d.instance
	c.topics = d.topics
	if d.instance == nil {
		// A dynamic member that has left may be in the log until its session expires, so its successor needs room.
		d.p.w.config.MaxSize = 100
		d.p.w.m.config.MaxSize = 100
	}
	return &classicApp{deployment: d, c: c, next: c.sendJoin}
}

func startCooperative(d deployment) application {
	a := startClassic(d).(*classicApp)
	a.cooperative = true
	return a
}

func (a *classicApp) step() {
	w := a.p.w
	if _, answered := w.Answers[a.c.ticket]; a.asked == nil || (!answered && a.asked != w.m) {
		a.p.lose(func() { a.next() })
		a.c.ticket = a.next()
		a.asked = w.m
	}
	answer, answered := w.Answers[a.c.ticket]
	if !answered {
		return
	}
	a.asked = nil
	switch r := answer.Reply.(type) {
	case *kmsg.JoinGroupResponse:
		if a.goesOn("join", errcode.Code(r.ErrorCode)) {
			a.c.joined()
			a.next = func() Ticket { return a.c.sendSync(a.assign(r.Members)) }
		}
	case *kmsg.SyncGroupResponse:
		if a.goesOn("sync", errcode.Code(r.ErrorCode)) {
			a.take(r.MemberAssignment)
		}
	case errcode.Code:
		if a.goesOn("heartbeat", r) && a.p.faulty {
			a.p.lose(func() { a.c.commit("t", 0, 1) })
			a.goesOn("commit", a.c.commit("t", 0, 1))
		}
	}
}

func (a *classicApp) sendHeartbeat() Ticket {
	return a.p.w.Do(&Heartbeat{Group: "g", MemberID: a.c.id, InstanceID: a.instance, Generation: a.c.generation})
}

// goesOn reports whether a request has succeeded. If not, the member joins again.
func (a *classicApp) goesOn(what string, code errcode.Code) bool {
	if code == errcode.None {
		return true
	}
	a.p.expect(what, code, errcode.RebalanceInProgress, errcode.IllegalGeneration, errcode.UnknownMemberId)
	if code == errcode.UnknownMemberId {
		a.c.id = ""
	}
	if !a.cooperative || code != errcode.RebalanceInProgress {
		a.owned = nil
		a.c.keeps = nil
	}
	a.next = a.c.sendJoin
	return false
}

// take follows an assignment.
func (a *classicApp) take(encoded []byte) {
	var assignment kmsg.ConsumerMemberAssignment
	if err := assignment.ReadFrom(encoded); err != nil {
		a.p.rt.Fatalf("read the assignment %x: %v", encoded, err)
	}
	before := a.owned
	a.owned = nil
	a.c.keeps = nil
	for _, t := range assignment.Topics {
		for _, n := range t.Partitions {
			a.owned = append(a.owned, fmt.Sprint(t.Topic, n))
		}
		if a.cooperative {
			a.c.keeps = append(a.c.keeps, kmsg.ConsumerMemberMetadataOwnedPartition(t))
		}
	}
	a.next = a.sendHeartbeat
	if !slices.ContainsFunc(before, func(p string) bool { return !slices.Contains(a.owned, p) }) {
		return
	}
	a.next = a.c.sendJoin
	if a.instance != nil && rapid.Bool().Draw(a.p.rt, "returns between the rounds") {
		*a = *startCooperative(a.deployment).(*classicApp)
	}
}

// assign deals each topic to its subscribers, and withholds a partition that another member still owns.
func (a *classicApp) assign(members []kmsg.JoinGroupResponseMember) map[string]string {
	subscriptions := make([]kmsg.ConsumerMemberMetadata, len(members))
	subscribers := map[string][]int{}
	owners := map[kafka.TopicPartition]int{}
	for i, m := range members {
		subscriptions[i].ReadFrom(m.ProtocolMetadata)
		for _, topic := range subscriptions[i].Topics {
			subscribers[topic] = append(subscribers[topic], i)
		}
		for _, t := range subscriptions[i].OwnedPartitions {
			for _, n := range t.Partitions {
				owners[kafka.TopicPartition{Topic: t.Topic, Partition: n}] = i
			}
		}
	}
	assignments := map[string]string{}
	for i, m := range members {
		var assignment kmsg.ConsumerMemberAssignment
		for _, topic := range subscriptions[i].Topics {
			t := kmsg.ConsumerMemberAssignmentTopic{Topic: topic}
			takers := subscribers[topic]
			for n := range a.p.w.image.TopicByName(topic).Partitions {
				owner, owned := owners[kafka.TopicPartition{Topic: topic, Partition: int32(n)}]
				if takers[n%len(takers)] == i && (!owned || owner == i) {
					t.Partitions = append(t.Partitions, int32(n))
				}
			}
			assignment.Topics = append(assignment.Topics, t)
		}
		assignments[m.MemberID] = string(assignment.AppendTo(nil))
	}
	return assignments
}

func (a *classicApp) stop() {
	if a.instance != nil || a.c.id == "" {
		return
	}
	a.p.lose(func() { a.c.leave() })
	a.p.expect("leave", a.c.leave(), errcode.None, errcode.UnknownMemberId)
}

func (a *classicApp) partitions() (subscribed, owned []string) {
	return a.p.partitionsOf(a.topics), a.owned
}

// checkRival also checks that the same topics, in whatever order, cause no rebalance.
func (a *classicApp) checkRival() {
	w := a.p.w
	successor := w.client("g").static(*a.instance)
	successor.topics = slices.Clone(a.topics)
	slices.Reverse(successor.topics)
	successor.sendJoin()
	if g := w.classic("g"); g.state != stable || g.generation != a.c.generation {
		a.p.rt.Fatalf("the group is %s in generation %d, want it stable in %d", g.state, g.generation, a.c.generation)
	}
	w.reload()
	a.p.expect("the predecessor", a.c.heartbeat(), errcode.FencedInstanceId)
}

func TestStaticMemberReturnsAfterLosingAPartition(t *testing.T) {
	assignment := func(partitions ...int32) string {
		a := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: "t", Partitions: partitions}}}
		return string(a.AppendTo(nil))
	}
	for name, c := range map[string]struct{ other, want string }{
		"withheld":       {assignment(), "PreparingRebalance"},
		"no assignment":  {"", "PreparingRebalance"},
		"handed over":    {assignment(1), "Stable"},
		"unknown format": {"?", "Stable"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			a := w.client("g").static("one")
			b := w.client("g")
			a.keeps = []kmsg.ConsumerMemberMetadataOwnedPartition{{Topic: "t", Partitions: []int32{0, 1}}}
			joinBoth(a, b)
			a.sendSync(map[string]string{a.id: assignment(0), b.id: c.other})
			w.reload()
			w.client("g").static("one").sendJoin()
			w.state("g", c.want)
		})
	}
}

func TestARebalanceTellsNoStaticIDThatIsStillBeingWritten(t *testing.T) {
	w := newWorld(t)
	w.client("g").static("one").alone("all")
	w.Manual = true
	successor := w.client("g").static("one")
	successor.sendJoin()
	w.client("g").static("two").sendJoin()
	w.Silent(successor.ticket)
	w.Commit()
	successor.joined()
}

func TestAStaticMemberWithoutAnIDIsNoRival(t *testing.T) {
	w := newWorld(t)
	w.client("g").static("one").sendJoin() // The response is lost.
	w.After(3 * time.Second)
	w.code("a heartbeat", int16(w.client("g").static("one").heartbeat()), errcode.UnknownMemberId)

	w = streamsWorld(t)
	w.modern("g", "a", "t").beat()
	w.client("g").static("one").sendJoin()
	w.code("a heartbeat in a consumer group", int16(w.client("g").static("one").heartbeat()), errcode.UnknownMemberId)
}

func TestAMemberReturnsToMorePartitions(t *testing.T) {
	for _, c := range []struct {
		assignor, who string
		added         int
		want          string
	}{
		{"range", "leader", 0, "Stable"}, {"range", "follower", 0, "Stable"}, {"range", "running follower", 0, "Stable"},
		{"range", "leader", 1, "PreparingRebalance"}, {"range", "follower", 1, "PreparingRebalance"},
		{"range", "running follower", 1, "PreparingRebalance"}, {"custom", "leader", 1, "Stable"},
	} {
		w := streamsWorld(t)
		leader := w.client("g").static("leader")
		other := w.client("g").static("follower")
		successor := w.client("g").static(c.who)
		if c.who == "running follower" {
			successor = other
		}
		for _, member := range []*client{leader, other, successor} {
			member.topics = []string{"t"}
			member.protocols = []string{c.assignor}
		}
		known := kmsg.ConsumerMemberAssignmentTopic{Topic: "t"}
		for n := range len(w.image.TopicByName("t").Partitions) - c.added {
			known.Partitions = append(known.Partitions, int32(n))
		}
		assignment := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{known}}
		joinBoth(leader, other)
		leader.sendSync(map[string]string{leader.id: string(assignment.AppendTo(nil)), other.id: string(new(kmsg.ConsumerMemberAssignment).AppendTo(nil))})
		w.reload()
		successor.sendJoin()
		w.state("g", c.want)
	}
}

// TestRepeatedTransactionalCommits repeats the commits and markers of a member's transactions, with restarts in between. Each takes
// effect with its own transaction, and a copy that arrives after the marker does not begin another.
func TestRepeatedTransactionalCommits(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		w := streamsWorld(t)
		p := &repeatPlay{rt: rt, w: w, faulty: true}
		next := *txnCommit(7, 0, "g", 0, 0)
		switch rapid.SampledFrom([]string{"classic", "consumer", "none"}).Draw(rt, "member") {
		case "classic":
			c := w.client("g").static("pod").alone("x")
			next.MemberID = c.id
			next.InstanceID = c.instance
			next.Generation = c.generation
		case "consumer":
			c := w.modern("g", "a", "t").beat()
			next.MemberID = c.id
			next.Generation = c.epoch
		}
		marker := EndTransaction{ProducerID: next.ProducerID, Version: 1}
		if rapid.Bool().Draw(rt, "version 2") {
			marker.Version = 2
			next.APIVersion = 5
		}
		committed := int64(-1)
		for offset := range int64(4) {
			next.ProducerEpoch = marker.ProducerEpoch
			next.Offsets[0].Offset = offset
			commit := func() {
				c := next
				r := reply[TxnCommitReply](w, w.Do(&c))
				if r.Guard != 0 {
					p.mayRestart()
					c.Verified = r.Guard
					r = w.verified(&c)
				}
				p.expect("the commit", r.Code, errcode.None)
				p.expect("its partition", r.Codes[0], errcode.None)
			}
			p.lose(commit)
			commit()
			w.seesOffset("g", false, committed, errcode.None)
			w.seesOffset("g", true, -1, errcode.UnstableOffsetCommit)

			marker.Commit = rapid.Bool().Draw(rt, "commit")
			if marker.Commit {
				committed = offset
			}
			if marker.Version == 2 {
				marker.ProducerEpoch++
			}
			end := func() { p.expect("the marker", w.end(&marker), errcode.None) }
			p.lose(end)
			end()

			p.mayRestart()
			late := reply[TxnCommitReply](w, w.Do(new(next)))
			if marker.Version == 2 {
				p.expect("a late copy", late.Code, errcode.InvalidProducerEpoch)
			} else if late.Guard == 0 {
				rt.Fatalf("a late copy got %+v, want it to need verification", late)
			}
			w.seesOffset("g", true, committed, errcode.None)
		}
	})
}

func TestStaticMemberLearnsItsIDOnceThatIsStored(t *testing.T) {
	w := newWorld(t)
	old := w.client("g").static("one").alone("x")
	c := w.client("g").static("one")
	c.protocols = []string{"sticky", "range"}
	w.Manual = true
	w.Silent(c.sendJoin())
	w.Fail(errcode.CoordinatorNotAvailable)
	w.code("join", int16(w.Answers[c.ticket].Code), errcode.CoordinatorNotAvailable)
	w.Silent(c.sendJoin())
	w.Commit()
	c.joined()
	w.reload()
	w.code("successor", int16(c.heartbeat()), errcode.IllegalGeneration)
	w.code("predecessor", int16(old.heartbeat()), errcode.FencedInstanceId)
}

func TestRebalanceAfterADowngradeSurvivesARestart(t *testing.T) {
	w := streamsWorld(t)
	a := w.modern("g", "a", "t").beat()
	c := w.client("g")
	c.sendJoin()
	c.joined()
	a.leave(membership.LeaveEpoch)
	w.reload()
	w.code("heartbeat", int16(c.heartbeat()), errcode.RebalanceInProgress)
}
