package clustersettings

import "chancery.example/chancery.git/services/kafka/configdef"

// This file decides what becomes of one setting's stored value when files change. The processes of the service whose files give that value
// are the setting's owners. A line is the key=value that a file has for the setting, and is empty if the file has none.
//
// The difficulty is to tell an operator's edit from a process that has joined with a wrong file. Say three storage nodes keep records for
// 30 days. If they restart one by one with 7 days, the cluster must take that value. If a fourth node joins with 7 days, it must not.
// So a value stays while any owner still has its line, and it remembers the process that it came from, its source. A change that
// weakens a setting, by deleting records sooner or ending the authorizer, cannot be undone, and needs more evidence than others.

// origin is stored beside a setting's line. Fields may only be added.
type origin struct {
	// Source is the identity of a process whose file gave the value, by a line or by the default. If that process shows another
	// file, the operator has edited it. Any other process with another file may just have been added.
	Source string `json:"source,omitempty"`
	// Absent is the source of the value before, if it was away when the value changed, and Former is that value's line.
	Absent string         `json:"absent,omitempty"`
	Former configdef.Line `json:"former,omitempty"`
}

type value struct {
	line configdef.Line
	origin
}

// from returns the value with the line of one of some processes, preferably one that answers and is its source.
func (v value) from(s configdef.ClusterSetting, ps processes) value {
	answering := ps.answering()
	if len(answering) > 0 {
		ps = answering
	}
	p := ps[max(0, ps.index(v.Source))]
	v.line = p.Lines[s.Name]
	v.Source = p.identity()
	return v
}

// first returns a setting's first value. If owners that start together differ, a line beats none, and a safer line the others.
func first(s configdef.ClusterSetting, owners processes) value {
	v := value{}.from(s, owners)
	for _, p := range owners.naming(s) {
		if v.line == "" || s.Prevails(p.Lines[s.Name], v.line) {
			v = v.from(s, processes{p})
		}
	}
	return v
}

// follow returns what becomes of a stored value. steady means that no process has come or gone for a while.
func (c *Cluster) follow(s configdef.ClusterSetting, v value, steady bool) value {
	v = c.afterReturn(s, v)
	next := c.requested(s, v, c.processes.running())
	if s.Same(next.line, v.line) {
		return next
	}
	sourceAnswers := c.processes.answering().has(v.Source)
	// A stateless process has no registration while it restarts, and any process is registered before its file is known.
	mayBeRestarting := !sourceAnswers || !c.processes.allDeclared()
	switch {
	case c.deletesOrOpens(s, v.line, next.line) && !s.Same(c.requested(s, v, c.processes).line, next.line):
		// The processes that are down would decide otherwise. Perhaps only an added storage node with a short retention runs, and
		// what it deletes would not come back with the others.
		return v

	case !steady && mayBeRestarting && c.mayHarm(s, v.line, next.line):
		// The process that would object gets time to come back.
		return v

	case sourceAnswers:
		// The source has restarted with an edited file, or another file asks for a longer retention.
		next.Absent = ""
		next.Former = ""
		return next

	default:
		// The source seems to have been replaced, as under Helm. If it was only away, afterReturn takes the change back.
		next.Absent = v.Source
		next.Former = v.line
		return next
	}
}

// afterReturn restores the value from before a source went away, once it is back. Otherwise the restart of a coordinator beside
// one with a wrong file would change the value for good, and so the order of restarts would matter.
func (c *Cluster) afterReturn(s configdef.ClusterSetting, v value) value {
	answering := c.processes.answering()
	i := answering.index(v.Absent)
	if i < 0 {
		return v
	}
	// A gateway that returns with a file from before the authorizer must neither end that, nor say who is allowed.
	if c.deletesOrOpens(s, v.line, v.Former) || answering[i].inherits(s) {
		return value{v.line, origin{Source: v.Source}}
	}
	return value{v.Former, origin{Source: v.Absent}}
}

// requested returns the value that the files of some processes ask for.
func (c *Cluster) requested(s configdef.ClusterSetting, v value, ps processes) value {
	return longest(s, c.agreed(s, v, ps), ps)
}

// agreed returns the value on which the owners among some processes agree, or else the one in force.
func (c *Cluster) agreed(s configdef.ClusterSetting, v value, ps processes) value {
	owners := ps.of(s.Files)
	naming := owners.naming(s)
	switch {
	case len(owners) == 0, !owners.allDeclared():
		// A file is unknown.
		return v

	case len(naming.giving(s, v.line)) > 0:
		// A file still has the value, as in the middle of a rolling restart.
		return v.confirmedBy(s, naming.giving(s, v.line))

	case naming.agreeOn(s) && len(naming) == len(owners):
		// All files have the new value.
		return v.from(s, naming)

	case v.line == "":
		// A first line in only some files is no edit of the cluster: it may have come with an added process.
		return v.confirmedBy(s, owners.giving(s, ""))

	case naming.agreeOn(s) && c.isEdited(s, v, naming[0].Lines[s.Name], ps):
		// The files that have a line agree after an edit, and the others go along.
		return v.from(s, naming)

	case c.isRemoved(s, v, ps):
		return v.from(s, owners)
	}
	return v
}

// isEdited reports whether the source's file has made way for a new line. If that deletes or opens something, the source must have it
// too: a removed line must not put an added process's short retention in force.
func (c *Cluster) isEdited(s configdef.ClusterSetting, v value, to configdef.Line, ps processes) bool {
	if c.deletesOrOpens(s, v.line, to) {
		return ps.naming(s).giving(s, to).has(v.Source)
	}
	return ps.declared().has(v.Source)
}

// confirmedBy makes one of the processes that have a value its source. A silent one does not qualify, or an edit of all the
// others' files would not be recognized until it is back.
func (v value) confirmedBy(s configdef.ClusterSetting, ps processes) value {
	if len(ps.answering()) == 0 {
		return v
	}
	return v.from(s, ps)
}

// isRemoved reports whether the default returns, because the line has gone from the files of some processes.
func (c *Cluster) isRemoved(s configdef.ClusterSetting, v value, ps processes) bool {
	switch {
	case s.Weakens(v.line, ""):
		// A lost line must neither delete records nor end the authorizer.
		return false
	case len(ps.naming(s)) > 0, !ps.allDeclared():
		return false
	case c.hasAuthorizer() && ps.of(s.Files).allInherit(s):
		// The line was removed together with the authorizer's, and so it is kept together with that.
		return false
	}
	// While the only process with the line is down, nobody has removed it.
	return ps.answering().has(v.Source) || (c.processes.allDeclared() && len(c.processes.naming(s)) == 0)
}

// longest raises a retention to the longest that a file of any service asks for. A line in the wrong file then costs room, where
// ignoring it would cost records.
func longest(s configdef.ClusterSetting, v value, ps processes) value {
	if !s.IsRetention() {
		return v
	}
	for _, p := range ps.naming(s) {
		if s.Weakens(p.Lines[s.Name], v.line) {
			v = v.from(s, processes{p})
		}
	}
	return v
}

// deletesOrOpens reports whether a change has effects that changing it back would not undo.
func (c *Cluster) deletesOrOpens(s configdef.ClusterSetting, from, to configdef.Line) bool {
	if s.Name == allowEveryone {
		return c.hasAuthorizer() && s.Text(to) == "true"
	}
	return s.Weakens(from, to)
}

// mayHarm also counts a change that locks users out.
func (c *Cluster) mayHarm(s configdef.ClusterSetting, from, to configdef.Line) bool {
	return s.Weakens(from, to) || (s.Name == allowEveryone && c.hasAuthorizer())
}
