package kafkaadmin

import (
	"context"
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/saturate"
	"chancery.example/chancery.git/services/base/units"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
)

const (
	policyKey  = "cleanup.policy"
	tieringKey = "remote.storage.enable"
	uncleanKey = "unclean.leader.election.enable"

	// earliestLocalTimestamp makes ListOffsets return the first offset on the leader's disk.
	earliestLocalTimestamp = -4
)

// keepingKeys are the topic configs that decide which records stay.
var keepingKeys = []string{
	policyKey, "retention.ms", "retention.bytes", "min.compaction.lag.ms", "delete.retention.ms", tieringKey, uncleanKey,
}

// Alteration is a change of one config of a resource.
type Alteration struct {
	Resource Resource
	ConfigChange
}

// Alterations returns each change for each resource.
func Alterations(kind string, names []string, changes []ConfigChange) (all []Alteration) {
	for _, name := range names {
		for _, c := range changes {
			all = append(all, Alteration{Resource{kind, name}, c})
		}
	}
	return all
}

// keepingKey returns the topic config among keepingKeys that the alteration affects, or "". That is retention.ms both for a change of a
// topic's retention.ms, and for a change of log.retention.ms on a node or the cluster, which topics inherit.
func (c Alteration) keepingKey() string {
	key, _ := lists.Find(keepingKeys, func(key string) bool {
		synonyms := configdef.Lookup(configdef.TopicResource, key).Synonyms
		inherited := c.Resource.Kind == NodeResource || c.Resource.Kind == ClusterResource
		setsKey := c.Resource.Kind == TopicResource && c.Name == key
		setsDefault := inherited && len(synonyms) > 0 && synonyms[0].Name == c.Name
		return setsKey || setsDefault
	})
	return key
}

// Concerns reports whether the alteration has a say in which records a topic keeps.
func (c Alteration) Concerns(topic string) bool {
	return (c.Resource.Kind != TopicResource || c.Resource.Name == topic) && c.keepingKey() != ""
}

// ConfigLosses returns the losses that alterations cause, once those in given are made. A topic whose configs cannot be read has a
// loss of unknown size. The error means that the topics which inherit a changed default could not be listed.
func (a *Admin) ConfigLosses(ctx context.Context, given, alterations []Alteration) (losses []Loss, err error) {
	var names []string
	inherited := false
	now := time.Now()
	for _, c := range alterations {
		switch {
		case c.keepingKey() == "":
		case c.Resource.Kind == TopicResource:
			names = append(names, c.Resource.Name)
		default:
			inherited = true
		}
	}
	if inherited {
		var topics []Topic
		topics, _, err = a.metadata(ctx, nil)
		names = append(names, TopicNames(topics)...)
	}
	return a.lossesOf(ctx, lists.Distinct(names), func(name string, configs layers) Loss {
		before := configs.alter(name, given)
		ownBefore := configs.ownRetention()
		after := configs.alter(name, alterations)
		ownAfter := configs.ownRetention()
		l := configLoss(before, after, now)
		if len(ownAfter) < len(ownBefore) {
			return a.archiveLoss(ctx, name, ownBefore, ownAfter, l)
		}
		return l
	}), err
}

// archiveLoss returns the loss of a topic whose own retention configs change from before to after, which has fewer. An archive is a mirror
// with a retention of its own. If the change ends that, the topic loses all that its source no longer has. Any other topic has the ordinary
// loss.
func (a *Admin) archiveLoss(ctx context.Context, topic string, before, after map[string]string, ordinary Loss) Loss {
	mirrors, _, err := a.Mirrors(ctx, "", topic)
	if err != nil && !errors.Is(err, report.ErrUnsupported) {
		return Loss{Cause: "it cannot be told whether it is an archive", unknown: true}
	}
	if len(mirrors) == 0 || !mirrors[0].GivesUpRetention(before, after) {
		return ordinary
	}
	return mirrors[0].historyLoss()
}

// historyLoss is the loss of the mirror's records that lie below its source's start offset.
func (m *Mirror) historyLoss() Loss {
	l := Loss{Cause: "it is no longer an archive, and keeps only what its source has", spans: map[int32]span{}}
	for _, c := range m.Copies {
		l.spans[c.Number] = span{0, deref(c.SourceStart)}
		l.unknown = l.unknown || c.SourceStart == nil
	}
	return l
}

