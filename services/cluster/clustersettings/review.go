package clustersettings

import (
	"cmp"
	"maps"
	"slices"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// This file explains the settings to operators: which value is in force and where it comes from, and which files disagree with it. It
// decides nothing.
//
// A line is the key=value that a file, or the cluster, has for a setting. It is empty for the default. A setting's owners are the
// processes of the service whose files give its value, s.Files. One line weakens another if it deletes records sooner or ends the
// authorizer. A founded cluster has stored its settings from its first start, while an upgraded one may have no line for a setting yet.

const theCluster = "the cluster"

// Values returns the values in force. Own is the file of the process that asks.
func (c *Cluster) Values(own *configdef.Node) (rows []report.Setting) {
	for _, s := range configdef.ClusterSettings() {
		line, stored := c.line(s)
		owners := c.processes.of(s.Files).declared()
		if !stored && len(owners) > 0 {
			line = owners[0].Lines[s.Name]
		} else if !stored {
			line = s.LineOf(own)
		}
		row := report.Setting{Name: s.Name, Value: s.Text(line), Default: s.Text(""), Service: s.Files.String()}
		dynamic, isDynamic := c.dynamic(s)
		switch {
		case isDynamic:
			row.Value = dynamic
			row.Source = report.FromDynamicConfig
		case !stored && len(c.disputes(s)) > 0:
			row.Source = report.FromDifferentFiles
		case line == "":
			row.Source = report.FromDefault
		case stored && c.isKept(s, line):
			row.Source = report.FromRemovedLine
		default:
			row.Source = report.FromFile
			for _, p := range c.givers(s, line) {
				row.Files = append(row.Files, p.name())
			}
		}
		rows = append(rows, row)
	}
	return rows
}

// dynamic returns the dynamic config for all brokers that overrides a setting, if there is one.
func (c *Cluster) dynamic(s configdef.ClusterSetting) (string, bool) {
	value, ok := c.image.Config(metadata.ResourceBroker, "")[s.Name]
	return value, ok
}

// givers returns the processes whose files give the cluster a line: its owners, or else those that keep a retention up.
func (c *Cluster) givers(s configdef.ClusterSetting, line configdef.Line) processes {
	all := c.processes.naming(s).giving(s, line)
	if s.IsRetention() && len(all.of(s.Files)) == 0 {
		return all
	}
	return all.of(s.Files)
}

// isKept reports whether a line is in force although it has gone from the files that it came from.
func (c *Cluster) isKept(s configdef.ClusterSetting, line configdef.Line) bool {
	owners := c.processes.of(s.Files)
	if s.Same(line, "") || len(owners) == 0 || !owners.allDeclared() {
		return false
	}
	return len(owners.naming(s)) == 0 && len(c.givers(s, line)) == 0
}

// Disagreements returns where the files differ from the cluster, or from each other.
func (c *Cluster) Disagreements() (all []report.Disagreement) {
	for _, s := range configdef.ClusterSettings() {
		if value, overridden := c.dynamic(s); overridden {
			all = append(all, c.overridden(s, value)...)
			continue
		}
		if line, stored := c.line(s); stored {
			all = slices.Concat(all, c.deviations(s, line), c.gaps(s, line))
		} else {
			all = append(all, c.disputes(s)...)
		}
	}
	return slices.Concat(all, c.mismatches(), c.inheritances(), c.closures(), c.unread(), c.undeclared())
}

// DisagreementsOf returns those in which a member's file is the odd one.
func (c *Cluster) DisagreementsOf(m metadata.Member) []report.Disagreement {
	own := c.processes.where(func(p process) bool { return p.Member == m && p.File != nil })
	return slices.DeleteFunc(c.Disagreements(), func(d report.Disagreement) bool { return len(own) == 0 || d.Process != own[0].String() })
}

func show(s configdef.ClusterSetting, line configdef.Line) string {
	value := cmp.Or(s.Text(line), "none")
	switch name, _ := line.Split(); name {
	case "":
		return value + " (the default)"
	case s.Name:
		return value
	}
	return value + " (" + string(line) + ")"
}

// deviations reports what differs from a stored line: a line that all owners have removed, processes that are too old to apply it, and
// files that name another value.
func (c *Cluster) deviations(s configdef.ClusterSetting, line configdef.Line) (all []report.Disagreement) {
	d := report.Disagreement{Key: s.Name, Service: s.Files.String(), Other: theCluster, OtherValue: show(s, line)}
	if c.isKept(s, line) {
		d.Kind = report.Kept
		d.Process = c.processes.of(s.Files)[0].String()
		d.Value = show(s, "")
		all = append(all, d)
	}
	for _, p := range c.processes.of(s.ReadBy) {
		if p.File == nil && !p.fenced && s.Weakens(line, "") {
			d.Kind = report.OlderRelease
			d.Process = p.String()
			d.Value = "the value of its own file"
			all = append(all, d)
		}
	}
	prolonging := c.prolongations(s, line)
	if len(prolonging) > 0 { // Those are the odd files, and not the shorter ones.
		return append(all, prolonging...)
	}
	source := c.origin(s).Source
	if c.processes.giving(s, line).has(source) {
		d.Source = source
	}
	for _, p := range c.processes.naming(s) {
		own := p.Lines[s.Name]
		if s.Same(own, line) {
			continue
		}
		d.Kind = report.NotInForce
		if s.Weakens(own, line) {
			d.Kind = report.Unprotected
		}
		d.Process = p.String()
		d.Value = show(s, own)
		all = append(all, d)
	}
	return all
}

// prolongations reports the files of other services that keep a retention above what its owners ask for.
func (c *Cluster) prolongations(s configdef.ClusterSetting, line configdef.Line) (all []report.Disagreement) {
	owners := c.processes.of(s.Files).declared()
	shorter := owners.where(func(p process) bool { return s.Weakens(line, p.Lines[s.Name]) })
	if len(shorter) == 0 {
		return nil
	}
	for _, p := range c.givers(s, line) {
		if !p.runs(s.Files) {
			all = append(all, report.Disagreement{
				Kind: report.Prolonged, Key: s.Name, Service: s.Files.String(), Process: p.String(), Value: show(s, p.Lines[s.Name]),
				Other: shorter[0].String(), OtherValue: show(s, shorter[0].Lines[s.Name]),
			})
		}
	}
	return all
}

// gaps reports the owners that lack a line which would go with the last process that has it.
func (c *Cluster) gaps(s configdef.ClusterSetting, line configdef.Line) (all []report.Disagreement) {
	if s.Same(line, "") || s.Weakens(line, "") || len(c.givers(s, line)) == 0 {
		return nil
	}
	for _, p := range c.processes.of(s.Files).declared() {
		if p.Lines[s.Name] == "" && !p.inherits(s) {
			all = append(all, report.Disagreement{
				Kind: report.MissingLine, Key: s.Name, Service: s.Files.String(),
				Process: p.String(), Value: "no such line", Other: theCluster, OtherValue: show(s, line), Source: c.origin(s).Source,
			})
		}
	}
	return all
}

// overridden reports the lines that a dynamic config overrides, where that can surprise: nobody needs to have set min.insync.replicas,
// and whoever asks for a longer retention relies on it.
func (c *Cluster) overridden(s configdef.ClusterSetting, dynamic string) (all []report.Disagreement) {
	for _, p := range c.processes.naming(s) {
		own := s.Text(p.Lines[s.Name])
		otherMinISR := s.Name == "min.insync.replicas" && own != dynamic
		if otherMinISR || s.Weakens(p.Lines[s.Name], configdef.Line(s.Name+"="+dynamic)) {
			all = append(all, report.Disagreement{
				Kind: report.Overridden, Key: s.Name, Process: p.String(), Value: own, Other: theCluster, OtherValue: dynamic,
			})
		}
	}
	return all
}

// disputes compares the files of an upgraded cluster that has no line for a setting yet.
func (c *Cluster) disputes(s configdef.ClusterSetting) (all []report.Disagreement) {
	owners := c.processes.of(s.Files).declared()
	if len(owners) == 0 || c.founded() {
		return nil
	}
	line := owners[0].Lines[s.Name]
	for _, p := range c.concerned(s) {
		if own := p.Lines[s.Name]; !s.Same(own, line) {
			all = append(all, report.Disagreement{
				Kind: report.Disputed, Key: s.Name, Service: s.ReadBy.String(),
				Process: p.String(), Value: show(s, own), Other: owners[0].String(), OtherValue: show(s, line),
			})
		}
	}
	return all
}

// mismatches compares each compared value with the most frequent one.
func (c *Cluster) mismatches() (all []report.Disagreement) {
	byKey := map[string]processes{}
	for _, p := range c.processes.declared() {
		for key := range p.Compared {
			if key != superUsers || !c.inheritsSuperUsers(p) {
				byKey[key] = append(byKey[key], p)
			}
		}
	}
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		usual := mostFrequent(byKey[key], key)
		for _, p := range byKey[key] {
			if p.Compared[key] != usual.Compared[key] {
				all = append(all, report.Disagreement{
					Kind: report.Mismatch, Key: key, Process: p.String(), Value: p.Compared[key], Other: usual.String(), OtherValue: usual.Compared[key],
				})
			}
		}
	}
	return all
}

