package planner

import "slices"

const (
	// brimFill is how full a repair may make a directory, unless Settings.DiskHigh is above it.
	brimFill = 0.9
	// sameFill is the difference between two directories' fill that counts as none.
	sameFill = 0.02
)

// dir is a directory of known size, with what running and planned moves do to it.
type dir struct {
	*Dir
	*reservation
	node *node
	// forecast is balancer.disk.forecast.ms in seconds.
	forecast float64
}

// reservation is what running and planned moves bring to a directory and take from it. growthPerSec is the growth, in bytes, of the
// replicas that the directory will hold afterwards.
type reservation struct{ arrivingBytes, departingBytes, growthPerSec float64 }

func (n *node) capacity() (bytes float64) {
	for _, d := range n.dirs {
		bytes += float64(d.TotalBytes)
	}
	return bytes
}

// fill is the used part of the directory now.
func (d *dir) fill() float64 { return 1 - float64(d.FreeBytes)/float64(d.TotalBytes) }

// peak is the directory's fill once all arriving replicas and p have been copied to it. Departing replicas are not subtracted,
// because their files are deleted only later: the space of a source is never promised to another move.
func (d *dir) peak(p *part) float64 {
	return d.fill() + (d.arrivingBytes+float64(p.SizeBytes))/float64(d.TotalBytes)
}

// forecastWith is peak with the growth until the end of the forecast.
func (d *dir) forecastWith(p *part) float64 {
	return d.peak(p) + max(d.growthPerSec+p.GrowthBytesPerSec, 0)*d.forecast/float64(d.TotalBytes)
}

// expectedFill is the directory's fill at the end of the forecast, when all moves have ended and the old files are deleted.
func (d *dir) expectedFill() float64 {
	return d.fill() + (d.arrivingBytes-d.departingBytes-float64(d.FreeingBytes)+max(d.growthPerSec, 0)*d.forecast)/float64(d.TotalBytes)
}

// arrive reserves space for a replica, and leave notes that one departs. A sign of -1 takes an earlier call back.
func (d *dir) arrive(p *part, sign float64) {
	d.arrivingBytes += sign * float64(p.SizeBytes)
	d.growthPerSec += sign * p.GrowthBytesPerSec
}

func (d *dir) leave(p *part, sign float64) {
	d.departingBytes += sign * float64(p.SizeBytes)
	d.growthPerSec -= sign * p.GrowthBytesPerSec
}

// roomiest returns the directory in which the node would put a new replica: the one with the most free bytes after reservations.
// It passes over except and cordoned directories, and returns nil if no other is known.
func (n *node) roomiest(except *dir) (best *dir) {
	for _, d := range n.dirs {
		if !d.Cordoned && d != except && (best == nil || float64(d.FreeBytes)-d.arrivingBytes > float64(best.FreeBytes)-best.arrivingBytes) {
			best = d
		}
	}
	return best
}

// dirOn returns the directory of a replica that exists, or nil.
func (p *part) dirOn(n *node) *dir {
	i := slices.Index(p.Replicas, n.ID)
	if i < 0 {
		return nil
	}
	hasNoChoice := len(p.Dirs) == 0 && len(n.dirs) == 1 // The metadata names no directory, but the node has only one.
	for _, d := range n.dirs {
		if hasNoChoice || (i < len(p.Dirs) && p.Dirs[i] == d.ID) {
			return d
		}
	}
	return nil
}

// occupy accounts for a replica that exists, and for the running move that adds, removes or relocates it.
func (p *part) occupy(n *node) {
	d := p.dirOn(n)
	if slices.Contains(p.Adding, n.ID) {
		if d == nil {
			d = n.roomiest(nil)
		}
		if d != nil {
			d.arrive(p, 1)
		}
		return
	}
	if d == nil {
		return
	}
	d.growthPerSec += p.GrowthBytesPerSec
	relocating := p.Mark != nil && p.Mark.Dir != nil && p.Mark.Dir.Node == n.ID
	if relocating || slices.Contains(p.Removing, n.ID) {
		d.leave(p, 1)
	}
	for _, target := range n.dirs {
		if relocating && target.ID == p.Mark.Dir.Directory() {
			target.arrive(p, 1)
		}
	}
}

// reserve accounts for a replica that the plan adds, or puts back.
func (p *part) reserve(n *node) {
	if d := p.dirOn(n); d != nil {
		d.leave(p, -1)
	} else if d := n.roomiest(nil); d != nil {
		d.arrive(p, 1)
		p.reserved = append(p.reserved, d)
	}
}

// vacate is the inverse of reserve.
func (p *part) vacate(n *node) {
	if i := slices.IndexFunc(p.reserved, func(d *dir) bool { return d.node == n }); i >= 0 {
		p.reserved[i].arrive(p, -1)
		p.reserved = slices.Delete(p.reserved, i, i+1)
	} else if d := p.dirOn(n); d != nil {
		d.leave(p, 1)
	}
}

// fits reports whether a node has space for a replica at all.
func (pl *planner) fits(p *part, to *node) bool {
	d := to.roomiest(nil)
	return d == nil || d.peak(p) <= max(brimFill, pl.settings.DiskHigh)
}

// fitsEasily reports whether a replica can go to a node without causing a later move for space. That is so if the target directory
// stays below Settings.DiskLow, or else gets no fuller than the directory that the replica leaves. So evening out does not undo relief,
// and still works when all disks are rather full. from is nil for an additional replica.
func (pl *planner) fitsEasily(p *part, from, to *node) bool {
	d := to.roomiest(nil)
	if d == nil || d.forecastWith(p) <= pl.settings.DiskLow {
		return true
	}
	if from == nil || !pl.fits(p, to) {
		return false
	}
	source := p.dirOn(from)
	return source != nil && d.forecastWith(p) <= source.expectedFill()+sameFill
}
