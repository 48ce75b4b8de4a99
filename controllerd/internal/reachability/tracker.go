// Package reachability decides which reports mean a broken path, and which members to avoid for that.
// It is pure, and must never make a record: the rules move the work.
package reachability

import (
	"maps"
	"slices"
	"time"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/base/backoff"
	"chancery.example/chancery.git/services/cluster/metadata"
)

// A path leads from one member of the cluster, the caller, to another, the callee. Callers report the paths that they find broken, and a
// path goes through these states. It is up until a report has settled, which means that it has stood for pathSettleTime. It is then down
// until the caller withdraws the report, and then on probation, until it has worked for long enough to be up again. A report during
// probation is a relapse, and takes the path down at once.

const (
	// pathSettleTime lets all callers report a fault before anybody is blamed for it, and lets them withdraw their reports of a
	// process that was only paused.
	pathSettleTime = 2 * time.Second
	// pathReportLife is how long a report counts unless it is repeated.
	pathReportLife = 10 * time.Second
	// minProbation is how long a repaired path must work before it is relied on. The time doubles with each relapse, up to
	// maxProbation, and starts over when the path has been up for relapseMemory.
	minProbation  = 15 * time.Second
	maxProbation  = 4 * time.Minute
	relapseMemory = 10 * time.Minute
)

// pathHistory is what the controller knows about a path that has been reported.
type pathHistory struct {
	state metadata.PathState
	// epochs are those of the caller and the callee: what is known ends when one of them restarts.
	epochs [2]int64
	// reported is when the caller last reported the path; zero once it has withdrawn the report.
	reported time.Time
	// since is when the path entered its state, or began to be suspected while it is still up.
	since     time.Time
	probation time.Duration
}

// Tracker remembers the paths that have been reported.
type Tracker struct {
	paths map[metadata.Path]*pathHistory
}

// Members is what is known about the ends of the paths at one moment.
type Members struct {
	Image    metadata.Reader
	Now      time.Time
	Sessions interface {
		IsQuiet(metadata.Member, time.Time) bool
	}
	IsRunning func(metadata.Member) bool
}

// Resume takes over the paths that the last controller knew.
func Resume(image metadata.Reader, now time.Time) *Tracker {
	t := &Tracker{paths: map[metadata.Path]*pathHistory{}}
	for path, state := range image.Reachability().States {
		h := &pathHistory{state: state, epochs: pathEpochs(image, path), since: now, probation: minProbation}
		if state == metadata.PathDown {
			h.reported = now
		}
		t.paths[path] = h
	}
	return t
}

func pathEpochs(image metadata.Reader, path metadata.Path) (epochs [2]int64) {
	epochs[0], _ = metadata.EpochOf(image, path.Caller)
	epochs[1], _ = metadata.EpochOf(image, path.Callee)
	return epochs
}

// Report replaces a member's earlier report of those that it cannot reach.
func (t *Tracker) Report(image metadata.Reader, now time.Time, req *controllerv1.ReportLinksRequest) {
	caller := metadata.Member{Kind: metadata.ServiceKind(req.GetKind()), ID: req.GetId()}
	broken := map[metadata.Path]bool{}
	for _, peer := range req.GetUnreachable() {
		callee := metadata.Member{Kind: metadata.ServiceKind(peer.GetKind()), ID: peer.GetId()}
		if epoch, ok := metadata.EpochOf(image, callee); ok && epoch == peer.GetEpoch() && callee != caller {
			broken[metadata.Path{Caller: caller, Callee: callee}] = true
		}
	}
	if req.GetStoreUnavailable() {
		broken[metadata.Path{Caller: caller, Callee: metadata.Member{Kind: metadata.ObjectStore}}] = true
	}
	for path, h := range t.paths {
		if path.Caller == caller && !broken[path] {
			h.reported = time.Time{}
		}
	}
	for path := range broken {
		h := t.paths[path]
		if h == nil || h.epochs != pathEpochs(image, path) {
			h = &pathHistory{epochs: pathEpochs(image, path)}
			t.paths[path] = h
		}
		if h.reported.IsZero() && h.state == metadata.PathUp {
			h.since = now
		}
		h.reported = now
	}
}

// Rate advances each path's state, and returns those that are not up, with the members to avoid.
func (t *Tracker) Rate(m Members) metadata.Reachability {
	// The first loop forgets the paths that no longer matter, and finds out whether the report on any path that is still up has settled.
	settled := false
	for path, h := range t.paths {
		if m.Now.Sub(h.reported) > pathReportLife {
			h.reported = time.Time{}
		}
		switch {
		case h.epochs != pathEpochs(m.Image, path) || !m.IsRunning(path.Caller) || !m.IsRunning(path.Callee):
			delete(t.paths, path)
		case h.state != metadata.PathUp:
		case h.reported.IsZero():
			if m.Now.Sub(h.since) > relapseMemory {
				delete(t.paths, path)
			}
		case m.Sessions.IsQuiet(path.Callee, m.Now):
			h.since = m.Now // A dead or paused process is a matter for its session timeout.
		case m.Now.Sub(h.since) >= pathSettleTime:
			settled = true
		}
	}
	states := map[metadata.Path]metadata.PathState{}
	for path, h := range t.paths {
		h.advance(m.Now, !h.reported.IsZero() && !m.Sessions.IsQuiet(path.Callee, m.Now), settled)
		if h.state != metadata.PathUp {
			states[path] = h.state
		}
	}
	return metadata.Reachability{States: states, Avoided: m.blame(states, m.Image.Reachability().Avoided)}
}

// advance changes a path's state. Once one new report has settled, all of them take effect together.
func (h *pathHistory) advance(now time.Time, broken, settled bool) {
	switch {
	case broken && (h.state == metadata.PathOnProbation || h.state == metadata.PathUp && settled):
		h.state = metadata.PathDown
		h.since = now
		h.probation = backoff.Policy{Base: minProbation, Max: maxProbation}.Next(h.probation)
	case h.state == metadata.PathDown && h.reported.IsZero():
		h.state = metadata.PathOnProbation
		h.since = now
	case h.state == metadata.PathOnProbation && now.Sub(h.since) >= h.probation:
		h.state = metadata.PathUp
		h.since = now
	}
}

// DownFor returns for how long this controller has known a path to be down; 0 if it is not.
func (t *Tracker) DownFor(path metadata.Path, now time.Time) time.Duration {
	if h := t.paths[path]; h != nil && h.state == metadata.PathDown {
		return now.Sub(h.since)
	}
	return 0
}

// Logger receives events for operators.
type Logger interface {
	Info(msg string, args ...any)
	Warn(msg string, args ...any)
}

// Log tells what a rating has changed.
func (t *Tracker) Log(logger Logger, before, after metadata.Reachability) {
	for _, path := range after.Sorted() {
		switch after.States[path] {
		case before.States[path]:
		case metadata.PathDown:
			logger.Warn("a link is down", "from", path.Caller.String(), "to", path.Callee.String())
		default:
			logger.Info("a link works again", "from", path.Caller.String(), "to", path.Callee.String(), "probation", t.paths[path].probation)
		}
	}
	for _, member := range slices.SortedFunc(maps.Keys(after.Avoided), metadata.Member.Compare) {
		if !before.Avoided[member] {
			logger.Warn("moving work away from a member with network failures", "member", member.String())
		}
	}
	for _, member := range slices.SortedFunc(maps.Keys(before.Avoided), metadata.Member.Compare) {
		if !after.Avoided[member] {
			logger.Info("a member is no longer avoided", "member", member.String())
		}
	}
}
