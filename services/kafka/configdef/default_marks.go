package configdef

import (
	"cmp"
	"maps"
	"strings"
)

// DefaultMarks names the stored configs of a topic that nobody has set on it, because they come from the operator's defaults for
// tiered storage. Services obey them like any config, in every release. Clients and policies see them as defaults.
//
// A mark's value is what the default asks for. Where that would conflict with the topic's own configs, the stored value is the one
// that yields to them, so the stored configs are always valid together.
type DefaultMarks map[string]string

// inherited marks a config that is stored only for as long as the cluster's value would conflict.
const inherited = "inherited"

// yielding returns the value with which a limit follows the next wider one.
func yielding(name string) string {
	if strings.HasPrefix(name, "local.") {
		return "-2"
	}
	return "-1"
}

// Split moves the marked configs from Resource to TopicDefaults. A controller of an earlier release leaves a mark behind when a client
// sets its config, so the value must match too.
func (m DefaultMarks) Split(l Layers) Layers {
	if len(m) == 0 {
		return l
	}
	l.Resource, l.TopicDefaults = maps.Clone(l.Resource), map[string]string{}
	for name, asked := range m {
		if value := l.Resource[name]; value == asked || value == yielding(name) {
			l.TopicDefaults[name] = value
			delete(l.Resource, name)
		}
	}
	return l
}

// Stored returns a topic's configs as the metadata has them.
func (l Layers) Stored() map[string]string {
	stored := make(map[string]string, len(l.TopicDefaults)+len(l.Resource))
	maps.Copy(stored, l.TopicDefaults)
	maps.Copy(stored, l.Resource)
	return stored
}

// FitDefaults gives a topic the defaults for the configs that it does not set, and returns its layers and its marks.
func (n *Node) FitDefaults(own map[string]string, asked DefaultMarks) (Layers, DefaultMarks) {
	l, marks := n.Layers(own), DefaultMarks{}
	for name, value := range asked {
		if _, set := own[name]; !set && value != inherited {
			marks[name] = value
		}
	}
	l.TopicDefaults = maps.Clone(marks)
	t, _ := n.Topic(l.Stored()) // CheckTopic reports the values that are invalid.
	yield := func(name string) {
		l.TopicDefaults[name], marks[name] = yielding(name), cmp.Or(marks[name], inherited)
	}
	if !t.RemoteStorageEnable {
		return l, marks
	}
	for _, limits := range t.remoteLimits() {
		_, setsLocal := own[limits.localName]
		_, setsLag := own[limits.copyWaitName]
		conflicts := limits.checkRetention() != nil || t.RemoteLogCopyDisable || setsLag && limits.checkCopyLag() != nil
		if conflicts && !setsLocal && limits.local != -2 {
			yield(limits.localName)
			limits.local = -2
		}
		if !setsLag && limits.checkCopyLag() != nil {
			yield(limits.copyWaitName)
		}
	}
	return l, marks
}
