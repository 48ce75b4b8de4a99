package console

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/extensions/report"
)

// This file has the page of the balancer, which moves replicas between nodes. It computes the geometry of an SVG picture: a bar for
// each node's load, now and after the planned moves, and an arc for the running moves between two nodes.

// shownMoves bounds the list of planned moves.
const shownMoves = 50

// The picture of the nodes, in the units of its viewBox. Columns stand on the floor, and moves are arcs above them.
const (
	pictureWidth, minColumnWidth = 960.0, 64.0
	maxBarWidth                  = 72.0
	arcsHeight, barsHeight       = 84.0, 150.0
	barsTop                      = arcsHeight + 22
	floorY                       = barsTop + barsHeight
)

// measure is what the height of the columns shows.
type measure struct {
	Name, Title string
	of          func(balance.Load) float64
	format      func(any) string
}

func measures() []measure {
	return []measure{
		{"replicas", "Replicas", func(l balance.Load) float64 { return float64(l.Replicas) }, formatCount},
		{"bytes", "Data", func(l balance.Load) float64 { return float64(l.Bytes) }, formatBytes},
		{"leaders", "Preferred leaders", func(l balance.Load) float64 { return float64(l.Leaders) }, formatCount},
		{"traffic", "Traffic as preferred leader", func(l balance.Load) float64 { return l.LeaderBytesPerSec }, formatByteRate},
	}
}

// picture has the geometry that the template draws.
type picture struct {
	Width, Floor, BarWidth float64
	Columns                []column
	Racks                  []rackSpan
	Arcs                   []arc
}

// column is a node. Its bar is solid up to what stays, and outlined up to what it gains or loses.
type column struct {
	balance.NodeBalance
	Tone, Value, Description string
	Center, Left             float64
	Kept, Changed            span
	Gains                    bool
	ShareY, ValueY           float64
}

type span struct{ Y, Height float64 }

type rackSpan struct {
	Name                string
	Left, Center, Right float64
}

// arc stands for all running moves from one node to another.
type arc struct {
	Path, Description string
	Width             float64
}

func balancer(r *request) (*page, error) {
	status, err := r.admin.Balancer(r.Context(), nil, shownMoves)
	if err != nil {
		return nil, err
	}
	all := measures()
	shown := all[max(0, slices.IndexFunc(all, func(m measure) bool { return m.Name == r.FormValue("show") }))]
	planned := lists.Sum(status.Planned, func(t balance.Total) int { return t.Moves })
	return &page{Template: "balance", Title: "Balance", Data: fields{
		"Status": status, "Planned": planned, "Running": paginate(r, status.Running, nil), "Picture": draw(&status, shown),
		"BytesToCopy": status.BytesToCopy(), "Measures": all, "Shown": shown, "May": r.clusterRights(),
	}}, nil
}

// balancerIs reports whether the balancer is known to be paused, or known to run.
func (r *request) balancerIs(paused bool) bool {
	status, err := report.Balancer.Get(r.Context(), r.kafka, report.BalancerQuery{})
	return err == nil && len(status.Rows) > 0 && status.Rows[0].Paused == paused
}

func pauseBalancer(r *request) (*page, error) {
	if r.balancerIs(true) {
		return r.unchanged("/balance")
	}
	_, err := r.admin.ChangeBalancer(r.Context(), balance.Change{Pause: new(true)})
	return r.done(err, "/balance", "The balancer is paused. Running moves go on to their end.")
}

func resumeBalancer(r *request) (*page, error) {
	if r.balancerIs(false) {
		return r.unchanged("/balance")
	}
	_, err := r.admin.ChangeBalancer(r.Context(), balance.Change{Pause: new(false)})
	return r.done(err, "/balance", "The balancer has resumed.")
}

