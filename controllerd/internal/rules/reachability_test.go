package rules

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

// network is a world whose members send heartbeats and report their broken paths. They are named by a letter and their id.
type network struct {
	*world
	members []metadata.Member
	broken  map[metadata.Path]bool
	silent  map[metadata.Member]bool
}

var kindLetters = map[byte]metadata.ServiceKind{
	'g': metadata.Gateway, 'c': metadata.Coordinator, 't': metadata.Tiering, 's': metadata.Storage, 'o': metadata.ObjectStore,
}

func member(name string) metadata.Member {
	return metadata.Member{Kind: kindLetters[name[0]], ID: int32(name[1] - '0')}
}

func newNetwork(t tester, names string) *network {
	n := &network{world: newWorld(t, nil), broken: map[metadata.Path]bool{}, silent: map[metadata.Member]bool{}}
	for name := range strings.FieldsSeq(names) {
		m := member(name)
		n.members = append(n.members, m)
		if m.Kind == metadata.Storage {
			n.up(m.ID)
		} else {
			n.registerService(controllerv1.ServiceKind(m.Kind), m.ID)
		}
	}
	n.run(1)
	return n
}

// cut replaces the broken paths, which are written as "g1>s2".
func (n *network) cut(paths string) {
	clear(n.broken)
	for path := range strings.FieldsSeq(paths) {
		n.broken[metadata.Path{Caller: member(path[:2]), Callee: member(path[3:])}] = true
	}
}

func (n *network) run(seconds int) {
	for range seconds {
		n.advance(time.Second)
		for _, m := range n.members {
			if !n.silent[m] {
				n.speak(m)
			}
		}
		n.fence()
		for more := true; more; {
			var d Decision
			d, more = n.m.CheckReachability()
			n.apply(d)
		}
		n.finishHandovers()
		n.assign()
	}
}

func (n *network) speak(m metadata.Member) {
	kind := controllerv1.ServiceKind(m.Kind)
	if epoch, _ := metadata.EpochOf(n.m.Image(), m); m.Kind == metadata.Storage {
		n.beat(m.ID, nil)
	} else {
		n.beatService(kind, m.ID, epoch, false)
	}
	req := &controllerv1.ReportLinksRequest{Kind: kind, Id: m.ID}
	for path := range n.broken {
		switch epoch, _ := metadata.EpochOf(n.m.Image(), path.Callee); {
		case path.Caller != m:
		case path.Callee.Kind == metadata.ObjectStore:
			req.StoreUnavailable = true
		default:
			req.Unreachable = append(req.Unreachable, &controllerv1.Peer{Kind: controllerv1.ServiceKind(path.Callee.Kind), Id: path.Callee.ID, Epoch: epoch})
		}
	}
	n.m.ReportLinks(req)
}

func (n *network) avoided() string {
	var names []string
	for _, m := range slices.SortedFunc(maps.Keys(n.m.Image().Reachability().Avoided), metadata.Member.Compare) {
		for letter, kind := range kindLetters {
			if kind == m.Kind {
				names = append(names, fmt.Sprintf("%c%d", letter, m.ID))
			}
		}
	}
	return strings.Join(names, " ")
}

func (n *network) wantAvoided(when, want string) {
	n.t.Helper()
	if got := n.avoided(); got != want {
		n.t.Fatalf("%s: avoided are %q, want %q", when, got, want)
	}
}

const twoOfEach = "s1 s2 s3 g1 g2 c1 c2 t1 t2"

func TestWhoIsAvoided(t *testing.T) {
	for _, c := range []struct{ name, members, paths, want string }{
		{"a gateway and a node", twoOfEach, "g1>s1", "g1"},
		{"the only gateway and a node", "s1 s2 s3 g1", "g1>s1", "s1"},
		{"a node and all gateways", twoOfEach, "g1>s1 g2>s1", "s1"},
		{"a gateway and a coordinator", twoOfEach, "g1>c2", "c2"},
		{"a gateway and the only coordinator", "s1 g1 g2 c1", "g2>c1", "g2"},
		{"a gateway and all coordinators", twoOfEach, "g2>c1 g2>c2", "g2"},
		{"a coordinator and all nodes", twoOfEach, "c1>s1 c1>s2 c1>s3 s1>c1 s2>c1 s3>c1", "c1"},
		{"two coordinators", twoOfEach, "c1>c2 c2>c1", "c1"},
		{"a tiering instance and the store", twoOfEach, "t2>o0", "t2"},
		{"two nodes", twoOfEach, "s1>s2 s2>s1", ""},
		{"two faults", twoOfEach, "g1>s1 c2>s3", "g1 c2"},
		{"two zones of three", "s1 s2 s3 g1 g2 g3 c1 c2 c3", "g1>s2 g1>c2 c1>s2 c1>c2 s1>c2 g2>s1 g2>c1 c2>s1 c2>c1 s2>c1", "g1 c1 s1"},
		{"all gateways and all nodes", twoOfEach, "g1>s1 g1>s2 g1>s3 g2>s1 g2>s2 g2>s3", ""},
		{"all tiering instances and the store", twoOfEach, "t1>o0 t2>o0", ""},
		{"the last of both kinds", "s1 g1", "g1>s1", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			n := newNetwork(t, c.members)
			n.cut(c.paths)
			n.run(2)
			n.wantAvoided("before the reports have settled", "")
			n.run(1)
			n.wantAvoided("while the links are down", c.want)
			n.cut("")
			n.run(15)
			n.wantAvoided("during the probation", c.want)
			n.run(2)
			if got := n.m.Image().Config(metadata.ResourceReachability, ""); len(got) > 0 {
				t.Errorf("after the probation the metadata has %v, want nothing", got)
			}
		})
	}
}

