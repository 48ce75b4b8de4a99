package rules

import (
	"maps"
	"slices"
	"time"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/lib/metadata"
)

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
	// minHeartbeatGap is the least silence that makes a member, and not a path, the likely reason for a report. It is less than
	// a caller takes to make one.
	minHeartbeatGap = 4 * time.Second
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

// resetPaths takes over the paths that the last controller knew.
func (m *Manager) resetPaths() {
	m.paths = map[metadata.Path]*pathHistory{}
	known := m.image.Reachability()
	for path, state := range known.States {
		h := &pathHistory{state: state, epochs: m.pathEpochs(path), since: m.now, probation: minProbation}
		if state == metadata.PathDown {
			h.reported = m.now
		}
		m.paths[path] = h
	}
	for member := range known.Avoided {
		// An avoided gateway is fenced, but not for silence.
		if s := m.sessionOf(member); s != nil && member.Kind == metadata.Gateway {
			s.lastContact = m.now
		}
	}
}

// BeginTerm must be the first decision of a controller epoch, or the paths that the last controller knew lapse.
func (m *Manager) BeginTerm(epoch int32) Decision {
	m.epoch = epoch
	paths := metadata.ReachabilityRecords(m.image, m.image.Reachability(), epoch)
	return Decision{Records: append(paths, repairInternalConfigs(m.image, m.logger)...)}
}

func (m *Manager) sessionOf(member metadata.Member) *session {
	return m.sessions[memberKey{member.Kind, member.ID}]
}

func (m *Manager) pathEpochs(path metadata.Path) (epochs [2]int64) {
	epochs[0], _ = metadata.EpochOf(m.image, path.Caller)
	epochs[1], _ = metadata.EpochOf(m.image, path.Callee)
	return epochs
}

// isRunning reports whether a member is in service, or would be if it were not avoided.
func (m *Manager) isRunning(member metadata.Member) bool {
	s := m.sessionOf(member)
	switch {
	case member.Kind == metadata.ObjectStore:
		return true
	case member.Kind == metadata.Voter:
		return member.ID == m.settings.ControllerID // Of the others it is not known here.
	case s == nil || s.draining:
		return false
	case member.Kind == metadata.Storage:
		return m.isActive(member.ID)
	case member.Kind == metadata.Gateway:
		return m.holdsID(memberKey{member.Kind, member.ID}, s.epoch)
	}
	return !m.isFenced(memberKey{member.Kind, member.ID})
}

// isQuiet reports whether a member has missed a heartbeat.
func (m *Manager) isQuiet(member metadata.Member) bool {
	s := m.sessionOf(member)
	return s != nil && m.now.Sub(s.lastContact) > max(minHeartbeatGap, 2*m.heartbeatInterval)
}

// ReportLinks notes which members a member cannot reach. CheckReachability acts on it.
func (m *Manager) ReportLinks(req *controllerv1.ReportLinksRequest) Decision {
	caller := metadata.Member{Kind: metadata.ServiceKind(req.GetKind()), ID: req.GetId()}
	broken := map[metadata.Path]bool{}
	for _, peer := range req.GetUnreachable() {
		callee := metadata.Member{Kind: metadata.ServiceKind(peer.GetKind()), ID: peer.GetId()}
		if epoch, ok := metadata.EpochOf(m.image, callee); ok && epoch == peer.GetEpoch() && callee != caller {
			broken[metadata.Path{Caller: caller, Callee: callee}] = true
		}
	}
	if req.GetStoreUnavailable() {
		broken[metadata.Path{Caller: caller, Callee: metadata.Member{Kind: metadata.ObjectStore}}] = true
	}
	for path, h := range m.paths {
		if path.Caller == caller && !broken[path] {
			h.reported = time.Time{}
		}
	}
	for path := range broken {
		h := m.paths[path]
		if h == nil || h.epochs != m.pathEpochs(path) {
			h = &pathHistory{epochs: m.pathEpochs(path)}
			m.paths[path] = h
		}
		if h.reported.IsZero() && h.state == metadata.PathUp {
			h.since = m.now
		}
		h.reported = m.now
	}
	return Decision{Reply: &controllerv1.ReportLinksResponse{}}
}

