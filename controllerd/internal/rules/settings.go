package rules

import (
	"encoding/json"
	"slices"
	"time"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Each process has its own config file, but a cluster-wide setting, such as the default retention, must have one value. So each process
// declares its file to the controller, and package clustersettings decides on the values from all files. This file stores the declarations,
// and says when to decide.

// steadyAfter is the number of session timeouts for which no process must have come or gone, before the registered ones count as
// all. A gateway or coordinator has no registration while it restarts, and its file may be the one that differs.
const steadyAfter = 10

// membership says when the cluster's settings are decided: after each change of the members, and once more when they are steady.
type membership struct {
	steadyAt time.Time
	// due is zero if there is nothing to decide.
	due time.Time
}

func (m *Manager) noteMembersChanged() {
	m.membership = membership{due: m.now, steadyAt: m.now.Add(steadyAfter * m.settings.SessionTimeout)}
}

func changesMembers(delta *metadata.Delta) bool {
	for range delta.Services() {
		return true
	}
	before := delta.Base()
	after := delta.Image()
	return !slices.Equal(before.Brokers(), after.Brokers()) || !slices.Equal(before.Controllers(), after.Controllers())
}

// SettingsAreDue reports whether DecideSettings may have work.
func (m *Manager) SettingsAreDue(now time.Time) bool {
	return !m.membership.due.IsZero() && !now.Before(m.membership.due)
}

// DecideSettings brings the cluster's settings in line with the files of its processes.
func (m *Manager) DecideSettings() Decision {
	m.membership.due = time.Time{}
	if m.settings.SingleProcess {
		cluster := clustersettings.Read(m.image)
		if m.settings.DefaultListener && cluster.EndsLogins(m.settings.Node) {
			return Decision{} // The process refuses this start. The former file stays, so that it refuses the next one too.
		}
		records, changes := cluster.DecideAlone(m.settings.Node, m.moment())
		return Decision{Records: m.adoptSettings(records, changes), Atomic: true}
	}
	if m.now.Before(m.membership.steadyAt) {
		m.membership.due = m.membership.steadyAt
	}
	return Decision{Records: m.settingRecords(clustersettings.Read(m.image)), Atomic: true}
}

// DeclareSettings stores what a member's file says, together with what that changes.
func (m *Manager) DeclareSettings(req *controllerv1.DeclareSettingsRequest) (Decision, error) {
	member := metadata.Member{Kind: metadata.ServiceKind(req.GetKind()), ID: req.GetId()}
	var file clustersettings.File
	if err := json.Unmarshal(req.GetFile(), &file); err != nil {
		return Decision{}, errcode.InvalidRequest.Errorf("the settings of %s are malformed: %v", member, err)
	}
	incarnation, _ := uuid.FromBytes(req.GetIncarnationId()) // A malformed one matches no registration.
	cluster := clustersettings.Read(m.image)
	declaration, err := cluster.Declare(member, incarnation, file)
	if err != nil {
		return Decision{}, err
	}
	if member.Kind == metadata.Voter {
		m.HearController(member.ID)
	}
	records := append(m.settingRecords(cluster), declaration)
	if err := clustersettings.CheckMember(member.String(), file.Version()); err != nil {
		// The declaration is stored all the same, so that every later controller keeps such a node fenced.
		return Decision{Records: records, Atomic: true, Reply: err}, nil //nolint:nilerr // The reply is the refusal.
	}
	reply := &controllerv1.DeclareSettingsResponse{MetadataOffset: m.next + int64(len(records)) - 1}
	return Decision{Records: records, Atomic: true, Reply: reply}, nil
}

func (m *Manager) settingRecords(cluster *clustersettings.Cluster) []metarecord.Record {
	m.updatePresence()
	return m.adoptSettings(cluster.Decide(m.moment()))
}

func (m *Manager) moment() clustersettings.Moment {
	return clustersettings.Moment{
		Now: m.now, Controller: m.settings.ControllerID, Epoch: m.epoch, Steady: !m.now.Before(m.membership.steadyAt),
		Away: m.presence.away,
	}
}

// adoptSettings adds what the records of settings mean for the topics.
func (m *Manager) adoptSettings(records []metarecord.Record, changes []clustersettings.Change) []metarecord.Record {
	for _, c := range changes {
		m.logger.Info("the files have changed a setting of the cluster", "key", c.Name, "from", c.From, "to", c.To)
	}
	return append(records, m.followLimits(records)...)
}
