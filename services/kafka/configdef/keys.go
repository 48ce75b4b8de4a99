package configdef

import (
	"time"

	"chancery.example/chancery.git/services/base/saturate"
)

// A key is a config's name with the type of its value. keys_generated.go has a constant for each, so the compiler finds a
// misspelled name, a wrong type, and a topic's config that is read from a node. string(key) is the name.
type (
	// BrokerKey names a config of a process.
	BrokerKey[T valueType] string
	// MillisKey names a config of a process that is in milliseconds.
	MillisKey string
	// TopicKey names a config of a topic.
	TopicKey[T valueType] string
	// GroupKey names a config of a group.
	GroupKey[T valueType] string
	// ClientMetricsKey names a config of a subscription to clients' metrics.
	ClientMetricsKey[T valueType] string
)

type valueType interface {
	bool | int | int64 | float64 | string | []string
}

// as returns the field of a value that has a type. Null gives the zero value.
func as[T valueType](v Value) (typed T) {
	switch field := any(&typed).(type) {
	case *bool:
		*field = v.Bool
	case *int:
		*field = int(v.Int)
	case *int64:
		*field = v.Int
	case *float64:
		*field = v.Double
	case *string:
		*field = v.Text
	case *[]string:
		*field = v.List
	}
	return typed
}

// Of returns the config's value, or the zero value if it has none.
func (k BrokerKey[T]) Of(n *Node) T { return as[T](n.value(string(k))) }

// IsSet reports whether the config has a value other than its default.
func (k BrokerKey[T]) IsSet(n *Node) bool { return n.Sets(string(k)) }

// IsNull reports whether the config has neither a value nor a default.
func (k BrokerKey[T]) IsNull(n *Node) bool { return n.value(string(k)).Null }

// Of returns the config's milliseconds, or 0 if it has no value.
func (k MillisKey) Of(n *Node) int64 { return n.value(string(k)).Int }

// Duration returns the config's value, at most saturate.Forever.
func (k MillisKey) Duration(n *Node) time.Duration { return saturate.Millis(k.Of(n)) }

// IsSet reports whether the config has a value other than its default.
func (k MillisKey) IsSet(n *Node) bool { return n.Sets(string(k)) }

// Of returns the value that takes effect for a topic.
func (k TopicKey[T]) Of(l Layers) T { return as[T](l.TopicValue(topicTable.get(string(k)))) }

// In returns the value that some configs give by themselves, without a cluster's defaults. They are those that DescribeConfigs
// has returned, or a topic's own ones if no broker config is a default for this key.
func (k TopicKey[T]) In(configs map[string]string) T { return k.Of(Layers{Resource: configs}) }

// Of returns the value that takes effect for a group with some configs.
func (k GroupKey[T]) Of(n *Node, configs map[string]string) T {
	d := groupTable.get(string(k))
	return as[T](n.withinBounds(d, n.Layers(configs).effective(d)))
}

// In returns the value for a subscription with some configs.
func (k ClientMetricsKey[T]) In(configs map[string]string) T {
	return as[T](Layers{Resource: configs}.effective(clientMetricsTable.get(string(k))))
}
