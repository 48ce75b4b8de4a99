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
	// linkSettleTime lets all callers report a fault before anybody is blamed for it, and lets them withdraw their reports of a
	// process that was only paused.
	linkSettleTime = 2 * time.Second
	// linkReportLife is how long a report counts unless it is repeated.
	linkReportLife = 10 * time.Second
	// minProbation is how long a repaired link must work before it is relied on. The time doubles with each relapse, up to
	// maxProbation, and starts over when the link has been up for relapseMemory.
	minProbation  = 15 * time.Second
	maxProbation  = 4 * time.Minute
	relapseMemory = 10 * time.Minute
	// minHeartbeatGap is the least silence that makes a member, and not a link, the likely reason for a report. It is less than
	// a caller takes to make one.
	minHeartbeatGap = 4 * time.Second
)

// linkHistory is what the controller knows about a link that has been reported.
type linkHistory struct {
	state metadata.LinkState
	// epochs are those of the caller and the callee: what is known ends when one of them restarts.
	epochs [2]int64
	// reported is when the caller last reported the link; zero once it has withdrawn the report.
	reported time.Time
	// since is when the link entered its state, or began to be suspected while it is still up.
	since     time.Time
	probation time.Duration
}

// resetLinks takes over the links that the last controller knew.
func (m *Manager) resetLinks() {
	m.links = map[metadata.Link]*linkHistory{}
	known := m.image.Links()
	for link, state := range known.States {
		h := &linkHistory{state: state, epochs: m.linkEpochs(link), since: m.now, probation: minProbation}
		if state == metadata.LinkDown {
			h.reported = m.now
		}
		m.links[link] = h
	}
	for member := range known.Avoided {
		// An avoided gateway is fenced, but not for silence.
		if s := m.sessionOf(member); s != nil && member.Kind == metadata.Gateway {
			s.lastContact = m.now
		}
	}
}

// BeginTerm must be the first decision of a controller epoch, or the links that the last controller knew lapse.
func (m *Manager) BeginTerm(epoch int32) Decision {
	m.epoch = epoch
	links := metadata.LinkRecords(m.image, m.image.Links(), epoch)
	return Decision{Records: append(links, repairInternalConfigs(m.image, m.logger)...)}
}

func (m *Manager) sessionOf(member metadata.Member) *session {
	return m.sessions[memberKey{member.Kind, member.ID}]
}

func (m *Manager) linkEpochs(link metadata.Link) (epochs [2]int64) {
	epochs[0], _ = metadata.EpochOf(m.image, link.Caller)
	epochs[1], _ = metadata.EpochOf(m.image, link.Callee)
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

// ReportLinks notes which members a member cannot reach. CheckLinks acts on it.
func (m *Manager) ReportLinks(req *controllerv1.ReportLinksRequest) Decision {
	caller := metadata.Member{Kind: metadata.ServiceKind(req.GetKind()), ID: req.GetId()}
	broken := map[metadata.Link]bool{}
	for _, peer := range req.GetUnreachable() {
		callee := metadata.Member{Kind: metadata.ServiceKind(peer.GetKind()), ID: peer.GetId()}
		if epoch, ok := metadata.EpochOf(m.image, callee); ok && epoch == peer.GetEpoch() && callee != caller {
			broken[metadata.Link{Caller: caller, Callee: callee}] = true
		}
	}
	if req.GetStoreUnavailable() {
		broken[metadata.Link{Caller: caller, Callee: metadata.Member{Kind: metadata.ObjectStore}}] = true
	}
	for link, h := range m.links {
		if link.Caller == caller && !broken[link] {
			h.reported = time.Time{}
		}
	}
	for link := range broken {
		h := m.links[link]
		if h == nil || h.epochs != m.linkEpochs(link) {
			h = &linkHistory{epochs: m.linkEpochs(link)}
			m.links[link] = h
		}
		if h.reported.IsZero() && h.state == metadata.LinkUp {
			h.since = m.now
		}
		h.reported = m.now
	}
	return Decision{Reply: &controllerv1.ReportLinksResponse{}}
}

// CheckLinks rates the reported links and moves work away from the broken ones; more reports whether it should run again at once.
func (m *Manager) CheckLinks() (d Decision, more bool) {
	known := m.image.Links()
	next := metadata.Links{States: m.rateLinks()}
	next.Avoided = m.blame(next.States, known.Avoided)
	if d.Records = metadata.LinkRecords(m.image, next, m.epoch); len(d.Records) == 0 {
		return m.leaveBrokenLinks()
	}
	m.logLinks(known, next)
	for _, g := range m.image.Services(metadata.Gateway) {
		// Fencing takes a gateway out of the Metadata of all gateways, whatever their release. Its heartbeat unfences it later.
		if next.Avoided[metadata.Member{Kind: g.Kind, ID: g.ID}] && !g.Fenced {
			d.Records = append(d.Records, &metarecord.ServiceChangeRecord{Kind: int8(g.Kind), ID: g.ID, Epoch: g.Epoch, Fenced: true})
		}
	}
	m.shardsChanged, d.Atomic = true, true
	return d, true
}

// rateLinks advances each link's state, and returns those that are not up.
func (m *Manager) rateLinks() map[metadata.Link]metadata.LinkState {
	settled := false
	for link, h := range m.links {
		if m.now.Sub(h.reported) > linkReportLife {
			h.reported = time.Time{}
		}
		switch {
		case h.epochs != m.linkEpochs(link) || !m.isRunning(link.Caller) || !m.isRunning(link.Callee):
			delete(m.links, link)
		case h.state != metadata.LinkUp:
		case h.reported.IsZero():
			if m.now.Sub(h.since) > relapseMemory {
				delete(m.links, link)
			}
		case m.isQuiet(link.Callee):
			h.since = m.now // A dead or paused process is a matter for its session timeout.
		case m.now.Sub(h.since) >= linkSettleTime:
			settled = true
		}
	}
	states := map[metadata.Link]metadata.LinkState{}
	for link, h := range m.links {
		h.advance(m.now, !h.reported.IsZero() && !m.isQuiet(link.Callee), settled)
		if h.state != metadata.LinkUp {
			states[link] = h.state
		}
	}
	return states
}

// advance changes a link's state. Once one new report has settled, all of them take effect together.
func (h *linkHistory) advance(now time.Time, broken, settled bool) {
	switch {
	case broken && (h.state == metadata.LinkOnProbation || h.state == metadata.LinkUp && settled):
		h.state, h.since, h.probation = metadata.LinkDown, now, min(max(2*h.probation, minProbation), maxProbation)
	case h.state == metadata.LinkDown && h.reported.IsZero():
		h.state, h.since = metadata.LinkOnProbation, now
	case h.state == metadata.LinkOnProbation && now.Sub(h.since) >= h.probation:
		h.state, h.since = metadata.LinkUp, now
	}
}

func (m *Manager) logLinks(before, after metadata.Links) {
	for _, link := range after.Sorted() {
		switch after.States[link] {
		case before.States[link]:
		case metadata.LinkDown:
			m.logger.Warn("a link is down", "from", link.Caller.String(), "to", link.Callee.String())
		default:
			m.logger.Info("a link works again", "from", link.Caller.String(), "to", link.Callee.String(), "probation", m.links[link].probation)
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
