package configdef

import "errors"

// Source says which layer a value comes from, with the numbers of DescribeConfigs.
type Source int8

// The sources.
const (
	DynamicTopic         Source = 1
	DynamicBroker        Source = 2
	DynamicDefaultBroker Source = 3
	StaticBroker         Source = 4
	Default              Source = 5
	DynamicBrokerLogger  Source = 6
	DynamicClientMetrics Source = 7
	DynamicGroup         Source = 8
)

// ownSources are the sources of values that are set on a resource itself.
var ownSources = map[Resource]Source{TopicResource: DynamicTopic, GroupResource: DynamicGroup, ClientMetricsResource: DynamicClientMetrics}

// brokerSources are the layers of broker configs in their order of precedence.
var brokerSources = []Source{DynamicBroker, DynamicDefaultBroker, StaticBroker}

// in looks a broker config up in one layer.
func (l Layers) in(source Source, name string) (value string, ok bool) {
	switch source {
	case DynamicBroker:
		value, ok = l.Broker[name]
	case DynamicDefaultBroker:
		value, ok = l.ClusterDefault[name]
	default:
		value, ok = l.static(name)
	}
	return value, ok
}

// convert reads a broker config's value as the value of the config that it gives the default of.
func (s Synonym) convert(d *Def, text string) (Value, error) {
	b := brokerTable.get(s.Name)
	v, err := b.Parse(text)
	switch {
	case err != nil:
		return v, err
	case s.First && len(v.List) > 0:
		return Value{Text: v.List[0]}, nil
	case s.Factor > 0:
		v.Int *= s.Factor
	}
	if d.Name == "retention.ms" && v.Int < 0 {
		v.Int = -1 // A broker takes every negative retention for unlimited.
	}
	return v, nil
}

// effective returns the effective value of a topic's or a group's config, in its own unit. It skips values that cannot be parsed.
func (l Layers) effective(d *Def) Value {
	for _, layer := range [...]map[string]string{l.Resource, l.TopicDefaults} {
		if text, ok := layer[d.Name]; ok {
			if v, err := d.Parse(text); err == nil {
				return v
			}
		}
	}
	for _, source := range brokerSources {
		for _, s := range d.Synonyms {
			text, ok := l.in(source, s.Name)
			if !ok {
				continue
			}
			if v, err := s.convert(d, text); err == nil {
				return v
			}
		}
	}
	// The default of the broker config counts, which is the table's own except for lists of which the first counts.
	if len(d.Synonyms) > 0 && d.Synonyms[0].First {
		if v, err := d.Synonyms[0].convert(d, brokerTable.get(d.Synonyms[0].Name).Default); err == nil {
			return v
		}
	}
	return d.DefaultValue()
}

// Topic has the values of the TopicKeys that a log needs for each batch, so that they are parsed once.
type Topic struct {
	// CleanupCompact and CleanupDelete are the entries of cleanup.policy; without either, everything is kept. A tiered topic
	// is compacted only by a policy of its own: one that it inherits has never deleted anything.
	CleanupCompact bool
	CleanupDelete  bool
	// CompressionType is producer, uncompressed, gzip, snappy, lz4 or zstd.
	CompressionType      string
	CompressionGzipLevel int
	CompressionLz4Level  int
	CompressionZstdLevel int

	MaxMessageBytes             int
	MaxDecompressedMessageBytes int
	// MessageTimestampType is CreateTime or LogAppendTime.
	MessageTimestampType        string
	MessageTimestampBeforeMaxMs int64
	MessageTimestampAfterMaxMs  int64
	MinInsyncReplicas           int
	UncleanLeaderElectionEnable bool

	// SegmentBytes counts internal.segment.bytes in, where that is set.
	SegmentBytes       int
	SegmentMs          int64
	SegmentJitterMs    int64
	SegmentIndexBytes  int
	IndexIntervalBytes int
	Preallocate        bool
	FlushMessages      int64
	FlushMs            int64
	FileDeleteDelayMs  int64

	// RetentionMs and RetentionBytes are -1 for no limit.
	RetentionMs            int64
	RetentionBytes         int64
	DeleteRetentionMs      int64
	MinCompactionLagMs     int64
	MaxCompactionLagMs     int64
	MinCleanableDirtyRatio float64

	// LeaderThrottledReplicas and FollowerThrottledReplicas are lists of partition:broker, or * alone.
	LeaderThrottledReplicas   []string
	FollowerThrottledReplicas []string

	// LocalRetentionMs and LocalRetentionBytes are -2 for the value of the whole log's retention.
	LocalRetentionMs         int64
	LocalRetentionBytes      int64
	RemoteStorageEnable      bool
	RemoteLogCopyDisable     bool
	RemoteLogDeleteOnDisable bool
	// RemoteCopyLagMs and RemoteCopyLagBytes are -1 for the value of the local retention; CopyLag has what that comes to.
	RemoteCopyLagMs    int64
	RemoteCopyLagBytes int64

	// DeadLetterQueueEnable means that share groups may use the topic as their dead-letter queue.
	DeadLetterQueueEnable bool
}

// CompactsLocally reports whether storage nodes compact the topic's logs. They never compact a tiered one.
func (t *Topic) CompactsLocally() bool { return t.CleanupCompact && !t.RemoteStorageEnable }

