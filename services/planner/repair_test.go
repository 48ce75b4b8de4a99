package planner

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/kafka/uuid"
)

func TestADrainingOrDeadNodeIsEmptiedWithinItsRack(t *testing.T) {
	forSeeds(t, 40, func(t *testing.T, random *rand.Rand) {
		c := clusterOf("a", "b", "c", "a", "b", "c", "a", "b", "c")
		c.addTopics(random, 4, 3)
		id := int32(1 + random.IntN(9))
		goal := balance.Drain
		if random.IntN(2) == 0 {
			c.node(id).Draining = true
		} else {
			c.stop(id, time.Hour)
			goal = balance.Rebuild
		}
		if random.IntN(2) == 0 {
			for i := range c.Nodes {
				c.Nodes[i].Dirs = nil
			}
		}
		d := Decide(c, settings(balance.Repair), Options{})
		moves := startable(d.Moves)
		copying := slices.IndexFunc(moves, func(m balance.Move) bool { return m.Bytes > 0 })
		if len(d.Obstacles) > 0 || slices.ContainsFunc(moves, func(m balance.Move) bool { return m.Goal != goal }) || len(moves)-copying != d.Nodes[id-1].Now.Replicas {
			t.Fatalf("got %d moves after %d changes of leader for %+v, and %+v", len(moves)-copying, copying, d.Nodes[id-1], d.Obstacles)
		}
		if leaders := d.Nodes[id-1].Now.Leaders; goal == balance.Drain && copying != leaders {
			t.Errorf("it gives up %d of its %d leaders first", copying, leaders)
		}
		c.carryOut(t, moves)
		for p := range c.partitions {
			if slices.Contains(p.Replicas, id) || c.racksUsed(p.Replicas) != 3 {
				t.Fatalf("a partition is on %v after node %d has gone", p.Replicas, id)
			}
		}
	})
}

