package rules

import (
	"cmp"
	"maps"
	"time"

	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/clustertime"
	"chancery.example/chancery.git/services/cluster/metadata"
)

const (
	// downAfter is the number of session timeouts for which a silent process may only be restarting.
	downAfter = 4
	// controllerSilence is to a controller what the session timeout is to the others.
	controllerSilence = 4 * clustertime.Interval
)

// presence says whose files count for the cluster's settings.
//
// Controllers send no heartbeats, so their requests for the cluster's time show that they run.
type presence struct {
	// heard is when each controller last called this one.
	heard       map[int32]time.Time
	silentSince map[metadata.Member]time.Time
	away        map[metadata.Member]clustersettings.Presence
}

// HearController notes that a controller runs. The active one calls too, so this also notices the others' silence.
func (m *Manager) HearController(id int32) {
	m.presence.heard[id] = m.now
	before := m.presence.away
	m.updatePresence()
	if !maps.Equal(before, m.presence.away) {
		m.membership.due = m.now
	}
}

func (m *Manager) updatePresence() {
	silentSince := map[metadata.Member]time.Time{}
	away := map[metadata.Member]clustersettings.Presence{}
	for _, member := range clustersettings.Members(m.image) {
		if m.answers(member) {
			continue
		}
		silentSince[member] = cmp.Or(m.presence.silentSince[member], m.now)
		away[member] = clustersettings.Silent
		if m.now.Sub(silentSince[member]) >= downAfter*m.settings.SessionTimeout {
			away[member] = clustersettings.Down
		}
	}
	m.presence.silentSince = silentSince
	m.presence.away = away
}

func (m *Manager) answers(member metadata.Member) bool {
	if member.Kind == metadata.Voter {
		return member.ID == m.settings.ControllerID || m.now.Sub(m.presence.heard[member.ID]) < controllerSilence
	}
	return !m.isFenced(member)
}
