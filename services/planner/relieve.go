package planner

import (
	"cmp"
	"fmt"
	"slices"

	"chancery.example/chancery.git/services/extensions/balance"
)

const (
	// In its first pass, relieve skips a replica that would free more than is needed plus this fraction of the directory.
	// So a huge replica moves only if the smaller ones are not enough.
	overshoot = 0.05
	// A replica is not worth moving if it frees less than minRelief of what its directory has to lose.
	minRelief = 1e-4
)

// relieveDisks moves replicas off the directories that are, or will be, too full. The fullest goes first.
func (pl *planner) relieveDisks() {
	var pressed []*dir
	for _, n := range pl.nodes {
		for _, d := range n.dirs {
			fill := d.expectedFill()
			needsRelief := fill >= pl.settings.DiskHigh || (d.Relieving && fill > pl.settings.DiskLow)
			if needsRelief && !n.Down && !n.Draining {
				pressed = append(pressed, d)
			}
		}
	}
	slices.SortStableFunc(pressed, func(a, b *dir) int { return cmp.Compare(b.expectedFill(), a.expectedFill()) })
	for _, d := range pressed {
		pl.relieve(d)
	}
}

// relieve moves replicas off a directory until it is down to Settings.DiskLow. It is greedy: it prefers the replicas that the last plan
// moved, then those outside their cooldown, and then those that free the most space for each byte that is copied.
func (pl *planner) relieve(d *dir) {
	relief := func(p *part) float64 {
		return (float64(p.SizeBytes) + max(p.GrowthBytesPerSec, 0)*d.forecast) / float64(d.TotalBytes)
	}
	need := func() float64 { return d.expectedFill() - pl.settings.DiskLow }
	var parts []*part
	for _, p := range d.node.parts {
		if p.isOn(d.node) && p.dirOn(d.node) == d && p.Leader >= 0 && !p.IsReassigning() && p.Mark == nil && relief(p) > minRelief*need() {
			parts = append(parts, p)
		}
	}
	perByte := func(p *part) float64 { return relief(p) / (float64(p.CopyBytes()) + moveOverheadBytes) }
	slices.SortStableFunc(parts, func(a, b *part) int {
		return cmp.Or(preferTrue(a.Intended != nil, b.Intended != nil), preferTrue(!a.Resting, !b.Resting), cmp.Compare(perByte(b), perByte(a)))
	})
	reason := fmt.Sprintf("%s on node %d is %.0f%% full", d.Path, d.node.ID, 100*d.fill())
	if d.fill() < pl.settings.DiskHigh && d.expectedFill() >= pl.settings.DiskHigh {
		reason += fmt.Sprintf(", and would pass %.0f%% within %s", 100*pl.settings.DiskHigh, pl.settings.DiskForecast)
	}
	urgency := balance.Normal
	if d.fill() >= brimFill {
		urgency = balance.High
	}
	// Nothing is searched for if even an empty replica has nowhere to go, which is the state of a cluster that is full everywhere.
	anywhere := slices.ContainsFunc(pl.nodes, func(n *node) bool {
		to := n.roomiest(d)
		return !n.Down && (len(n.dirs) == 0 || (to != nil && pl.takesRelief(&part{Partition: &Partition{}}, d, to)))
	})
	planned := len(pl.out.Moves)
	for _, limit := range []float64{overshoot, 1} {
		for _, p := range parts {
			if anywhere && need() > 0 && !p.planned && float64(p.SizeBytes)/float64(d.TotalBytes) <= need()+limit {
				pl.moveOff(p, d, urgency, reason)
			}
		}
	}
	if len(pl.out.Moves) > planned {
		pl.out.Relieving = append(pl.out.Relieving, d.ID)
	}
	if d.fill() >= pl.settings.DiskHigh && d.expectedFill() >= pl.settings.DiskHigh {
		pl.obstacles.add(balance.Disk, balance.LackSpace, nil, fmt.Sprintf(
			"%s on node %d is %.0f%% full, and no directory that may take its replicas has space; add a node or a disk, or delete records",
			d.Path, d.node.ID, 100*d.fill()))
	}
}

// takesRelief reports whether a replica may go from a full directory to another. The target must stay below the middle between the low
// and the high mark, or the replica would soon have to move again. If the source is nearly out of space, the target's growth is ignored.
func (pl *planner) takesRelief(p *part, from, to *dir) bool {
	limit := (pl.settings.DiskLow + pl.settings.DiskHigh) / 2
	isUrgent := from.fill() >= max(brimFill, pl.settings.DiskHigh)
	return to.forecastWith(p) <= limit || (isUrgent && to.peak(p) <= limit)
}

// moveOff moves a replica to another directory of its node, or else to another node.
func (pl *planner) moveOff(p *part, d *dir, urgency balance.Urgency, reason string) {
	from := d.node
	if to := from.roomiest(d); to != nil && pl.takesRelief(p, d, to) {
		d.leave(p, 1)
		to.arrive(p, 1)
		m := pl.emit(p, p.at, balance.Disk, urgency, reason)
		m.Dir = &balance.DirMove{Node: from.ID, ID: to.ID.String(), Path: to.Path}
		m.Bytes = p.SizeBytes
		return
	}
	to := pl.bestTarget(p, from, func(n *node) bool {
		target := n.roomiest(nil)
		return keepsRacks(p.at, from, n) && (target == nil || pl.takesRelief(p, d, target))
	})
	if to != nil {
		pl.move(p, p.withFitLeader(replaced(p.at, from, to)), balance.Disk, urgency, reason)
	}
}