func TestLateReportsDoNotShiftTheBlame(t *testing.T) {
	n := newNetwork(t, twoOfEach)
	n.cut("g1>s1")
	n.run(2)
	n.cut("g1>s1 g2>s1")
	n.run(1)
	n.wantAvoided("after both gateways have reported", "s1")
}

func TestAvoidedMembersLoseTheirWorkAndGetItBack(t *testing.T) {
	n := newNetwork(t, twoOfEach)
	n.mustCreate(newTopic("__consumer_offsets", 4, 3))
	state := func() string {
		return fmt.Sprint("fenced ", n.m.Image().Service(metadata.Gateway, 1).Fenced, ", shards ", n.owners(metadata.GroupShard, nil))
	}
	n.cut("g1>s1 c1>s2")
	n.run(5)
	if got, want := state(), "fenced true, shards map[2:4]"; got != want {
		t.Fatalf("got %s, want %s", got, want)
	}
	n.m.Reset(n.m.Image(), n.loader.NextOffset(), n.now)
	d, _ := n.m.CheckReachability()
	if len(d.Records) > 0 {
		t.Fatalf("a new controller decides %+v before any heartbeat, want nothing", d.Records)
	}
	n.cut("")
	n.run(18)
	if got, want := state(), "fenced false, shards map[1:2 2:2]"; got != want {
		t.Fatalf("after the repair: got %s, want %s", got, want)
	}
}

func TestLinksLapseUnderAControllerThatDoesNotKnowThem(t *testing.T) {
	n := newNetwork(t, twoOfEach)
	n.cut("g1>s1 s2>s3")
	n.run(3)
	anyRecord := Decision{Records: []metarecord.Record{&metarecord.NoOpRecord{}}}
	failOver := func() {
		n.epoch++
		n.m.Reset(n.m.Image(), n.loader.NextOffset(), n.now)
		n.apply(n.m.BeginTerm(n.epoch))
	}
	failOver()
	n.apply(anyRecord)
	n.wantAvoided("after a failover", "g1")

	n.epoch++
	n.apply(anyRecord)
	if got := n.m.Image().Reachability(); len(got.States)+len(got.Avoided) > 0 {
		t.Errorf("under an old controller the links are %v, want none: nobody would ever remove them", got)
	}

	failOver()
	if got := n.m.Image().Config(metadata.ResourceReachability, ""); len(got) > 0 {
		t.Errorf("under a new controller the metadata has %v, want nothing", got)
	}
	n.run(3)
	n.wantAvoided("after new reports", "g1")
}

func TestAnAvoidedMemberReturnsWhenItIsTheLast(t *testing.T) {
	n := newNetwork(t, twoOfEach)
	n.cut("g1>s1")
	n.run(3)
	n.silent[member("g2")] = true
	n.run(12)
	n.wantAvoided("with the other gateway gone", "s1")
	if n.m.Image().Service(metadata.Gateway, 1).Fenced {
		t.Error("the last gateway is fenced")
	}
}

func TestAPausedProcessIsNotABrokenLink(t *testing.T) {
	n := newNetwork(t, twoOfEach)
	n.silent[member("s1")] = true
	n.run(5)
	n.cut("g1>s1 g2>s1 s2>s1")
	n.run(3)
	clear(n.silent)
	n.run(1)
	n.cut("")
	n.run(1)
	if got := n.m.Image().Reachability().States; len(got) > 0 {
		t.Errorf("got the links %v, want none", got)
	}
}

