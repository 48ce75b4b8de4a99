package kafkaadmin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/configcheck"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// A cluster accepts and stores some configs that have no effect, such as one that depends on another config that is not set. The
// protocol has no way to warn of that, so this file works it out in the client.

// IgnoredConfig is a config that a cluster does not act on.
type IgnoredConfig struct {
	Resource    Resource
	Key, Reason string
}

func (c IgnoredConfig) String() string { return c.Show(nil) }

// Show is String with the names that people read.
func (c IgnoredConfig) Show(t *tenantname.Tenants) string {
	if c.Resource.Kind == ClusterResource {
		return fmt.Sprintf("%s has no effect. %s", c.Key, c.Reason)
	}
	return fmt.Sprintf("%s has no effect on %s %q. %s", c.Key, c.Resource.Kind, tenantname.Name(c.Resource.Name).Show(t), c.Reason)
}

// WithoutEffect returns the alterations, made or planned, that set a config in vain. It is advice, and leaves out what it cannot find out.
func (a *Admin) WithoutEffect(ctx context.Context, alterations []Alteration) []IgnoredConfig {
	topics := a.prerequisites(ctx, alterations)
	services := sync.OnceValues(func() (report.Result[report.Service], error) {
		return report.Services.Get(ctx, a.client, report.Query{})
	})
	isChancery := func() bool {
		_, err := services()
		return !errors.Is(err, report.ErrUnsupported)
	}
	mayHaveTiering := func(node string) bool {
		all, err := services()
		return err != nil || slices.ContainsFunc(all.Rows, func(s report.Service) bool {
			return s.Kind == "tiering instance" && strconv.Itoa(int(s.ID)) == node
		})
	}
	// Only the cluster knows what the configs of other nodes override, and only once a config is stored.
	stored := sync.OnceValue(func() []report.IgnoredConfig {
		ignored, _ := report.IgnoredConfigs.Get(ctx, a.client, report.Query{})
		return ignored.Rows
	})
	return lists.Pick(alterations, func(c Alteration) (IgnoredConfig, bool) {
		out := IgnoredConfig{Resource: c.Resource, Key: c.Name}
		switch kind := c.Resource.Kind; {
		case c.Op == kmsg.IncrementalAlterConfigOpDelete:
		case kind == TopicResource:
			out.Reason = configcheck.Topic(c.Name, topics[c.Resource.Name])
			return out, out.Reason != ""
		case kind == GroupResource:
			out.Reason = configcheck.Group(c.Name)
		case kind == NodeResource:
			out.Reason = configcheck.Node(c.Name, func() bool { return mayHaveTiering(c.Resource.Name) })
			if out.Reason == "" {
				row, _ := lists.Find(stored(), func(r report.IgnoredConfig) bool { return r.Node == c.Resource.Name && r.Name == c.Name })
				out.Reason = row.Reason
			}
		case kind == ClusterResource:
			out.Reason = configcheck.Broker(c.Name, false)
		}
		return out, out.Reason != "" && isChancery()
	})
}

// prerequisites returns, by topic, the altered configs and those that they depend on, as they are after the alterations.
func (a *Admin) prerequisites(ctx context.Context, alterations []Alteration) map[string]map[string]string {
	var names, keys []string
	byTopic := map[string][]configdef.Alteration{}
	for _, c := range alterations {
		if c.Resource.Kind != TopicResource {
			continue
		}
		topic := c.Resource.Name
		byTopic[topic] = append(byTopic[topic], configdef.Alteration{Name: c.Name, Op: configdef.Op(c.Op), Value: &c.Value})
		if needed, ok := configcheck.TopicPrerequisite(c.Name); ok {
			names = append(names, topic)
			keys = append(keys, needed.Key, tieringKey, "local.retention.ms", "local.retention.bytes")
		}
	}
	names = lists.Distinct(names)
	current, _ := a.ConfigsOf(ctx, TopicResource, names, lists.Distinct(keys)...) // A topic may not exist yet.
	after := map[string]map[string]string{}
	for _, name := range names {
		after[name], _, _ = configdef.Alter(configdef.TopicResource, Values(current[name]), byTopic[name]) // The cluster reports invalid ones.
	}
	return after
}