// RetentionCost measures what the topics' retention would delete now. A mirror keeps those records only until it ends.
func (a *Admin) RetentionCost(ctx context.Context, topics []string) Cost {
	now := time.Now()
	losses := a.lossesOf(ctx, topics, func(name string, configs layers) Loss {
		unlimited := configs.alter(name, nil)
		unlimited["retention.ms"] = "-1"
		unlimited["retention.bytes"] = "-1"
		return configLoss(unlimited, configs.alter(name, nil), now)
	})
	return a.Cost(ctx, losses...)
}

// layers has a topic's values of keepingKeys, by key and then by the source that sets them, for example {"retention.ms": {"topic": "1000",
// "default": "604800000"}}. It is nil if the topic does not exist.
type layers map[string]map[string]string

// describeLayers leaves out the topics without an answer.
func (a *Admin) describeLayers(ctx context.Context, topics []string) map[string]layers {
	described := map[string]layers{}
	_ = a.askForConfigs(ctx, TopicResource, topics, keepingKeys, true, func(r *kmsg.DescribeConfigsResponseResource) {
		switch r.ErrorCode {
		case 0:
			described[r.ResourceName] = layersOf(r.Configs)
		case kerr.UnknownTopicOrPartition.Code, kerr.InvalidTopicException.Code:
			described[r.ResourceName] = nil
		}
	})
	return described
}

// lossesOf judges topics by their configs. One whose configs cannot be read has a loss of unknown size.
func (a *Admin) lossesOf(ctx context.Context, topics []string, judge func(topic string, configs layers) Loss) (losses []Loss) {
	described := a.describeLayers(ctx, topics)
	for _, name := range topics {
		l := Loss{Cause: "its configs cannot be read", unknown: true}
		if configs, answered := described[name]; answered {
			l = judge(name, configs)
		}
		l.Topic = name
		if l.Cause != "" {
			losses = append(losses, l)
		}
	}
	return losses
}

func layersOf(configs []kmsg.DescribeConfigsResponseResourceConfig) layers {
	l := layers{}
	for _, key := range keepingKeys {
		l[key] = map[string]string{DefaultSource: configdef.Lookup(configdef.TopicResource, key).Default}
	}
	for _, c := range configs {
		if l[c.Name] == nil {
			continue
		}
		for _, s := range slices.Backward(c.ConfigSynonyms) { // Within a source, the first one wins.
			if s.Value != nil {
				l[c.Name][sourceName(s.Source)] = inMilliseconds(s.Name, *s.Value)
			}
		}
		l[c.Name][sourceName(c.Source)] = deref(c.Value)
	}
	return l
}

// inMilliseconds converts the value of a synonym such as log.retention.hours, and leaves others as they are.
func inMilliseconds(name, value string) string {
	unit := map[string]time.Duration{"hours": time.Hour, "minutes": time.Minute}[name[strings.LastIndex(name, ".")+1:]]
	n, err := strconv.ParseInt(value, 10, 64)
	if unit == 0 || err != nil {
		return value
	}
	return strconv.FormatInt(saturate.Mul(n, unit.Milliseconds()), 10)
}

// alter changes l by those alterations that concern a topic, and returns the values that then apply to the topic. Without alterations it only
// reads them.
func (l layers) alter(topic string, alterations []Alteration) map[string]string {
	for _, c := range alterations {
		if !c.Concerns(topic) {
			continue
		}
		sources := l[c.keepingKey()]
		value, err := PlainValue(c.Name, c.Value)
		if sources == nil || err != nil {
			continue
		}
		old := configdef.SplitList(effective(sources))
		items := configdef.SplitList(value)
		switch c.Op {
		case kmsg.IncrementalAlterConfigOpDelete:
			delete(sources, c.Resource.Kind)
		case kmsg.IncrementalAlterConfigOpAppend:
			sources[c.Resource.Kind] = strings.Join(append(old, items...), ",")
		case kmsg.IncrementalAlterConfigOpSubtract:
			sources[c.Resource.Kind] = strings.Join(slices.DeleteFunc(old, func(item string) bool { return slices.Contains(items, item) }), ",")
		default:
			sources[c.Resource.Kind] = strings.TrimSpace(value)
		}
	}
	values := map[string]string{}
	for key, sources := range l {
		values[key] = effective(sources)
	}
	dropIgnoredPolicy(values, l[policyKey][TopicResource])
	return values
}