func mostFrequent(ps processes, key string) process {
	counts := map[string]int{}
	for _, p := range ps {
		counts[p.Compared[key]]++
	}
	return slices.MaxFunc(ps, func(a, b process) int { return counts[a.Compared[key]] - counts[b.Compared[key]] })
}

// unread finds keys that are only in the files of services that do not read them. A file that all services share has none.
func (c *Cluster) unread() (all []report.Disagreement) {
	byKey := map[string]processes{}
	for _, p := range c.processes.declared() {
		for _, key := range p.Keys {
			byKey[key] = append(byKey[key], p)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		readBy := configdef.ScopeOf(key).ReadBy
		readers := c.processes.of(readBy)
		if len(readers) == 0 || !readers.allDeclared() || len(byKey[key].of(readBy)) > 0 {
			continue
		}
		for _, p := range byKey[key] {
			all = append(all, report.Disagreement{Kind: report.Unread, Key: key, Service: readBy.String(), Process: p.String()})
		}
	}
	return all
}

// undeclared says what an upgraded cluster waits for.
func (c *Cluster) undeclared() (all []report.Disagreement) {
	if c.founded() || len(c.processes.declared()) == 0 {
		return nil
	}
	for _, p := range c.processes {
		if p.File == nil {
			all = append(all, report.Disagreement{Kind: report.Undeclared, Process: p.String()})
		}
	}
	if len(all) == 0 && len(c.stored(metadata.SettingLines)) == 0 {
		return []report.Disagreement{{Kind: report.Pending}}
	}
	return all
}
