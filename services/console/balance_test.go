package console

import (
	"slices"
	"testing"

	"chancery.example/chancery.git/services/extensions/balance"
)

func TestPictureOfTheBalance(t *testing.T) {
	replicas := func(n int) balance.Load { return balance.Load{Replicas: n} }
	move := func(from, to []int32) balance.Running {
		return balance.Running{Move: balance.Move{From: from, To: to}, BytesLeft: 1024}
	}
	status := &balance.Status{
		Plan: balance.Plan{Nodes: []balance.NodeBalance{
			{ID: 1, Rack: "a", Now: replicas(10), After: replicas(5)}, {ID: 2, Rack: "b", Now: replicas(10), After: replicas(10)}, {ID: 3, Rack: "a", After: replicas(5)},
		}},
		Running: []balance.Running{move([]int32{2, 1}, []int32{2, 3}), move([]int32{1, 2}, []int32{3, 2}), move([]int32{2}, []int32{2, 3}), move([]int32{1, 2}, []int32{2, 1})},
	}
	p := draw(status, measures()[0])
	if loses, gains := p.Columns[0], p.Columns[1]; len(p.Racks) != 2 || gains.ID != 3 || !gains.Gains || loses.Gains ||
		gains.Kept.Height != 0 || gains.Changed.Height != barsHeight/2 || loses.Kept.Height != barsHeight/2 || loses.Changed.Y != barsTop {
		t.Errorf("got %+v, want node 3 beside node 1 in its rack, and gaining half of that one's height", p)
	}
	var arcs []string
	for _, a := range p.Arcs {
		arcs = append(arcs, a.Description)
	}
	if want := []string{"2 moves from node 1 to node 3, 2 KiB left", "1 move from node 2 to node 3, 1 KiB left"}; !slices.Equal(arcs, want) {
		t.Errorf("got the arcs %q, want %q", arcs, want)
	}
	if idle := draw(status, measures()[3]).Columns[0]; idle.Kept != (span{floorY, 0}) {
		t.Errorf("without traffic got %+v, want an empty column", idle.Kept)
	}
}