func TestLeadersAndISRsFollowTheLinks(t *testing.T) {
	for _, c := range []struct {
		name, paths, minISR string
		leader              int32
		isr                 []int32
	}{
		{"one follower", "s2>s1 s1>s2", "2", 3, []int32{1, 2, 3}},
		{"a link between the followers", "s2>s3 s3>s2", "2", 1, []int32{1, 2, 3}},
		{"all followers", "s2>s1 s3>s1 s1>s2 s1>s3", "2", 2, []int32{2, 3}},
		{"nobody can call the leader", "s2>s1 s3>s1", "2", 2, []int32{1, 2, 3}},
		{"a follower can call nobody", "s3>s1 s3>s2", "2", 3, []int32{1, 2, 3}},
		{"a follower is cut off", "s3>s1 s3>s2 s1>s3 s2>s3", "2", 1, []int32{1, 2}},
		{"all gateways", "g1>s1 g2>s1", "2", 2, []int32{1, 2, 3}},
		{"all have the same trouble", "s1>s2 s1>s3 s2>s1 s2>s3 s3>s1 s3>s2", "2", 1, []int32{1, 2, 3}},
		{"the leader can do without all", "s1>s2 s1>s3 s2>s1 s2>s3 s3>s1 s3>s2", "1", 1, []int32{1}},
	} {
		t.Run(c.name, func(t *testing.T) {
			n := newNetwork(t, twoOfEach)
			topic := assigned("t", []int32{1, 2, 3})
			topic.Configs = newTopic("", 0, 0, "min.insync.replicas", c.minISR).Configs
			n.mustCreate(topic)
			n.cut(c.paths)
			n.run(10)
			n.wantPartition("t", 0, c.leader, c.isr, nil)
			n.cut("")
			n.run(17)
			if len(c.isr) < 3 {
				n.alterISR("t", 0, nil, 1, 2, 3)
			}
			n.run(1)
			n.wantPartition("t", 0, 1, []int32{1, 2, 3}, nil)
		})
	}
}

func TestAFlappingLinkCausesFewMoves(t *testing.T) {
	for _, c := range []struct{ down, up int }{{1, 1}, {4, 4}, {9, 22}, {30, 5}, {5, 200}} {
		n := newNetwork(t, "s1 g1 g2")
		moves := 0
		last := ""
		for second := range 1800 {
			n.cut("")
			if second%(c.down+c.up) < c.down {
				n.cut("g1>s1")
			}
			n.run(1)
			if n.avoided() != last {
				moves++
				last = n.avoided()
			}
		}
		// It leaves and returns after probations of 15, 30, 60 and 120 s, and then stays away.
		if moves > 9 {
			t.Errorf("%+v seconds: the gateway left or returned %d times in half an hour, want at most 9", c, moves)
		}
	}
}

// Whatever is broken, each kind keeps a member that has work, and the controller comes to rest.
func TestAnyBrokenLinksLeaveAMemberOfEachKind(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := newNetwork(t, twoOfEach)
		n.mustCreate(newTopic("t", 3, 3, "min.insync.replicas", "2"))
		for range rapid.IntRange(1, 25).Draw(t, "links") {
			n.broken[metadata.Path{Caller: rapid.SampledFrom(n.members).Draw(t, "from"), Callee: rapid.SampledFrom(n.members).Draw(t, "to")}] = true
		}
		n.run(8)
		offset := n.m.Image().Offset()
		working := map[metadata.ServiceKind]bool{}
		for _, m := range n.members {
			working[m.Kind] = working[m.Kind] || !n.m.Image().Reachability().Avoided[m]
		}
		n.run(10)
		if slices.Contains(slices.Collect(maps.Values(working)), false) || n.m.Image().Offset() != offset {
			t.Fatalf("avoided are %q, and the log went on from %d to %d", n.avoided(), offset, n.m.Image().Offset())
		}
		if err := n.check(); err != nil {
			t.Fatal(err)
		}
	})
}

func TestAMissingInstanceIsKeptUntilItIsReplaced(t *testing.T) {
	n := newNetwork(t, "s1 c1 c2")
	n.silent[member("c1")] = true
	n.run(300)
	if s := n.m.Image().Service(metadata.Coordinator, 1); s == nil || !s.Fenced {
		t.Fatalf("after five minutes got %+v, want it registered and fenced", s)
	}
	n.registerService(coordinatorKind, 3)
	n.members = append(n.members, member("c3"))
	n.run(1)
	if s := n.m.Image().Service(metadata.Coordinator, 1); s != nil {
		t.Fatalf("beside its replacement got %+v, want it forgotten", s)
	}
}

// A partition that gets its bad leader back between two decisions shows whether the second one scans again.
func TestOneScanServesAllDecisionsOfACut(t *testing.T) {
	const partitions = 2*maxElections + 500
	n := newNetwork(t, twoOfEach)
	topic := n.mustCreate(assigned("t", slices.Repeat([][]int32{{1, 2, 3}}, partitions)...))
	n.cut("s2>s1 s3>s1")
	var changed []int
	for second := 0; len(changed) == 0 && second < 20; second++ {
		n.advance(time.Second)
		for _, m := range n.members {
			n.speak(m)
		}
		for more := true; more; {
			var d Decision
			d, more = n.m.CheckReachability()
			n.apply(d)
			if len(d.Records) > 0 && !d.Atomic {
				changed = append(changed, len(d.Records))
				if len(changed) == 1 {
					back := metarecord.NewPartitionChange(topic.ID, 0)
					back.Leader = 1
					n.apply(Decision{Records: []metarecord.Record{back}})
				}
			}
		}
	}
	if want := []int{maxElections, maxElections, 500}; !slices.Equal(changed, want) {
		t.Errorf("got decisions with %v changes, want %v", changed, want)
	}
	n.run(1)
	n.wantPartition("t", partitions-1, 2, []int32{1, 2, 3}, nil)
	n.wantPartition("t", 0, 2, []int32{1, 2, 3}, nil)
}
