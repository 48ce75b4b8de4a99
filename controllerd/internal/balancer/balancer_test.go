package balancer_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/internal/balancer"
	"chancery.example/chancery.git/controllerd/internal/rules"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

// forSeeds runs a test for some seeds, or for a tenth of CHANCERY_SIM_SEEDS.
func forSeeds(t *testing.T, count int, test func(t *testing.T, seed uint64)) {
	if n, err := strconv.Atoi(os.Getenv("CHANCERY_SIM_SEEDS")); err == nil {
		count = max(count, n/10)
	}
	for seed := range uint64(count) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { test(t, seed) })
	}
}

func (w *world) createThree(factor int16) {
	w.create("small", 24, factor, gib/4, mib/10)
	w.create("busy", 24, factor, gib, 4*mib)
	w.create("large", 12, factor, 3*gib, mib)
}

func sixNodes(t *testing.T, seed uint64) *world {
	w := newWorld(t, seed, nil, "a", "b", "c", "a", "b", "c")
	w.createThree(3)
	w.run(time.Hour)
	w.started = nil
	return w
}

func TestANewNodeIsFilledThoughControllersFail(t *testing.T) {
	for name, failsOver := range map[string]bool{"one controller": false, "a new one after every step": true} {
		t.Run(name, func(t *testing.T) {
			forSeeds(t, 2, func(t *testing.T, seed uint64) {
				w := newWorld(t, seed, map[string]string{"balancer.mode": "repair"}, "", "", "")
				w.createThree(3)
				w.run(5 * time.Minute)
				w.join("")
				w.run(time.Minute)
				if len(w.started) > 0 {
					t.Fatalf("moves started within a minute of the join: %+v", w.started)
				}
				for range 400 {
					before := len(w.started)
					w.step()
					if failsOver && len(w.started) > before {
						w.failOver()
					}
				}
				w.wantRest()
				w.wantEven()
				var copied int64
				for _, s := range w.started {
					copied += s.Bytes
				}
				if least := w.status.Nodes[3].Share.Bytes; float64(copied) > 1.2*float64(least) {
					t.Errorf("copied %d bytes, and the minimum is %d", copied, least)
				}
			})
		})
	}
}

func TestADayOfLoad(t *testing.T) {
	for name, noise := range map[string]float64{"constant": 0, "noisy": 0.9} {
		t.Run(name, func(t *testing.T) {
			forSeeds(t, 1, func(t *testing.T, seed uint64) {
				w := newWorld(t, seed, nil, "", "", "", "", "")
				w.createThree(2)
				w.create("lopsided", -1, -1, 2*gib, 3*mib, slices.Repeat([][]int32{{1, 2}}, 15)...)
				w.ask(balance.Change{ReleaseAll: true})
				w.noise = noise
				w.run(10 * time.Minute)
				if len(w.started) > 0 {
					t.Fatalf("moves started before the imbalance had lasted: %+v", w.started)
				}
				w.run(4 * time.Hour)
				converged := len(w.started)
				w.run(20 * time.Hour)
				if converged == 0 || len(w.started) > converged || w.shortestReturn < time.Hour {
					t.Errorf("%d moves in four hours, and then %+v; a replica returned after %s", converged, w.started[converged:], w.shortestReturn)
				}
				for _, n := range w.status.Nodes {
					if n.Now.LeaderBytesPerSec > 1.2*n.Share.LeaderBytesPerSec || float64(n.Now.Bytes) > 1.2*float64(n.Share.Bytes) {
						t.Errorf("node %d has %+v, and its share is %+v", n.ID, n.Now, n.Share)
					}
				}
				w.wantRest()
			})
		})
	}
}

// Load that really shifts may cause moves, but within the cooldown and the budget.
func TestADayOfShiftingLoad(t *testing.T) {
	forSeeds(t, 1, func(t *testing.T, seed uint64) {
		const perNode = 4 * gib
		w := newWorld(t, seed, map[string]string{"balancer.daily.bytes.per.node": fmt.Sprint(int64(perNode))}, "", "", "", "", "")
		w.createThree(1)
		for range 47 {
			for k := range w.partitions {
				w.loads[k].perSec = mib * float64(1+9*(w.random.IntN(10)/8))
			}
			w.run(30 * time.Minute)
		}
		var copied int64
		for _, s := range w.started {
			copied += s.Bytes
		}
		// The round that reaches the budget may start four moves of 4.5 GiB for each node.
		if copied < 5*perNode || copied > 5*perNode+5*4*5*gib || w.shortestReturn < time.Hour {
			t.Errorf("copied %d GiB with a budget of %d; a replica returned after %s", copied/gib, 5*perNode/gib, w.shortestReturn)
		}
	})
}