// CompactsRemotely reports whether tiering compacts the part of the topic's logs that no disk has any more.
func (t *Topic) CompactsRemotely() bool { return t.CleanupCompact && t.RemoteStorageEnable }

// LocalRetention is how long, and how much of, a tiered log stays on the storage nodes; -1 for no limit.
func (t *Topic) LocalRetention() (ms, bytes int64) {
	if t.keepsWholeTable() {
		return orWhole(t.LocalRetentionMs, t.RetentionMs), orWhole(t.LocalRetentionBytes, t.RetentionBytes)
	}
	return localRetention(t.LocalRetentionMs, t.RetentionMs), localRetention(t.LocalRetentionBytes, t.RetentionBytes)
}

// CopyLag is how old a closed segment is, and how much has been written behind it, before it is copied to the remote tier:
// either is enough, 0 for either means at once, and -1 that it never makes a segment due.
func (t *Topic) CopyLag() (ms, bytes int64) {
	localMs, localBytes := t.LocalRetention()
	return copyLag(t.RemoteCopyLagMs, localMs), copyLag(t.RemoteCopyLagBytes, localBytes)
}

// Topic resolves the configs of a topic: those set on it, over those of this node. A value that cannot be parsed counts as
// not set; the error then says so, and the result is good all the same.
func (n *Node) Topic(configs map[string]string) (Topic, error) {
	l := n.Layers(configs)
	// The checks need these as they are set, with -1 and -2.
	unresolved := func(key TopicKey[int64]) int64 { return l.effective(topicTable.get(string(key))).Int }
	t := Topic{
		CompressionType:             TopicCompressionType.Of(l),
		CompressionGzipLevel:        TopicCompressionGzipLevel.Of(l),
		CompressionLz4Level:         TopicCompressionLz4Level.Of(l),
		CompressionZstdLevel:        TopicCompressionZstdLevel.Of(l),
		MaxMessageBytes:             MaxMessageBytes.Of(l),
		MaxDecompressedMessageBytes: TopicMaxDecompressedMessageBytes.Of(l),
		MessageTimestampType:        MessageTimestampType.Of(l),
		MessageTimestampBeforeMaxMs: MessageTimestampBeforeMaxMs.Of(l),
		MessageTimestampAfterMaxMs:  MessageTimestampAfterMaxMs.Of(l),
		MinInsyncReplicas:           TopicMinInsyncReplicas.Of(l),
		UncleanLeaderElectionEnable: TopicUncleanLeaderElectionEnable.Of(l),
		SegmentBytes:                SegmentBytes.Of(l),
		SegmentMs:                   SegmentMs.Of(l),
		SegmentJitterMs:             SegmentJitterMs.Of(l),
		SegmentIndexBytes:           SegmentIndexBytes.Of(l),
		IndexIntervalBytes:          IndexIntervalBytes.Of(l),
		Preallocate:                 Preallocate.Of(l),
		FlushMessages:               FlushMessages.Of(l),
		FlushMs:                     FlushMs.Of(l),
		FileDeleteDelayMs:           FileDeleteDelayMs.Of(l),
		RetentionMs:                 RetentionMs.Of(l),
		RetentionBytes:              RetentionBytes.Of(l),
		DeleteRetentionMs:           DeleteRetentionMs.Of(l),
		MinCompactionLagMs:          MinCompactionLagMs.Of(l),
		MaxCompactionLagMs:          MaxCompactionLagMs.Of(l),
		MinCleanableDirtyRatio:      MinCleanableDirtyRatio.Of(l),
		LeaderThrottledReplicas:     LeaderReplicationThrottledReplicas.Of(l),
		FollowerThrottledReplicas:   FollowerReplicationThrottledReplicas.Of(l),
		LocalRetentionMs:            unresolved(LocalRetentionMs),
		LocalRetentionBytes:         unresolved(LocalRetentionBytes),
		RemoteStorageEnable:         RemoteStorageEnable.Of(l),
		RemoteLogCopyDisable:        RemoteLogCopyDisable.Of(l),
		RemoteLogDeleteOnDisable:    RemoteLogDeleteOnDisable.Of(l),
		RemoteCopyLagMs:             unresolved(RemoteCopyLagMs),
		RemoteCopyLagBytes:          unresolved(RemoteCopyLagBytes),
		DeadLetterQueueEnable:       ErrorsDeadLetterQueueGroupEnable.Of(l),
	}
	mayCompact := !t.RemoteStorageEnable || AsksForRemoteCompaction(configs)
	for _, policy := range CleanupPolicy.Of(l) {
		t.CleanupCompact = t.CleanupCompact || policy == "compact" && mayCompact
		t.CleanupDelete = t.CleanupDelete || policy == "delete"
	}
	return t, errors.Join(badValues(TopicResource, configs)...)
}

// withinBounds clamps a group's value to the node's bounds, which may have changed since it was set.
func (n *Node) withinBounds(d *Def, v Value) Value {
	if d.Type != Int {
		return v
	}
	if d.LowerBound != "" {
		v.Int = max(v.Int, n.value(d.LowerBound).Int)
	}
	if d.UpperBound != "" {
		v.Int = min(v.Int, n.value(d.UpperBound).Int)
	}
	return v
}
