package configdef

import (
	"math"
	"strings"
)

// DeletionProtection is the topic config that refuses the deletion of a topic and its records.
const DeletionProtection = "deletion.protection.enable"

// RelayEnable is the topic config that sends a topic's records between zones through the object store.
const RelayEnable = "relay.enable"

// RecoveryExclude is the topic config that keeps a topic's records out of recovery points.
const RecoveryExclude = "recovery.points.exclude"

// IsProtected reports whether a topic's own configs protect it from deletion.
func IsProtected(configs map[string]string) bool {
	return strings.EqualFold(trim(configs[DeletionProtection]), "true")
}

// IsUnprotected reports whether a topic's own configs turn the protection off by name.
func IsUnprotected(configs map[string]string) bool {
	return strings.EqualFold(trim(configs[DeletionProtection]), "false")
}

// TopicValue returns the value of a topic config that takes effect. Where a value stands for another config's, such as -2 in
// local.retention.ms, it returns that one.
func (l Layers) TopicValue(name string) Value {
	d := topicTable.get(name)
	if d == nil {
		panic("configdef: there is no topic config " + name)
	}
	v := l.effective(d)
	if whole, ok := strings.CutPrefix(name, "local."); ok && v.Int == -2 {
		return l.TopicValue(whole)
	}
	if unit, ok := strings.CutPrefix(name, "remote.copy.lag."); ok && v.Int == -1 {
		return l.TopicValue("local.retention." + unit)
	}
	if name == "segment.bytes" {
		if override := l.TopicValue("internal.segment.bytes"); !override.Null {
			return override
		}
	}
	return v
}

// KeepsLess compares two limits of retention, of which a negative one is none.
func KeepsLess(a, b int64) bool {
	if b < 0 {
		b = math.MaxInt64
	}
	return a >= 0 && a < b
}