func TestRestartsAndAbsentRacksMoveNothing(t *testing.T) {
	w := sixNodes(t, 1)
	w.join("a")
	for id := range int32(7) {
		w.stop(id + 1)
		w.run(10 * time.Minute)
		w.start(id + 1)
		w.run(tick)
	}
	w.stop(2, 5)
	w.run(time.Hour)
	if len(w.started) > 0 || w.status.Obstacles[0].Lack != balance.Outage {
		t.Fatalf("got the moves %+v and the obstacles %+v, want only an outage", w.started, w.status.Obstacles)
	}
	w.start(2)
	w.start(5)
	w.run(2 * time.Hour)
	w.wantRest()
	if w.held(7) != 20 {
		t.Errorf("afterwards the new node has %d replicas, want 20", w.held(7))
	}
}

func TestADeadNodeIsRebuiltAroundAndFilledWhenItReturns(t *testing.T) {
	w := sixNodes(t, 2)
	w.stop(4)
	w.run(14 * time.Minute)
	w.failOver()
	w.run(15 * time.Minute)
	if len(w.started) > 0 {
		t.Fatalf("a new controller did not wait for its own 15 minutes: %+v", w.started)
	}
	w.run(time.Hour)
	w.wantRest("filling.4")
	if w.held(4) != 0 || w.held(1) != 60 || w.image().Broker(4) == nil {
		t.Fatalf("nodes 4 and 1 have %d and %d replicas, want 0 and 60, and node 4 still registered", w.held(4), w.held(1))
	}
	if now := w.status.Nodes[3].Now; now != (balance.Load{}) {
		t.Errorf("the report shows %+v for the empty node", now)
	}
	w.start(4)
	w.run(2 * time.Hour)
	w.wantRest()
	w.wantEven()
}

func TestReplicasOfAFailedDirectoryAreRebuilt(t *testing.T) {
	w := newWorld(t, 1, nil, "", "", "")
	w.create("t", -1, -1, gib, 0, []int32{1, 2})
	n := w.nodes[1]
	w.stop(1)
	n.dirs = append(n.dirs, w.newID())
	w.start(1)
	w.run(2 * time.Minute)
	w.beat(1, kmsg.BrokerHeartbeatRequest{OfflineLogDirs: [][16]byte{n.dirs[0]}})
	w.run(5 * time.Minute)
	w.wantRest("manual")
	if !slices.Equal(w.partition("t", 0).Replicas, []int32{2, 3}) || w.started[0].Urgency != balance.High {
		t.Errorf("got %+v after %+v, want an urgent move to nodes 2 and 3", w.partition("t", 0), w.started)
	}
}

func TestAPreviewListsTheMovesThatThenHappen(t *testing.T) {
	for name, change := range map[string]balance.Change{
		"drain":    {Drain: []int32{4, 5}},
		"replicas": {Replicas: map[string]int{"busy": 4, "large": 1}},
		"balance":  {Balance: new(true)},
	} {
		t.Run(name, func(t *testing.T) {
			forSeeds(t, 2, func(t *testing.T, seed uint64) {
				w := newWorld(t, seed, map[string]string{"balancer.mode": "advise"}, "a", "b", "c", "a", "b")
				w.createThree(2)
				w.join("c")
				w.join("a")
				w.noise = 0.5
				w.run(20 * time.Minute)
				preview, err := w.balancer.Status(w.now, w.image(), &balance.Preview{Change: change})
				if err != nil || preview.Refusal != "" || len(w.started) > 0 {
					t.Fatalf("%v, %q, after %d moves that nobody asked for", err, preview.Refusal, len(w.started))
				}
				w.run(time.Minute)
				w.ask(change)
				w.run(2 * time.Hour)
				want := balance.Plan{Moves: slices.DeleteFunc(preview.Moves, func(m balance.Move) bool { return m.Waits != "" })}
				if len(want.Moves) == 0 || len(w.started) != len(want.Moves) {
					t.Errorf("there were %d moves, and the preview had %d", len(w.started), len(want.Moves))
				}
				for _, m := range want.Reassignments() {
					if got := w.partition(m.Topic, int(m.Partition)).Replicas; got[0] != m.To[0] || len(got) != len(m.To) || len(balance.Settled(got, m.To)) > 0 {
						t.Errorf("%s-%d is on %v, and the preview had %v", m.Topic, m.Partition, got, m.To)
					}
				}
			})
		})
	}
}