// draw lays out the nodes from left to right, grouped by rack. In SVG, y grows downward, so a larger load has a smaller y.
func draw(status *balance.Status, m measure) picture {
	nodes := slices.Clone(status.Nodes)
	slices.SortStableFunc(nodes, func(a, b balance.NodeBalance) int { return cmp.Compare(a.Rack, b.Rack) })
	width := max(minColumnWidth, pictureWidth/float64(max(1, len(nodes))))
	p := picture{Width: max(pictureWidth, width*float64(len(nodes))), Floor: floorY, BarWidth: min(maxBarWidth, width*0.6)}
	most := 0.0
	for _, n := range nodes {
		most = max(most, m.of(n.Now), m.of(n.After), m.of(n.Share))
	}
	y := func(l balance.Load) float64 { return floorY - barsHeight*share(m.of(l), most) }
	centers := map[int32]float64{}
	for i, n := range nodes {
		left := width * float64(i)
		center := width * (float64(i) + 0.5)
		now := y(n.Now)
		after := y(n.After)
		low := max(now, after)
		high := min(now, after)
		centers[n.ID] = center
		value := m.format(m.of(n.Now))
		if then := m.format(m.of(n.After)); then != value && width >= 2*minColumnWidth {
			value += " to " + then
		}
		p.Columns = append(p.Columns, column{
			NodeBalance: n, Tone: nodeTone(n.State), Value: value, Center: center, Left: center - p.BarWidth/2,
			Kept: span{low, floorY - low}, Changed: span{high, low - high}, Gains: after < now, ShareY: y(n.Share), ValueY: min(high, y(n.Share)) - 7,
			Description: fmt.Sprintf("Node %d, %s: %s now, %s after the planned moves, %s if all were even",
				n.ID, n.ShownState(), m.format(m.of(n.Now)), m.format(m.of(n.After)), m.format(m.of(n.Share))),
		})
		if n.Rack == "" {
			continue
		}
		if i == 0 || nodes[i-1].Rack != n.Rack {
			p.Racks = append(p.Racks, rackSpan{Name: n.Rack, Left: left + 8})
		}
		rack := &p.Racks[len(p.Racks)-1]
		rack.Right = left + width - 8
		rack.Center = (rack.Left + rack.Right) / 2
	}
	p.Arcs = arcsOf(status.Running, centers, p.Width)
	return p
}

func nodeTone(state balance.NodeState) string {
	switch state {
	case balance.NodeDead, balance.NodeDown:
		return "critical"
	case balance.NodeLeaving, balance.NodeCordoned:
		return "warning"
	default:
		return "info"
	}
}

// arcsOf draws a move from the node that loses the replica, or else from the preferred leader. One between a node's disks is a loop.
func arcsOf(running []balance.Running, centers map[int32]float64, width float64) (arcs []arc) {
	between := map[[2]int32][]balance.Running{}
	for _, r := range running {
		to, copies := r.Target()
		from, removes := r.Source()
		if !removes && len(r.From) > 0 {
			from = r.From[0]
		}
		if copies {
			between[[2]int32{from, to}] = append(between[[2]int32{from, to}], r)
		}
	}
	for _, pair := range slices.SortedFunc(maps.Keys(between), func(a, b [2]int32) int { return slices.Compare(a[:], b[:]) }) {
		left := lists.Sum(between[pair], func(r balance.Running) int64 { return r.BytesLeft })
		from := centers[pair[0]]
		to := centers[pair[1]]
		distance := max(from-to, to-from) / width
		// Arcs from different sources end beside each other.
		to += (from - to) / width * 40
		if from == to {
			from -= 14
			to += 14
		}
		top := arcsHeight - (arcsHeight+20)*(0.45+0.55*distance)
		arcs = append(arcs, arc{
			Path:        fmt.Sprintf("M%.1f %.1fC%.1[1]f %.1[3]f %.1[4]f %.1[3]f %.1[4]f %.1[2]f", from, arcsHeight, top, to),
			Width:       1 + 0.5*float64(min(5, len(between[pair]))),
			Description: fmt.Sprintf("%s from node %d to node %d, %s left", plural(len(between[pair]), "move"), pair[0], pair[1], formatBytes(left)),
		})
	}
	return arcs
}
