package clustersettings

import (
	"slices"

	"chancery.example/chancery.git/services/kafka/configdef"
)

const (
	authorizerClass = "authorizer.class.name"
	allowEveryone   = "allow.everyone.if.no.acl.found"
)

// origin is stored beside a setting's line. Fields may only be added.
type origin struct {
	// Source is the identity of a process whose file gave the value, by a line or by the default.
	Source string `json:"source,omitempty"`
	// Absent is the source of the value before, if it had left when the value changed, and Former is that value's line.
	Absent string         `json:"absent,omitempty"`
	Former configdef.Line `json:"former,omitempty"`
}

type value struct {
	line configdef.Line
	origin
}

// from returns the value with the line of one of some processes, preferably that of its source.
func (v value) from(s configdef.ClusterSetting, ps processes) value {
	p := ps[max(0, ps.index(v.Source))]
	v.line, v.Source = p.Lines[s.Name], p.identity()
	return v
}

func (ps processes) index(identity string) int {
	return slices.IndexFunc(ps, func(p process) bool { return p.identity() == identity })
}

func (ps processes) has(identity string) bool { return ps.index(identity) >= 0 }

// first returns a setting's first value. If processes that start together differ, a line beats none, and a safer line the others.
func first(s configdef.ClusterSetting, owners processes) value {
	v := value{}.from(s, owners)
	for _, p := range owners.naming(s) {
		if v.line == "" || s.Prevails(p.Lines[s.Name], v.line) {
			v = v.from(s, processes{p})
		}
	}
	return v
}

// follow returns what becomes of a stored value.
//
// When the last process with the old value leaves, it has either been replaced, as under Helm, or is restarting beside one with a
// wrong file. So the value changes, but if that process returns, it is decided again as if it had never left. A change that could
// do harm meanwhile waits until the cluster is steady.
func (c *Cluster) follow(s configdef.ClusterSetting, v value, owners processes, steady bool) value {
	if owners.has(v.Absent) {
		if !s.Weakens(v.line, v.Former) && !predatesAuthorizer(s, owners[owners.index(v.Absent)]) {
			v.line, v.Source = v.Former, v.Absent
		}
		v.Absent, v.Former = "", ""
	}
	next := c.count(s, v, owners)
	switch {
	case s.Text(next.line) == s.Text(v.line):
	case owners.has(v.Source):
		next.Absent, next.Former = "", ""
	case !steady && c.mayHarm(s, v.line, next.line):
		return v
	default:
		next.Absent, next.Former = v.Source, v.line
	}
	return next
}

// count returns the value that the files ask for.
//
// An added process must not change it, but an edit must, even beside processes that lack the line. The two differ in who names the
// new value: after an edit, all of the owners do, or the one that named the old value.
func (c *Cluster) count(s configdef.ClusterSetting, v value, owners processes) value {
	naming := owners.naming(s)
	if unchanged := naming.giving(s, v.line); len(unchanged) > 0 {
		return v.from(s, unchanged)
	}
	if naming.agreeOn(s) && (len(naming) == len(owners) || v.line != "" && naming.has(v.Source)) {
		return v.from(s, naming)
	}
	isRemoved := len(c.processes.naming(s)) == 0 && c.processes.allDeclared() && !s.Weakens(v.line, "")
	if lacking := owners.giving(s, ""); len(lacking) > 0 && (v.line == "" || isRemoved) {
		return v.from(s, lacking)
	}
	return v
}

// mayHarm reports whether a change deletes something, or lets users in or locks them out.
func (c *Cluster) mayHarm(s configdef.ClusterSetting, from, to configdef.Line) bool {
	return s.Weakens(from, to) || s.Name == allowEveryone && c.configs().String(authorizerClass) != ""
}

// predatesAuthorizer reports whether a file says nothing of who is allowed, because it names no authorizer.
func predatesAuthorizer(s configdef.ClusterSetting, p process) bool {
	_, class := p.Lines[authorizerClass].Split()
	return s.Name == allowEveryone && class == ""
}