func TestADrainingNodeEmptiesAndIsUnregisteredOnceItHasStopped(t *testing.T) {
	w := sixNodes(t, 3)
	w.ask(balance.Change{Drain: []int32{4}})
	w.ask(balance.Change{Drain: []int32{4, 5, 99}, By: "helm"})
	w.ask(balance.Change{Undrain: []int32{4, 5, 99}, By: "helm"})
	if err := w.try(balance.Change{Drain: []int32{1}}); err == nil || !strings.Contains(err.Error(), "rack a") {
		t.Errorf("draining the last node of a rack: %v", err)
	}
	w.step()
	for _, p := range w.partitions {
		if p.Leader == 4 {
			t.Errorf("node 4 still leads %+v", p)
		}
	}
	before := w.held(4)
	w.create("new", 12, 3, 0, 0)
	if w.held(4) != before || w.reassign("new", 0, 4, 2, 3) != errcode.InvalidReplicaAssignment {
		t.Error("a draining node has got a new replica")
	}
	w.run(time.Hour)
	w.stop(4)
	w.step()
	w.start(4)
	w.run(time.Hour)
	w.wantRest("leaving.4")
	if w.held(4) > 0 {
		t.Fatalf("node 4 has %d replicas", w.held(4))
	}
	w.stop(4)
	w.run(2 * time.Minute)
	w.wantRest()
	if w.image().Broker(4) != nil {
		t.Error("node 4 is still registered")
	}
}

func TestAFillingDiskIsRelievedBeforeItIsFull(t *testing.T) {
	w := newWorld(t, 1, map[string]string{"balancer.mode": "repair"}, "", "", "", "")
	topic := w.create("t", -1, -1, 40*gib, 0, slices.Repeat([][]int32{{1}}, 15)...)
	for i := range topic.Partitions {
		w.loads[key(topic, i)].growthPerTick = gib / 16
	}
	// That is 2,400 GiB in the end, and the world fails the test when a disk of 1,000 is full.
	w.run(16 * time.Hour)
	if slices.ContainsFunc(w.started, func(s rules.Step) bool { return s.Goal != balance.Disk }) || w.shortestReturn < time.Hour {
		t.Errorf("got %+v, and a replica returned after %s", w.started, w.shortestReturn)
	}
}

func TestMovesAreCancelled(t *testing.T) {
	for name, test := range map[string]struct {
		happen func(w *world, target int32)
		want   string
	}{
		"stalled":                  {func(w *world, target int32) { w.nodes[target].stuck = true }, "no progress"},
		"dead target":              {func(w *world, target int32) { w.stop(target) }, "is down"},
		"full target":              {func(w *world, target int32) { w.nodes[target].otherBytes = 950 * gib }, "out of space"},
		"draining target":          {func(w *world, target int32) { w.ask(balance.Change{Drain: []int32{target}}) }, "is leaving"},
		"failed directory":         {func(w *world, target int32) { w.failDirectory(target, 0) }, "has failed"},
		"another full directory":   {func(w *world, target int32) { w.nodes[target].spareBytes = 990 * gib }, ""},
		"another failed directory": {func(w *world, target int32) { w.failDirectory(target, 1) }, ""},
		"source is back":           {func(w *world, _ int32) { w.start(1) }, "node 1 is back"},
		"late return":              {func(w *world, _ int32) { w.run(12 * time.Minute); w.start(1) }, ""},
		"an older release":         {func(w *world, target int32) { w.nodes[target].silent = true }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 1, map[string]string{"balancer.mode": "repair"}, "", "", "", "", "", "", "")
			for id := int32(3); id <= 7; id++ {
				w.addDirectory(id, 920*gib) // That leaves no room for the replica.
			}
			k := key(w.create("t", -1, -1, 0, 0, []int32{1, 2}), 0)
			w.loads[k].bytes = 30 * gib
			w.stop(1)
			w.run(17 * time.Minute)
			target := w.partition("t", 0).AddingReplicas[0]
			w.assignFirstDirectory(target, k)
			if r := w.status.Running[0]; r.BytesLeft != 27*gib || r.SecondsLeft != (27*tick).Seconds() || r.Bytes != 30*gib {
				t.Errorf("after three ticks of copying: %+v", r)
			}
			test.happen(w, target)
			w.run(time.Hour)
			got := ""
			p := w.partition("t", 0)
			if len(w.cancelled) > 0 {
				got = w.cancelled[0].Reason
			}
			if !strings.Contains(got, test.want) || len(w.cancelled) != min(len(test.want), 1) || len(p.ISR) != 2 || slices.Contains(p.Replicas, target) != (got == "") {
				t.Errorf("cancelled %d moves because %q, want %q; the partition is %+v", len(w.cancelled), got, test.want, p)
			}
		})
	}
}

