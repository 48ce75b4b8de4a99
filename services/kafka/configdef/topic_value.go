package configdef

import (
	"math"

	"chancery.example/chancery.git/services/kafka/errcode"
)

// IsUnprotected reports whether a topic's own configs turn the protection off by name.
func IsUnprotected(configs map[string]string) bool {
	name := string(DeletionProtectionEnable)
	v, err := topicTable.get(name).Parse(configs[name])
	return err == nil && !v.Bool
}

// TopicValue returns the value of a topic config that takes effect, for code that goes through the table. Other code uses a TopicKey.
// Where a value stands for another config's, such as -2 in local.retention.ms, it returns that one.
// Unlike Topic.LocalRetention, it does not cap the local retention, because a policy must see what a longer retention would bring back.
func (l Layers) TopicValue(d *Def) Value {
	v := l.effective(d)
	switch d.Name {
	case string(LocalRetentionMs):
		v.Int = orWhole(v.Int, RetentionMs.Of(l))
	case string(LocalRetentionBytes):
		v.Int = orWhole(v.Int, RetentionBytes.Of(l))
	case string(RemoteCopyLagMs):
		v.Int = copyLag(v.Int, LocalRetentionMs.Of(l))
	case string(RemoteCopyLagBytes):
		v.Int = copyLag(v.Int, LocalRetentionBytes.Of(l))
	case string(SegmentBytes):
		if override := l.effective(topicTable.get(string(InternalSegmentBytes))); !override.Null {
			return override
		}
	}
	return v
}

// orWhole resolves -2, which stands for the whole log's retention.
func orWhole(local, whole int64) int64 {
	if local == -2 {
		return whole
	}
	return local
}

// localRetention is orWhole with a cap. A change of the cluster's defaults can make the local retention exceed the whole log's,
// which then applies too.
func localRetention(local, whole int64) int64 {
	if whole >= 0 && local > whole {
		return whole
	}
	return orWhole(local, whole)
}

// copyLag resolves -1, which stands for the local retention.
func copyLag(lag, local int64) int64 {
	if lag == -1 {
		return local
	}
	return lag
}

// KeepsLess compares two limits of retention, of which a negative one is none.
func KeepsLess(a, b int64) bool {
	if b < 0 {
		b = math.MaxInt64
	}
	return a >= 0 && a < b
}

// ErrProtected refuses a request that would take records from a protected topic. The consequence ends the sentence "..., and".
func ErrProtected(topic, consequence string) error {
	return errcode.PolicyViolation.Errorf("Topic '%s' is protected from deletion, and %s. Set its %s to false first.",
		topic, consequence, DeletionProtectionEnable)
}

// TopicText returns the value in force of a topic config that cannot be null, as text.
func (l Layers) TopicText(key string) string {
	d := Lookup(TopicResource, key)
	return *d.Format(l.TopicValue(d))
}