// CheckReachability rates the reported paths and moves work away from the broken ones; more reports whether it should run again at once.
func (m *Manager) CheckReachability() (d Decision, more bool) {
	known := m.image.Reachability()
	next := metadata.Reachability{States: m.ratePaths()}
	next.Avoided = m.blame(next.States, known.Avoided)
	if d.Records = metadata.ReachabilityRecords(m.image, next, m.epoch); len(d.Records) == 0 {
		return m.leaveBrokenPaths()
	}
	m.logPaths(known, next)
	for _, g := range m.image.Services(metadata.Gateway) {
		// Fencing takes a gateway out of the Metadata of all gateways, whatever their release. Its heartbeat unfences it later.
		if next.Avoided[metadata.Member{Kind: g.Kind, ID: g.ID}] && !g.Fenced {
			d.Records = append(d.Records, &metarecord.ServiceChangeRecord{Kind: int8(g.Kind), ID: g.ID, Epoch: g.Epoch, Fenced: true})
		}
	}
	m.shardsChanged, d.Atomic = true, true
	return d, true
}

// ratePaths advances each path's state, and returns those that are not up.
func (m *Manager) ratePaths() map[metadata.Path]metadata.PathState {
	settled := false
	for path, h := range m.paths {
		if m.now.Sub(h.reported) > pathReportLife {
			h.reported = time.Time{}
		}
		switch {
		case h.epochs != m.pathEpochs(path) || !m.isRunning(path.Caller) || !m.isRunning(path.Callee):
			delete(m.paths, path)
		case h.state != metadata.PathUp:
		case h.reported.IsZero():
			if m.now.Sub(h.since) > relapseMemory {
				delete(m.paths, path)
			}
		case m.isQuiet(path.Callee):
			h.since = m.now // A dead or paused process is a matter for its session timeout.
		case m.now.Sub(h.since) >= pathSettleTime:
			settled = true
		}
	}
	states := map[metadata.Path]metadata.PathState{}
	for path, h := range m.paths {
		h.advance(m.now, !h.reported.IsZero() && !m.isQuiet(path.Callee), settled)
		if h.state != metadata.PathUp {
			states[path] = h.state
		}
	}
	return states
}

// advance changes a path's state. Once one new report has settled, all of them take effect together.
func (h *pathHistory) advance(now time.Time, broken, settled bool) {
	switch {
	case broken && (h.state == metadata.PathOnProbation || h.state == metadata.PathUp && settled):
		h.state, h.since, h.probation = metadata.PathDown, now, min(max(2*h.probation, minProbation), maxProbation)
	case h.state == metadata.PathDown && h.reported.IsZero():
		h.state, h.since = metadata.PathOnProbation, now
	case h.state == metadata.PathOnProbation && now.Sub(h.since) >= h.probation:
		h.state, h.since = metadata.PathUp, now
	}
}

func (m *Manager) logPaths(before, after metadata.Reachability) {
	for _, path := range after.Sorted() {
		switch after.States[path] {
		case before.States[path]:
		case metadata.PathDown:
			m.logger.Warn("a link is down", "from", path.Caller.String(), "to", path.Callee.String())
		default:
			m.logger.Info("a link works again", "from", path.Caller.String(), "to", path.Callee.String(), "probation", m.paths[path].probation)
		}
	}
	for _, member := range slices.SortedFunc(maps.Keys(after.Avoided), metadata.Member.Compare) {
		if !before.Avoided[member] {
			m.logger.Warn("moving work away from a member with broken links", "member", member.String())
		}
	}
	for _, member := range slices.SortedFunc(maps.Keys(before.Avoided), metadata.Member.Compare) {
		if !after.Avoided[member] {
			m.logger.Info("a member is no longer avoided", "member", member.String())
		}
	}
}