func TestTheMostEndangeredAreRebuiltFirst(t *testing.T) {
	c := clusterOf("", "", "", "", "")
	c.assign("safe", []int32{1, 2, 3, 4})
	c.assign("plain", []int32{1, 2, 3})
	c.assign("internal", []int32{1, 2, 3}).Internal = true
	c.assign("last copy", []int32{1, 2})
	c.assign("offline", []int32{1})
	c.stop(1, time.Hour)
	d := Decide(c, settings(balance.Repair), Options{})
	var got []string
	for _, m := range startable(d.Moves) {
		got = append(got, m.Topic+" "+string(m.Urgency))
	}
	if want := []string{"last copy high", "internal high", "plain high", "safe normal"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if len(d.Obstacles) != 1 || d.Obstacles[0].Lack != balance.LackLeader || d.Obstacles[0].Examples[0] != "offline-0" {
		t.Errorf("got the obstacles %+v, want the offline partition", d.Obstacles)
	}
}

func TestNothingMovesWhileNodesMayReturn(t *testing.T) {
	for name, test := range map[string]struct {
		down  []int32
		since time.Duration
		want  string
	}{
		"a restart":         {[]int32{2}, time.Minute, "node 2 is down, and may be restarting"},
		"between restarts":  {nil, 0, "node 5 has been seen up for less than 1m0s"},
		"a rack":            {[]int32{1, 4}, time.Hour, "all 2 nodes of rack a are down"},
		"more than a third": {[]int32{1, 2, 3}, time.Hour, "3 of 7 nodes are down"},
	} {
		t.Run(name, func(t *testing.T) {
			c := clusterOf("a", "b", "c", "a", "b", "c")
			c.stripe("t", 36, 3, 0)
			c.assign("one rack", []int32{3, 6})
			c.join("b")
			c.node(5).For = time.Second
			for _, id := range test.down {
				c.stop(id, test.since)
			}
			d := Decide(c, settings(balance.Full), due(allMeasures))
			if len(d.Moves) > 0 || !d.Pools[nodepool.Default].Held || !slices.ContainsFunc(d.Obstacles, func(o balance.Obstacle) bool { return strings.HasPrefix(o.Text, test.want) }) {
				t.Errorf("got %d moves and %+v, want none because %s", len(d.Moves), d.Obstacles, test.want)
			}
		})
	}
}

func TestModesStartTheirGoals(t *testing.T) {
	c := clusterOf("a", "b", "a", "b", "a", "b")
	c.assign("dead", []int32{1, 2})
	c.assign("leaving", []int32{3, 4})
	c.assign("one rack", []int32{2, 6})
	c.assign("grows", []int32{5}).TargetReplicas = 2
	c.stop(1, time.Hour)
	c.node(4).Draining = true
	for mode, want := range map[balance.Mode][]balance.Goal{balance.Off: nil, balance.Advise: {balance.Drain, balance.Replicas}, balance.Repair: {balance.Rebuild, balance.Drain, balance.Replicas, balance.Racks}} {
		var got []balance.Goal
		all := Decide(c, settings(mode), Options{}).Moves
		for _, m := range startable(all) {
			got = append(got, m.Goal)
		}
		if !slices.Equal(got, want) || mode != balance.Off && len(all) != 4 {
			t.Errorf("%s starts %v of %d moves, want %v", mode, got, len(all), want)
		}
	}
	if moves := Decide(c, settings(balance.Full), Options{Paused: true}).Moves; len(moves) == 0 || len(startable(moves)) > 0 {
		t.Errorf("while paused: %+v", moves)
	}
}

func TestReplicationFactorsUseAllRacks(t *testing.T) {
	c := clusterOf("a", "b", "c", "a", "b", "c")
	c.stripe("t", 24, 1, 0)
	for _, target := range []int{3, 5, 2} {
		c.Topics[0].TargetReplicas = target
		c.carryOut(t, Decide(c, settings(balance.Advise), Options{}).Moves)
		for p := range c.partitions {
			if len(p.Replicas) != target || c.racksUsed(p.Replicas) != min(target, 3) {
				t.Fatalf("a partition is on %v, want %d replicas in %d racks", p.Replicas, target, min(target, 3))
			}
		}
		if fewest, most := c.extremes(&c.Topics[0], byReplicas); most-fewest > 2 {
			t.Errorf("with %d replicas, nodes have %v to %v", target, fewest, most)
		}
	}
}

func TestWhatCannotSucceedIsRefused(t *testing.T) {
	drain := func(ids ...int32) balance.Change { return balance.Change{Drain: ids} }
	for name, test := range map[string]struct {
		prepare func(*Cluster)
		change  balance.Change
		want    string
	}{
		"possible":           {nil, drain(4), ""},
		"too few nodes":      {nil, drain(1, 4, 5), "factor is 3, and the number of usable nodes is 2"},
		"a rack":             {nil, drain(3), "rack c would have no node left"},
		"fewer racks asked":  {nil, balance.Change{Drain: []int32{3}, AllowFewerRacks: true}, ""},
		"no space":           {func(c *Cluster) { c.node(1).use(9 * tib) }, drain(4), "no space for the replicas of node 4 on node 1 in rack a"},
		"cordoned":           {func(c *Cluster) { c.node(1).Cordoned = true }, drain(4), "rack a would have no node left"},
		"only restarting":    {func(c *Cluster) { c.stop(1, time.Second) }, drain(4), ""},
		"too many replicas":  {nil, balance.Change{Replicas: map[string]int{"t": 6}}, "factor is 6, and the number of usable nodes is 5"},
		"unknown node":       {nil, drain(9), "there is no node 9"},
		"unknown by a name":  {nil, balance.Change{Drain: []int32{9}, By: "helm"}, ""},
		"unknown topic":      {nil, balance.Change{Release: []string{"x"}}, `there is no topic "x"`},
		"drained, undrained": {nil, balance.Change{Drain: []int32{4}, Undrain: []int32{4}}, "at once"},
	} {
		t.Run(name, func(t *testing.T) {
			c := clusterOf("a", "b", "c", "a", "b")
			c.assign("t", []int32{1, 2, 3}, []int32{4, 5, 3}, []int32{3, 4, 2}).weigh(rand.New(rand.NewPCG(1, 1)), gib, 0)
			if test.prepare != nil {
				test.prepare(c)
			}
			got := ""
			if _, refusal, err := Try(c, settings(balance.Advise), Options{}, balance.Preview{Change: test.change}); refusal != nil {
				got = errcode.Text(refusal)
			} else if err != nil {
				got = errcode.Text(err)
			}
			if !strings.Contains(got, test.want) || (got == "") != (test.want == "") {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}

func TestAReplacementNodeGetsLeadersToo(t *testing.T) {
	c := clusterOf("", "", "")
	c.stripe("t", 3, 2, 0)
	d, refusal, err := Try(c, settings(balance.Full), Options{}, balance.Preview{Change: balance.Change{Drain: []int32{3}}, AddNodes: []string{""}})
	if refusal != nil || err != nil {
		t.Fatal(refusal, err)
	}
	for _, n := range d.Nodes {
		if want := (balance.Load{Replicas: 2, Leaders: 1}); n.ID != 3 && n.After != want || n.Imagined != (n.ID == 4) {
			t.Errorf("got %+v, want %+v afterwards", n, want)
		}
	}
}

func TestProposeDoesOnlyWhatIsAsked(t *testing.T) {
	c := clusterOf("", "", "", "", "")
	c.assign("a", slices.Repeat([][]int32{{1, 2}}, 10)...)
	c.assign("b", slices.Repeat([][]int32{{3, 2}}, 10)...)
	plan, err := Propose(c, balance.Preview{Change: balance.Change{Drain: []int32{1}}})
	if moves := plan.Reassignments(); err != nil || len(moves) != 10 || slices.ContainsFunc(moves, func(m balance.Move) bool {
		return m.Topic != "a" || !slices.Equal(m.From, []int32{1, 2}) || slices.Contains(m.To, 1)
	}) {
		t.Errorf("drain: %+v, %v", moves, err)
	}
	c.stop(5, 0)
	plan, err = Propose(c, balance.Preview{Change: balance.Change{Balance: new(true), Topics: []string{"b"}}})
	c.carryOut(t, plan.Moves)
	c.Nodes = c.Nodes[:4]
	if fewest, most := c.extremes(c.topic("b"), byReplicas); err != nil || most != fewest || slices.ContainsFunc(plan.Moves, func(m balance.Move) bool { return m.Topic != "b" }) {
		t.Errorf("balance of b: nodes have %v to %v after %+v, %v", fewest, most, plan.Moves, err)
	}
}

func TestAFullDirectoryIsRelieved(t *testing.T) {
	// Node 1 has 17 partitions of a twentieth of its directory each.
	build := func() *Cluster {
		c := clusterOf("", "")
		c.assign("t", slices.Repeat([][]int32{{1}}, 17)...)
		for p := range c.partitions {
			p.SizeBytes = tib / 2
			p.Dirs = []uuid.UUID{c.Nodes[0].Dirs[0].ID}
			p.Manual = true
			c.node(1).use(p.SizeBytes)
		}
		return c
	}
	// The least full of these is too small for a partition, and the largest is the fullest. The last has room for two.
	mixed := []Dir{
		{ID: uuid.UUID{0: 6}, TotalBytes: tib / 4, FreeBytes: tib / 4},
		{ID: uuid.UUID{0: 7}, TotalBytes: 8 * tib, FreeBytes: 8 * tib, Cordoned: true},
		{ID: uuid.UUID{0: 8}, TotalBytes: 12 * tib, FreeBytes: 5 * tib / 2},
		{ID: uuid.UUID{0: 9}, TotalBytes: 10 * tib, FreeBytes: 7 * tib / 2},
	}
	for name, test := range map[string]struct {
		prepare               func(*Cluster)
		within, away, stopped int
	}{
		"to another node":   {func(*Cluster) {}, 0, 3, 0},
		"within the node":   {func(c *Cluster) { c.Nodes[0].Dirs = slices.Concat(mixed, c.Nodes[0].Dirs) }, 2, 1, 0},
		"to mixed disks":    {func(c *Cluster) { c.Nodes[1].Dirs = mixed }, 0, 2, 0},
		"nowhere":           {func(c *Cluster) { c.node(2).use(15 * tib / 2) }, 0, 0, 1},
		"below the mark":    {func(c *Cluster) { c.node(1).use(-tib) }, 0, 0, 0},
		"on the way down":   {func(c *Cluster) { c.node(1).use(-tib); c.Nodes[0].Dirs[0].Relieving = true }, 0, 1, 0},
		"awaiting deletion": {func(c *Cluster) { c.Nodes[0].Dirs[0].FreeingBytes = 3 * tib / 2 }, 0, 0, 0},
		"within the hour": {func(c *Cluster) {
			c.node(1).use(-2 * tib)
			c.Topics[0].Partitions[7].GrowthBytesPerSec = 2.0 * tib / 3600
		}, 0, 1, 0},
	} {
		t.Run(name, func(t *testing.T) {
			c := build()
			test.prepare(c)
			d := Decide(c, settings(balance.Repair), Options{})
			within := 0
			away := 0
			for _, m := range d.Moves {
				if m.Dir != nil {
					within++
				} else {
					away++
				}
			}
			if within != test.within || away != test.away || len(d.Obstacles) != test.stopped {
				t.Errorf("got %+v and %+v, want %d moves within the node, %d away and %d obstacles", d.Moves, d.Obstacles, test.within, test.away, test.stopped)
			}
		})
	}
}
