package configdef

import (
	"errors"
	"maps"

	"chancery.example/chancery.git/services/kafka/errcode"
)

// Layers are the places where a value may be set, as maps from names to values as they were given.
type Layers struct {
	// Static is the node's properties file and command line.
	Static map[string]string
	// cluster has the Line of each setting that the cluster has stored, and own those of Static that may prevail over it.
	cluster map[string]string
	own     map[string]ownLine
	// ClusterDefault are the dynamic configs of all brokers, Broker those of the one broker.
	ClusterDefault map[string]string
	Broker         map[string]string
	// Resource are the configs of the topic, group or client metrics subscription.
	Resource map[string]string
	// TopicDefaults are the configs that the controller has given a topic; see DefaultMarks.
	TopicDefaults map[string]string
	// Overridden has the defaults that a topic gets when its own configs of these names are removed, or Inherited.
	Overridden map[string]string
}

// find returns the value of a broker config from the first layer that has it.
func (l Layers) find(name string) (string, bool) {
	for _, layer := range []map[string]string{l.Broker, l.ClusterDefault} {
		if v, ok := layer[name]; ok {
			return v, true
		}
	}
	return l.static(name)
}

// Node is the configuration of a process: its static properties and the dynamic broker configs that apply to it. It is
// immutable; a change of dynamic configs makes a new one.
type Node struct {
	layers Layers
}

// NewNode creates the configuration of a process from its properties. It does not validate them; Check does.
func NewNode(static map[string]string) *Node {
	static = maps.Collect(maps.All(static))
	// Kafka has two names for the id of a node.
	for _, names := range [][2]string{{"node.id", "broker.id"}, {"broker.id", "node.id"}} {
		if v, ok := static[names[0]]; ok {
			if _, ok := static[names[1]]; !ok {
				static[names[1]] = v
			}
		}
	}
	return &Node{Layers{Static: static}}
}

// WithDynamic returns the configuration with other dynamic broker configs: those of all brokers and those of this one. The
// maps must not change afterwards.
func (n *Node) WithDynamic(clusterDefault, broker map[string]string) *Node {
	return n.InCluster(n.layers.cluster, clusterDefault, broker)
}

// Layers returns the layers under a topic, a group or a client metrics subscription with these configs.
func (n *Node) Layers(resource map[string]string) Layers {
	l := n.layers
	l.Resource = resource
	return l
}

// Sets reports whether a config has a value other than its default. It is for names that are known only at run time.
func (n *Node) Sets(name string) bool {
	_, ok := n.layers.find(name)
	return ok
}

// Text returns the value of a string or password config, for a reader that shares its keys with clients' properties. It is empty
// for any other name.
func (n *Node) Text(name string) string {
	if Lookup(BrokerResource, name) == nil {
		return ""
	}
	return n.value(name).Text
}

// value returns a config's value. A value that cannot be parsed counts as not set: it was refused when it was given.
func (n *Node) value(name string) Value {
	d := Lookup(BrokerResource, name)
	if text, ok := n.layers.find(name); ok {
		if v, err := d.Parse(text); err == nil {
			return v
		}
	}
	return d.DefaultValue()
}

// Check validates the static properties: values that cannot be parsed or are out of bounds, and values that
// are inconsistent.
func (n *Node) Check() error {
	if errs := badValues(BrokerResource, n.layers.Static); errs != nil {
		return errors.Join(errs...)
	}
	if err := n.CheckTogether(); err != nil {
		return err
	}
	if !RemoteLogStorageSystemEnable.Of(n) {
		return nil
	}
	for _, l := range n.remoteDefaults() {
		if err := l.checkRetention(); err != nil {
			return err
		}
	}
	return nil
}

// CheckTogether checks that the values are consistent with each other.
func (n *Node) CheckTogether() error {
	retention := RetentionMs.Of(n.layers)
	maxIdle := ConnectionsMaxIdleMs.Of(n)
	queued := QueuedMaxRequestBytes.Of(n)
	rules := []struct {
		holds bool
		text  string
	}{
		{int64(NodeID.Of(n)) == int64(BrokerID.Of(n)) || NodeID.IsNull(n), "`node.id` and `broker.id` must be set to the same value"},
		{SegmentMs.Of(n.layers) >= 1, "log.roll.ms must be greater than or equal to 1"},
		{SegmentJitterMs.Of(n.layers) >= 0, "log.roll.jitter.ms must be greater than or equal to 0"},
		{retention >= 1 || retention == -1, "log.retention.ms must be unlimited (-1) or, greater than or equal to 1"},
		{LogCleanerDedupeBufferSize.Of(n)/max(1, int64(LogCleanerThreads.Of(n))) > 1<<20,
			"log.cleaner.dedupe.buffer.size must be at least 1MB per cleaner thread."},
		{ReplicaFetchWaitMaxMs.Of(n) <= ReplicaSocketTimeoutMs.Of(n),
			"replica.socket.timeout.ms should always be at least replica.fetch.wait.max.ms to prevent unnecessary socket timeouts"},
		{ReplicaFetchWaitMaxMs.Of(n) <= ReplicaLagTimeMaxMs.Of(n),
			"replica.fetch.wait.max.ms should always be less than or equal to replica.lag.time.max.ms to prevent frequent changes in ISR"},
		{queued <= 0 || queued >= int64(SocketRequestMaxBytes.Of(n)),
			"queued.max.request.bytes must be larger or equal to socket.request.max.bytes"},
		{int64(MaxConnectionsPerIP.Of(n)) > 0 || MaxConnectionsPerIPOverrides.Of(n) != "",
			"max.connections.per.ip can be set to zero only if max.connections.per.ip.overrides property is set."},
		{maxIdle < 0 || ConnectionFailedAuthenticationDelayMs.Of(n) < maxIdle,
			"connection.failed.authentication.delay.ms must be less than connections.max.idle.ms"},
		{LogCleanerMinCompactionLagMs.Of(n) <= LogCleanerMaxCompactionLagMs.Of(n),
			"log.cleaner.min.compaction.lag.ms must not be greater than log.cleaner.max.compaction.lag.ms"},
	}
	for _, r := range rules {
		if !r.holds {
			return errcode.InvalidConfig.Errorf("%s", r.text)
		}
	}
	return n.checkGroupBounds()
}

// checkGroupBounds ensures that the defaults of groups lie within the bounds for groups.
func (n *Node) checkGroupBounds() error {
	for i := range groupTable {
		d := &groupTable[i]
		if len(d.Synonyms) == 0 || d.LowerBound == "" && d.UpperBound == "" {
			continue
		}
		own := n.value(d.Synonyms[0].Name).Int
		if d.LowerBound != "" && own < n.value(d.LowerBound).Int {
			return errcode.InvalidConfig.Errorf("%s must be greater than or equal to %s", d.Synonyms[0].Name, d.LowerBound)
		}
		if d.UpperBound != "" && own > n.value(d.UpperBound).Int {
			return errcode.InvalidConfig.Errorf("%s must be less than or equal to %s", d.Synonyms[0].Name, d.UpperBound)
		}
	}
	return nil
}
