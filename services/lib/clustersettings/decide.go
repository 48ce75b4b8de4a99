package clustersettings

import (
	"maps"
	"slices"

	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/lib/metadata"
)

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

// Decide returns the records that bring the cluster's values in line with the files. Steady means that no process has come or
// gone for a while, and active is the id of the controller that decides.
func (c *Cluster) Decide(steady bool, active int32) (records []metarecord.Record, changes []Change) {
	records = c.forgetDeparted()
	mayAdopt := steady && c.isComplete()
	for _, s := range configdef.ClusterSettings() {
		owners := c.processes.of(s.Files)
		if len(owners) == 0 || !owners.allDeclared() {
			continue
		}
		line, stored := c.line(s)
		before := value{line, c.stored(sourcesResource)[s.Name]}
		var after value
		switch {
		case stored:
			after = c.follow(s, before, owners)
		case c.founded(), mayAdopt && c.concerned(s).agreeOn(s):
			after = first(s, owners)
		default:
			continue
		}
		if !stored || after.line != before.line {
			records = append(records, record(metadata.SettingLines, s.Name, new(string(after.line))))
		}
		if after.source != before.source {
			records = append(records, record(sourcesResource, s.Name, &after.source))
		}
		if stored && s.Text(after.line) != s.Text(before.line) {
			changes = append(changes, Change{s.Name, s.Text(before.line), s.Text(after.line)})
		}
	}
	if key := c.nextPointKey(active); key != PointKey(c.image) {
		records = append(records, record(stateResource, pointKeyKey, &key))
	}
	return records, changes
}

// value is a setting's line, and the identity of the process that it came from.
type value struct {
	line   configdef.Line
	source string
}

func valueOf(s configdef.ClusterSetting, p process) value {
	return value{p.Lines[s.Name], p.identity()}
}

// first returns a setting's first value. If processes that start together differ, a line beats none, and a safer line the others.
func first(s configdef.ClusterSetting, owners processes) (v value) {
	for _, p := range owners.naming(s) {
		if v.line == "" || s.Prevails(p.Lines[s.Name], v.line) {
			v = valueOf(s, p)
		}
	}
	return v
}

// follow returns what becomes of a stored value.
//
// An added process must not change it, but an edit must, even beside processes that lack the line. The two differ in who names the
// new value: after an edit, all of the owners do, or the one that named the old value.
func (c *Cluster) follow(s configdef.ClusterSetting, v value, owners processes) value {
	isSource := func(p process) bool { return p.identity() == v.source }
	naming := owners.naming(s)
	if unchanged := naming.giving(s, v.line); len(unchanged) > 0 {
		return valueOf(s, unchanged[max(0, slices.IndexFunc(unchanged, isSource))])
	}
	if naming.agreeOn(s) && (len(naming) == len(owners) || slices.ContainsFunc(naming, isSource)) {
		return valueOf(s, naming[max(0, slices.IndexFunc(naming, isSource))])
	}
	if len(c.processes.naming(s)) > 0 || !c.processes.allDeclared() || s.Weakens(v.line, "") {
		return v
	}
	if slices.ContainsFunc(owners, isSource) {
		return value{}
	}
	return value{source: v.source} // The source may only be restarting, and then brings its line back.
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

// nextPointKey begins with the active controller's key, and moves on to one that all controllers have first.
func (c *Cluster) nextPointKey(active int32) string {
	controllers := c.processes.of(configdef.Controllerd)
	withKey := controllers.declared().where(func(p process) bool { return p.Compared[PointKeyFile] != "" })
	current := PointKey(c.image)
	for _, p := range withKey {
		key := p.Compared[PointKeyFile]
		differs := func(other process) bool { return other.Compared[PointKeyFile] != key }
		if current == "" && p.ID == active || controllers.allDeclared() && !slices.ContainsFunc(withKey, differs) {
			return key
		}
	}
	return current
}

func (c *Cluster) forgetDeparted() (records []metarecord.Record) {
	departed := maps.Clone(c.stored(filesResource))
	for _, p := range c.processes {
		delete(departed, p.key())
	}
	for _, key := range slices.Sorted(maps.Keys(departed)) {
		records = append(records, record(filesResource, key, nil))
	}
	return records
}

// Forget returns the records that remove all stored settings, for a cluster that is one process and follows its one file.
func Forget(image metadata.Reader) (records []metarecord.Record) {
	for _, resource := range []string{metadata.SettingLines, filesResource, sourcesResource, stateResource} {
		for _, key := range slices.Sorted(maps.Keys(image.Config(metadata.ResourceSettings, resource))) {
			records = append(records, record(resource, key, nil))
		}
	}
	return records
}