// ValuesInForce is Values for a topic, with the cleanup.policy that really applies: a tiered topic ignores a compact that it only inherits.
func ValuesInForce(configs []Config) map[string]string {
	values := Values(configs)
	own := Values(lists.Filter(configs, func(c Config) bool { return c.Source == TopicResource }))
	dropIgnoredPolicy(values, own[policyKey])
	return values
}

func dropIgnoredPolicy(values map[string]string, ownPolicy string) {
	if policy, known := values[policyKey]; known {
		values[policyKey] = configdef.PolicyToKeep(policy, map[string]string{policyKey: ownPolicy, tieringKey: values[tieringKey]})
	}
}

// ownRetention returns the mirror.RetentionKeys that the topic itself sets.
func (l layers) ownRetention() map[string]string {
	own := map[string]string{}
	for _, key := range mirror.RetentionKeys {
		if value, set := l[key][TopicResource]; set {
			own[key] = value
		}
	}
	return own
}

// effective returns the value of the source with the highest precedence.
func effective(sources map[string]string) string {
	for _, source := range []string{TopicResource, NodeResource, ClusterResource, "file"} {
		if value, ok := sources[source]; ok {
			return value
		}
	}
	return sources[DefaultSource]
}

// configLoss compares a topic's configs. The result has no Cause if the new ones keep all that the old ones keep.
func configLoss(before, after map[string]string, now time.Time) (l Loss) {
	var causes []string
	// falls returns the new value of a limit, and whether it is lower than the old one. If so, it also adds a cause.
	falls := func(policy, key string) (int64, bool) {
		from := keepingLimit(before, policy, key)
		to := keepingLimit(after, policy, key)
		if to < from {
			causes = append(causes, key+" becomes "+units.Readable(key, after[key]))
		}
		return to, to < from
	}
	if ms, lower := falls("delete", "retention.ms"); lower {
		l.before = append(l.before, max(0, now.UnixMilli()-ms))
	}
	if bytes, lower := falls("delete", "retention.bytes"); lower {
		l.keepBytes = &bytes
	}
	if hasPolicy(after, "compact") && !hasPolicy(before, "compact") {
		l.all = true
		causes = append(causes, "compaction keeps only the last record of each key")
	} else {
		_, recordsSooner := falls("compact", "min.compaction.lag.ms")
		_, tombstonesSooner := falls("compact", "delete.retention.ms")
		if tombstonesSooner {
			causes[len(causes)-1] += ", which removes only tombstones"
		}
		l.all = recordsSooner || tombstonesSooner
	}
	if strings.EqualFold(before[tieringKey], "true") && strings.EqualFold(after[tieringKey], "false") {
		l.before = append(l.before, earliestLocalTimestamp)
		causes = append(causes, "its remote tier is deleted")
	}
	if len(causes) == 0 && strings.EqualFold(before[uncleanKey], "false") && strings.EqualFold(after[uncleanKey], "true") {
		l.unknown = true
		l.onlyOffline = true
		causes = append(causes, UncleanCause)
	}
	l.Cause = strings.Join(causes, " and ")
	return l
}

// UncleanCause is the Cause of an unclean election.
const UncleanCause = "a replica that is out of sync may become the leader"

func hasPolicy(configs map[string]string, policy string) bool {
	return slices.Contains(configdef.SplitList(configs[policyKey]), policy)
}

// keepingLimit returns the largest number if a limit is off, or belongs to a cleanup policy that the topic lacks.
func keepingLimit(configs map[string]string, policy, key string) int64 {
	n, err := strconv.ParseInt(configs[key], 10, 64)
	if err != nil || n < 0 || !hasPolicy(configs, policy) {
		return math.MaxInt64
	}
	return n
}
