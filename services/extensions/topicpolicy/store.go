package topicpolicy

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// ResourceType is the type of the config resources that hold rules. Each config maps a subject to its rule.
const ResourceType = 125

// Resource names the resource of a tenant's rules, or of the cluster's for the empty prefix. A later tenant of the same name has
// another prefix. The name does not begin with it, because the rules do not count as the tenant's own configs.
func Resource(p tenant.Prefix) string { return "topics/" + string(p) }

// Scopes returns whose rules apply to a topic: its tenant's and the cluster's. None apply to an internal topic.
func Scopes(topic string) []tenant.Prefix {
	if internaltopic.ShardKindOf(topic) != internaltopic.NoShard {
		return nil
	}
	return slices.Compact([]tenant.Prefix{tenant.PrefixOf(topic), ""})
}

// Encode returns the stored form.
func (r Rule) Encode() string {
	text, _ := json.Marshal(r) // It holds only strings and booleans.
	return string(text)
}

// Decode reads and validates the stored form.
func Decode(text string) (*Compiled, error) {
	var r Rule
	if err := json.Unmarshal([]byte(text), &r); err != nil {
		return nil, fmt.Errorf("malformed rule: %w", err)
	}
	return Compile(r)
}

// Stored has the encoded rules of a tenant or of the cluster, by their subjects.
type Stored map[string]string

// Cache holds compiled rules by their stored form, which many tenants share. It belongs to one goroutine.
type Cache map[string]*Compiled

// Rules returns some stored rules, sorted by subject. It skips those that only a later release understands.
func (c Cache) Rules(configs Stored) (rules []*Compiled) {
	for _, subject := range slices.Sorted(maps.Keys(configs)) {
		rule, known := c[configs[subject]]
		if !known {
			rule, _ = Decode(configs[subject])
			c[configs[subject]] = rule
		}
		if rule != nil {
			rules = append(rules, rule)
		}
	}
	return rules
}

// Request returns the request that sets a subject's rule in its stored form, or removes it if that is empty. The tenant's name is
// empty for the cluster. The active controller validates it.
func Request(tenantName, subject, rule string) *kmsg.IncrementalAlterConfigsRequest {
	return &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: ResourceType, ResourceName: tenantName,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: subject, Value: &rule}},
	}}}
}

// ParseRequest reverses Request.
func ParseRequest(r *kmsg.IncrementalAlterConfigsRequestResource) (subject, rule string, _ error) {
	if len(r.Configs) != 1 {
		return "", "", errcode.InvalidRequest.Errorf("the request changes %d rules, expected 1", len(r.Configs))
	}
	return r.Configs[0].Name, *cmp.Or(r.Configs[0].Value, new("")), nil
}

// MinSegmentTime is the floor of a new tenant's segment.ms.
const MinSegmentTime = 10 * time.Minute

// ForNewTenants returns the rules that keep a tenant's topics from hurting the nodes that it shares. They admit the cluster's
// defaults, and what Kafka Streams and Connect set.
func ForNewTenants() []Rule {
	segmentMs := strconv.FormatInt(MinSegmentTime.Milliseconds(), 10)
	return []Rule{
		{Subject: "compression.zstd.level", Max: "9", OrDefault: true},
		{Subject: "file.delete.delay.ms", Max: "60000", OrDefault: true},
		{Subject: "flush.messages", Min: "10000", OrDefault: true},
		{Subject: "flush.ms", Min: "1000", OrDefault: true},
		{Subject: "follower.replication.throttled.replicas", Forbidden: true},
		{Subject: "index.interval.bytes", Min: "1024", OrDefault: true},
		{Subject: "internal.segment.bytes", Forbidden: true},
		{Subject: "leader.replication.throttled.replicas", Forbidden: true},
		{Subject: "max.compaction.lag.ms", Min: segmentMs, OrDefault: true}, // It rolls segments like segment.ms.
		{Subject: "min.cleanable.dirty.ratio", Min: "0.01", OrDefault: true},
		{Subject: "preallocate", Allowed: []string{"false"}, OrDefault: true},
		{Subject: "segment.index.bytes", Min: "1048576", Max: "104857600", OrDefault: true},
		{Subject: "segment.ms", Min: segmentMs, OrDefault: true},
	}
}