func TestNewPartitionsAvoidANodeOnlyIfNoDirectoryHasRoom(t *testing.T) {
	w := newWorld(t, 1, nil, "", "", "", "", "")
	w.addDirectory(1, 950*gib)
	for id := int32(2); id <= 4; id++ {
		w.nodes[id].otherBytes = 950 * gib
	}
	w.addDirectory(2, 0)
	w.addDirectory(3, 950*gib)
	w.addDirectory(4, 0)
	w.beat(4, kmsg.BrokerHeartbeatRequest{CordonedLogDirs: [][16]byte{w.nodes[4].dirs[1]}})
	w.step()
	w.create("t", 30, 2, 0, 0)
	for id, hasRoom := range map[int32]bool{1: true, 2: true, 3: false, 4: false, 5: true} {
		if got := w.held(id); (got > 0) != hasRoom {
			t.Errorf("node %d: got %d replicas, and it has room: %t", id, got, hasRoom)
		}
	}
}

func TestARoundTellsTheRoomForMirrors(t *testing.T) {
	w := newWorld(t, 1, nil, "", "")
	w.addDirectory(2, 0)
	w.beat(2, kmsg.BrokerHeartbeatRequest{CordonedLogDirs: [][16]byte{w.nodes[2].dirs[1]}})
	topic := w.create("t", 2, 2, 3*gib, 0)
	id := topic.ID
	state := mirror.Encode(&mirror.Topic{State: mirror.Mirroring, TableBytes: 9 * gib})
	w.apply(rules.Decision{Records: []metarecord.Record{
		&metarecord.ConfigRecord{ResourceType: mirror.ResourceType, ResourceName: mirror.TopicResource(id), Name: mirror.ValueKey, Value: &state},
	}})
	w.step()
	round, _ := w.balancer.Round(w.now, w.image())
	copied := w.loads[key(topic, 0)].bytes + w.loads[key(topic, 1)].bytes
	if room := round.Room; room.CopiedBytes[id] != copied || room.FreeBytes[1] == 0 || room.FreeBytes[2] != room.FreeBytes[1] {
		t.Errorf("got %+v, want %d bytes copied, and no room in the cordoned directory", room, copied)
	}
}

func TestManualPlacementsLastUntilTheyAreReleased(t *testing.T) {
	w := newWorld(t, 1, nil, "a", "b", "a", "b")
	w.create("t", 4, 2, 20*gib, 0)
	w.ask(balance.Change{Replicas: map[string]int{"t": 3}})
	w.step()
	w.ask(balance.Change{Replicas: map[string]int{"t": 0}})
	for i := range int32(4) {
		w.reassign("t", i, 1, 3)
	}
	w.started = nil
	w.run(3 * time.Hour)
	w.wantRest("manual")
	if len(w.started)+len(w.cancelled) > 0 || w.status.Manual["t"] != 4 || w.status.Obstacles[0].Lack != balance.Pinned {
		t.Fatalf("got the moves %+v and the report %+v", w.started, w.status)
	}
	w.ask(balance.Change{Release: []string{"t"}, Pause: new(true)})
	w.run(time.Hour)
	if len(w.started) > 0 || w.status.ShortOfRacks != 4 {
		t.Fatalf("while paused: %+v, %+v", w.started, w.status)
	}
	w.ask(balance.Change{Pause: new(false)})
	w.run(time.Hour)
	w.wantRest()
	if w.status.ShortOfRacks > 0 {
		t.Errorf("%d partitions are short of racks", w.status.ShortOfRacks)
	}
	w.reassign("t", 0, w.partition("t", 0).Replicas...)
	w.handle(&kmsg.DeleteTopicsRequest{Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: new("t")}}})
	w.step()
	w.wantRest()
}

func TestARoundIsCheckedAgainstWhatHappenedMeanwhile(t *testing.T) {
	for name, meanwhile := range map[string]func(*world){
		"a reassignment":  func(w *world) { w.reassign("t", 0, 1, 2) },
		"a smaller ISR":   func(w *world) { w.stop(2) },
		"a fenced target": func(w *world) { w.stop(3) },
		"an undrain":      func(w *world) { w.ask(balance.Change{Undrain: []int32{1}}) },
		"a deleted topic": func(w *world) {
			w.handle(&kmsg.DeleteTopicsRequest{Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: new("t")}}})
		},
		"a changed factor": func(w *world) { w.ask(balance.Change{Replicas: map[string]int{"t": 1}}) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 1, nil, "", "", "")
			w.create("t", -1, -1, gib, 0, []int32{2, 1})
			w.ask(balance.Change{Drain: []int32{1}})
			round, _ := w.balancer.Round(w.now, w.image())
			meanwhile(w)
			w.finish(round)
			if len(round.Start) != 1 || len(w.started) > 0 {
				t.Errorf("of the moves %+v, %d have started; want none of one", round.Start, len(w.started))
			}
		})
	}
}

