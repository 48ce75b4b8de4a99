package configdef

import (
	"cmp"
	"maps"
	"strings"
)

// DefaultMarks names the stored configs of a topic that nobody has set on it, because they come from its tenant's retention or from the
// operator's defaults for tiered storage. Services obey them like any config, in every release. Clients and policies see them as defaults.
//
// A mark's value is what the default asks for. Where that would conflict with the topic's own configs, the stored value is the one
// that yields to them, so the stored configs are always valid together.
//
// While the topic sets a config itself, the mark waits under overriddenPrefix. It needs that other name because the topic may set
// the very value that the default has.
type DefaultMarks map[string]string

// Inherited is the mark of a config whose default is the cluster's value. Such a config is stored only while that value would conflict.
const Inherited = "inherited"

const overriddenPrefix = "overridden."

// yielding returns the value with which a limit follows the next wider one, or nothing for a config that never yields.
func yielding(name string) string {
	switch {
	case strings.HasPrefix(name, "local."):
		return "-2"
	case strings.HasPrefix(name, "remote.copy.lag."):
		return "-1"
	}
	return ""
}

// Split moves the marked configs from Resource to TopicDefaults, and lists the Overridden ones. A link leaves a mark as it is when
// it sets the config, so the value must match too.
func (m DefaultMarks) Split(l Layers) Layers {
	if len(m) == 0 {
		return l
	}
	stored := l.Resource
	l.Resource = maps.Clone(stored)
	l.TopicDefaults = map[string]string{}
	l.Overridden = map[string]string{}
	for key, asked := range m {
		name, isOverridden := strings.CutPrefix(key, overriddenPrefix)
		value, isStored := stored[name]
		switch {
		case !isStored:
		case !isOverridden && (value == asked || value == yielding(name)):
			l.TopicDefaults[name] = value
			delete(l.Resource, name)
		default:
			l.Overridden[name] = asked
		}
	}
	return l
}

// Asked returns what the marks ask for, of the defaults that a topic has or overrides.
func (m DefaultMarks) Asked(l Layers) DefaultMarks {
	asked := DefaultMarks{}
	for key, value := range m {
		name := strings.TrimPrefix(key, overriddenPrefix)
		if l.TopicDefaults[name] != "" || l.Overridden[name] != "" {
			asked[name] = value
		}
	}
	return asked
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
	l := n.Layers(own)
	l.TopicDefaults = map[string]string{}
	marks := DefaultMarks{}
	for name, value := range asked {
		if _, set := own[name]; set {
			marks[overriddenPrefix+name] = value
		} else if value != Inherited {
			marks[name] = value
			l.TopicDefaults[name] = value
		}
	}
	t, _ := n.Topic(l.Stored()) // CheckTopic reports the values that are invalid.
	yield := func(name string) {
		l.TopicDefaults[name] = yielding(name)
		marks[name] = cmp.Or(marks[name], Inherited)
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
