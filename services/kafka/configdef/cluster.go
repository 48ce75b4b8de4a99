package configdef

import (
	"slices"
	"strings"
	"sync"
)

// Line is how a file names a setting, such as "log.retention.hours=4320". It is empty for a file that leaves the default.
type Line string

// Split returns the key and the value.
func (l Line) Split() (name, value string) {
	name, value, _ = strings.Cut(string(l), "=")
	return name, value
}

// ClusterSetting is a setting of which a cluster has one value. Keys that differ only in their unit are one setting, under the
// name of the finest.
type ClusterSetting struct {
	*Def
	Scope
}

// ClusterSettings lists them. The result must not be changed.
var ClusterSettings = sync.OnceValue(func() (all []ClusterSetting) {
	for _, defs := range []table{{allowEveryone}, brokerTable} {
		for i := range defs {
			d := &defs[i]
			if scope := ScopeOf(d.Name); scope.Kind == ClusterScope && SettingName(d.Name) == d.Name {
				all = append(all, ClusterSetting{d, scope})
			}
		}
	}
	return all
})

// SettingName returns the name of the setting that a key belongs to.
func SettingName(key string) string {
	for _, group := range synonymGroups {
		if slices.Contains(group, key) {
			return group[0]
		}
	}
	return key
}

// LineOf returns the line that gives the setting its value in a node, below the dynamic configs.
func (s ClusterSetting) LineOf(n *Node) Line {
	for _, name := range synonymNames(s.Name) {
		if value, ok := n.layers.static(name); ok && SettingName(name) == s.Name {
			return Line(name + "=" + trim(value))
		}
	}
	return ""
}

// topicConfigs are those whose default can be given in several units.
var topicConfigs = map[string]string{"log.retention.ms": "retention.ms", "log.roll.ms": "segment.ms", "log.roll.jitter.ms": "segment.jitter.ms"}

func (s ClusterSetting) value(l Line) Value {
	name, text := l.Split()
	if config, ok := topicConfigs[s.Name]; ok {
		return Layers{Static: map[string]string{name: text}}.effective(topicTable.get(config))
	}
	if v, err := s.Parse(text); l != "" && err == nil {
		return v
	}
	return s.DefaultValue()
}

// Text returns the value that a line gives the setting, in one spelling and unit.
func (s ClusterSetting) Text(l Line) string {
	v := s.value(l)
	if v.Null {
		return ""
	}
	if s.Name == "log.cleanup.policy" {
		slices.Sort(v.List)
	}
	return *s.Format(v)
}

// Same reports whether two lines give the setting the same value.
func (s ClusterSetting) Same(a, b Line) bool { return a == b || s.Text(a) == s.Text(b) }

// Weakens reports whether a change turns the authorizer off, or deletes something sooner.
func (s ClusterSetting) Weakens(from, to Line) bool {
	switch s.Name {
	case "authorizer.class.name":
		return s.value(from).Text != "" && s.value(to).Text == ""
	case "log.cleanup.policy":
		before := s.value(from).List
		return slices.ContainsFunc(s.value(to).List, func(policy string) bool { return !slices.Contains(before, policy) })
	}
	return s.IsRetention() && KeepsLess(s.value(to).Int, s.value(from).Int)
}

// IsRetention reports whether a greater value keeps something for longer. Local retention does not count, since it loses nothing.
func (s ClusterSetting) IsRetention() bool {
	switch s.Name {
	case "log.retention.ms", "log.retention.bytes", "log.cleaner.delete.retention.ms", "log.cleaner.min.compaction.lag.ms",
		"offsets.retention.minutes", "recovery.points.retention.ms", "relay.retention.ms":
		return true
	}
	return false
}

// Prevails reports whether a process that acts on the setting applies its own line instead of the cluster's. The cluster's value
// lags behind the files during a restart, and until then it must neither delete nor expose what a file asks to protect.
func (s ClusterSetting) Prevails(own, cluster Line) bool {
	return own != "" && own != cluster && s.Weakens(own, cluster) && !s.Weakens(cluster, own)
}

// ownLine is a line in the file of a process that acts on its setting.
type ownLine struct {
	setting ClusterSetting
	line    Line
}

// NewNodeOf is NewNode for a process that runs a service, and whose lines may therefore prevail.
func NewNodeOf(service Services, static map[string]string) *Node {
	n := NewNode(static)
	n.layers.own = map[string]ownLine{}
	for _, s := range ClusterSettings() {
		if line := s.LineOf(n); line != "" && s.ReadBy.Has(service) {
			n.layers.own[s.Name] = ownLine{s, line}
		}
	}
	return n
}

// InCluster returns the configuration with a cluster's lines, by the names of their settings, and with its dynamic broker configs.
// The maps must not change afterwards.
func (n *Node) InCluster(lines, clusterDefault, broker map[string]string) *Node {
	return &Node{Layers{Static: n.layers.Static, own: n.layers.own, cluster: lines, ClusterDefault: clusterDefault, Broker: broker}}
}

// Static returns a key's value below the dynamic configs.
func (n *Node) Static(name string) string {
	value, _ := n.layers.static(name)
	return value
}

// static looks a key up in the files' layer, where the cluster's line takes the place of the process's own.
func (l Layers) static(name string) (string, bool) {
	setting := SettingName(name)
	line, stored := l.cluster[setting]
	if own := l.own[setting]; !stored || own.setting.Prevails(own.line, Line(line)) {
		value, ok := l.Static[name]
		return value, ok
	}
	if key, value := Line(line).Split(); key == name {
		return value, true
	}
	return "", false
}