func TestModes(t *testing.T) {
	w := newWorld(t, 1, nil, "")
	mode := func() balance.Mode { return balancer.SettingsOf(w.static, w.image()).Mode }
	if mode() != balance.Full {
		t.Errorf("a new cluster is in %s", mode())
	}
	w.apply(rules.Decision{Records: []metarecord.Record{
		&metarecord.ConfigRecord{ResourceType: balance.ResourceType, ResourceName: balance.ClusterResource, Name: balance.InitialModeKey},
	}})
	if mode() != balance.Advise {
		t.Errorf("a cluster of an older release is in %s", mode())
	}
	before := w.image()
	w.handle(&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBroker, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "balancer.mode", Value: new("off")}},
	}}})
	if err := w.try(balance.Change{Drain: []int32{1}}); mode() != balance.Off || err == nil || !balancer.IsDue(before, w.image()) {
		t.Errorf("after setting it to off, it is %s, and a drain gives %v", mode(), err)
	}
}

func TestNewPartitions(t *testing.T) {
	w := newWorld(t, 1, map[string]string{"balancer.mode": "off"}, "", "", "")
	w.create("moving", 1, 2, gib, 0)
	w.join("")
	w.reassign("moving", 0, w.partition("moving", 0).Replicas[0], 4)
	w.handle(&kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "moving", Count: 2}}})
	if got := w.partition("moving", 1).Replicas; len(got) != 2 {
		t.Errorf("a partition that was added during a move is on %v, want two nodes", got)
	}
	w.loads[key(w.image().TopicByName("moving"), 1)] = &load{}
	for i := range 41 {
		w.create(fmt.Sprint("single", i), 1, 1+int16(i%2), 0, 0)
	}
	counts := []int{w.held(1), w.held(2), w.held(3), w.held(4)}
	if slices.Max(counts)-slices.Min(counts) > 4 {
		t.Errorf("small topics have left the nodes with %v replicas", counts)
	}
	w.nodes[2].otherBytes = 850 * gib
	w.step()
	before := w.held(2)
	w.create("roomy", 12, 3, 0, 0)
	if w.held(2) != before {
		t.Error("a nearly full node has got new partitions")
	}
	w.create("everywhere", 1, 4, 0, 0)
	if w.held(2) != before+1 {
		t.Error("a topic that needs the nearly full node has not got it")
	}
}

func TestReplicasOnCordonedNodesCanBeReplacedOneAtATime(t *testing.T) {
	w := newWorld(t, 1, nil, "", "", "", "")
	w.create("t", -1, -1, 0, 0, []int32{1, 2})
	for _, id := range []int32{1, 2, 4} {
		w.beat(id, kmsg.BrokerHeartbeatRequest{CordonedLogDirs: [][16]byte{w.nodes[id].dirs[0]}})
	}
	if onto, beside := w.reassign("t", 0, 4, 2), w.reassign("t", 0, 3, 2); onto != errcode.InvalidReplicaAssignment || beside != errcode.None {
		t.Errorf("onto a cordoned node: %s; beside one: %s", onto.Name(), beside.Name())
	}
}

// BenchmarkRound includes building the planner's input, for 100 nodes and 200,000 replicas while ten nodes are being filled. Only
// the time on the event loop can delay a heartbeat.
func BenchmarkRound(b *testing.B) {
	w := newWorld(b, 1, map[string]string{"balancer.join.delay.ms": "0"})
	for i := range 100 {
		w.join(fmt.Sprint(i % 3))
		if i == 89 {
			for topic := range 667 {
				w.create(fmt.Sprint("t", topic), 100, 3, float64(rand.IntN(200)*mib), mib/10)
			}
		}
	}
	var onLoop time.Duration
	for b.Loop() {
		b.StopTimer()
		for _, node := range w.image().Brokers() {
			w.balancer.Report(w.now, w.report(node))
		}
		b.StartTimer()
		round, _ := w.balancer.Round(w.now, w.image())
		begin := time.Now()
		w.finish(round)
		onLoop = max(onLoop, time.Since(begin))
	}
	if len(w.image().Config(metadata.ResourceBalancer, balance.MovesResource)) == 0 {
		b.Error("no move has started")
	}
	b.ReportMetric(onLoop.Seconds()*1000, "ms-on-loop")
}
