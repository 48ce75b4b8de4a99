package clustersettings

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// This file is the active controller's pass over all cluster-wide settings, which turns the declared files into stored values. A
// setting's owners are the processes of the service whose files give its value. There are three cases:
//   - A setting that has a stored value follows the files, by the rules in follow.go.
//   - A founded cluster, which has stored its settings from its first start, takes a first value as soon as the owners' files are known.
//   - An upgraded cluster, whose processes have each followed their own file, adopts a value only if that surprises none of them.

// Declare returns the record that stores a member's file, which counts from now on.
func (c *Cluster) Declare(m metadata.Member, incarnation uuid.UUID, f File) (metarecord.Record, error) {
	for i, p := range c.processes {
		if p.Member == m && p.incarnation == incarnation {
			c.processes[i].File = &f
			return record(filesResource, p.key(), new(encode(incarnation, f))), nil
		}
	}
	return nil, errcode.StaleBrokerEpoch.Errorf("%s is not registered with the incarnation %s", m, incarnation)
}

// Change is a new value of a setting that had one before.
type Change struct{ Name, From, To string }

// Moment is when and by whom the settings are decided.
type Moment struct {
	Now time.Time
	// Controller is the id of the active controller, and Epoch that of its term.
	Controller, Epoch int32
	// Steady means that no process has come or gone for a while.
	Steady bool
	// Away has the members that are not Answering.
	Away map[metadata.Member]Presence
}

// Decide returns the records that bring the cluster's values in line with the files.
func (c *Cluster) Decide(at Moment) ([]metarecord.Record, []Change) {
	if slices.ContainsFunc(c.processes, func(p process) bool { return p.isWhole }) { // Separate services have taken its metadata over.
		c.processes = declared(c.image)
	}
	for i, p := range c.processes {
		c.processes[i].presence = at.Away[p.Member]
	}
	records, changes := c.decide(at)
	return append(records, c.decidePointKey(at)...), changes
}

// decide returns the records for all settings but the key of recovery points, and the values that change by them.
func (c *Cluster) decide(at Moment) (records []metarecord.Record, changes []Change) {
	epoch := strconv.Itoa(int(at.Epoch))
	if c.stored(stateResource)[epochKey] != epoch {
		records = append(records, record(stateResource, epochKey, &epoch))
	}
	records = slices.Concat(records, c.forgetDeparted(), c.decideSuperUsers(at.Steady), c.decideOpenListeners(at.Steady))
	if c.wasRolledBack(at.Epoch) {
		return append(records, c.beginAgain()...), nil
	}
	mayAdopt := at.Steady && c.isComplete()
	for _, s := range configdef.ClusterSettings() {
		line, stored := c.line(s)
		before := value{line, c.origin(s)}
		var after value
		var decided bool
		switch {
		case stored:
			after = c.follow(s, before, at.Steady)
			decided = true
		case c.founded():
			after, decided = c.firstValue(s)
		case mayAdopt:
			after, decided = c.adopt(s)
		}
		if !decided {
			continue
		}
		if !stored || after.line != before.line {
			records = append(records, record(metadata.SettingLines, s.Name, new(string(after.line))))
		}
		if after.origin != before.origin {
			text, _ := json.Marshal(after.origin) // It has only strings.
			records = append(records, record(originsResource, s.Name, new(string(text))))
		}
		if _, overridden := c.dynamic(s); stored && !overridden && !s.Same(after.line, before.line) {
			changes = append(changes, Change{s.Name, s.Text(before.line), s.Text(after.line)})
		}
	}
	return records, changes
}

// firstValue returns the value of a setting that has none, once the owners' files are known.
func (c *Cluster) firstValue(s configdef.ClusterSetting) (value, bool) {
	owners := c.processes.of(s.Files)
	if len(owners) == 0 || !owners.allDeclared() {
		return value{}, false
	}
	return longest(s, first(s, owners), c.processes), true
}

// adopt is firstValue for a cluster from before 0.9, whose processes have each followed their own file. The value must change
// nothing for any of them, except that a line may lengthen a retention.
func (c *Cluster) adopt(s configdef.ClusterSetting) (value, bool) {
	v, known := c.firstValue(s)
	if !s.IsRetention() || v.line == "" {
		return v, known && c.concerned(s).agreeOn(s)
	}
	keepsLonger := func(p process) bool { return s.Weakens(p.Lines[s.Name], v.line) }
	return v, !slices.ContainsFunc(c.concerned(s), keepsLonger)
}

// wasRolledBack reports whether an older controller has been active, and most processes have restarted under it. One that was down
// meanwhile still has its declaration.
func (c *Cluster) wasRolledBack(epoch int32) bool {
	last, err := strconv.Atoi(c.stored(stateResource)[epochKey])
	return err == nil && last < int(epoch)-1 && 2*len(c.processes.declared()) < len(c.processes)
}

// beginAgain makes a cluster an upgraded one, because its files may have changed unseen. It keeps what a missing line never removes.
func (c *Cluster) beginAgain() []metarecord.Record {
	records := []metarecord.Record{record(stateResource, foundedKey, nil)}
	for _, s := range configdef.ClusterSettings() {
		if line, stored := c.line(s); stored && !s.Weakens(line, "") {
			records = append(records, record(metadata.SettingLines, s.Name, nil), record(originsResource, s.Name, nil))
		}
	}
	return records
}

// concerned returns the processes that a first value could affect: those that act on the setting, or name it.
func (c *Cluster) concerned(s configdef.ClusterSetting) processes {
	return c.processes.declared().where(func(p process) bool { return p.runs(s.ReadBy) || p.Lines[s.Name] != "" })
}

// isComplete reports whether all files of an upgraded cluster are known. A service that is stopped has no registration, and its
// file may keep more than the others do.
func (c *Cluster) isComplete() bool {
	needed := []configdef.Services{configdef.Gateway, configdef.Storaged, configdef.Coordinatord}
	if c.image.TopicByName(internaltopic.RemoteLogMetadata) != nil {
		needed = append(needed, configdef.Tiering)
	}
	isAbsent := func(s configdef.Services) bool { return len(c.processes.of(s)) == 0 }
	return c.processes.allDeclared() && !slices.ContainsFunc(needed, isAbsent)
}

func (c *Cluster) forgetDeparted() []metarecord.Record {
	departed := maps.Clone(c.stored(filesResource))
	for _, p := range c.processes {
		delete(departed, p.key())
	}
	return removals(filesResource, departed)
}

func removals(resource string, configs map[string]string) (records []metarecord.Record) {
	for _, key := range slices.Sorted(maps.Keys(configs)) {
		records = append(records, record(resource, key, nil))
	}
	return records
}
