package rules

import (
	"slices"
	"strings"

	"chancery.example/chancery.git/controllerd/internal/mirrors"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/topicpolicy"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// This file enforces topic policies. Every way of creating or changing a topic comes here. Package policies stores the rules.
//
// Package topicpolicy compares the topic before and after the change. A tenant's rules are stored under its prefix, so that they never pass
// to a later tenant of the same name.

// checkPolicies refuses a change of a topic that breaks a rule of the cluster or of its tenant. Before is nil for a new topic.
func (m *Manager) checkPolicies(from request, name string, before *topicpolicy.Topic, after topicpolicy.Topic) error {
	createsSchemaTopic := from.isOwn && before == nil && after.Name == configdef.SchemaTopic
	if createsSchemaTopic {
		return nil // The schema registry works only with the settings that it asks for.
	}
	for _, scope := range topicpolicy.Scopes(name) {
		if from.isOwn && m.image.Mirrors().Tenant(scope).IsCopied() {
			continue // The source may hold what is older than the tenant's rules.
		}
		for _, rule := range m.policies.Of(m.image, scope) {
			if isWaived(rule, scope, from) {
				continue
			}
			if err := rule.Check(before, after); err != nil {
				return err
			}
		}
	}
	return nil
}

// isWaived reports whether a tenant's rule does not bind the caller. The operator's tools throttle a reassignment with configs of the
// topic, which the tenant itself must not set.
func isWaived(rule *topicpolicy.Compiled, scope tenant.Prefix, from request) bool {
	isTenantsRule := scope != ""
	isOperator := from.tenant == ""
	return isTenantsRule && isOperator && strings.HasSuffix(rule.Subject, ".replication.throttled.replicas")
}

// policyTopic describes a topic as rules see it, which is without its tenant's prefix.
func (m *Manager) policyTopic(name string, partitions, replicas int, configs map[string]string) topicpolicy.Topic {
	return topicpolicy.Topic{
		Name:       tenant.PrefixOf(name).Cut(name),
		Partitions: partitions,
		Replicas:   replicas,
		Configs:    m.node().Layers(configs),
	}
}

// checkTopicChange is checkPolicies for an existing topic, with the replicas of one of its partitions.
func (m *Manager) checkTopicChange(from request, t *metadata.Topic, partition int32, change func(*topicpolicy.Topic)) error {
	replicas := len(t.Partitions[partition].SettledReplicas())
	before := m.policyTopic(t.Name, len(t.Partitions), replicas, m.image.Config(metadata.ResourceTopic, t.Name))
	after := before
	change(&after)
	return m.checkPolicies(from, t.Name, &before, after)
}

// checkConfigChange applies the policies and the protection from deletion to new configs of a topic, from a client or a link. The marks
// are those of the new configs.
func (m *Manager) checkConfigChange(from request, topic *metadata.Topic, before, after map[string]string, marks configdef.DefaultMarks) error {
	if err := m.checkProtection(topic, before, after); err != nil {
		return err
	}
	if err := mirrors.CheckNotTried(m.image, topic, before, after); err != nil {
		return err
	}
	configs := marks.Split(m.node().Layers(after))
	return m.checkTopicChange(from, topic, 0, func(t *topicpolicy.Topic) { t.Configs = configs })
}

// checkNewDefaults refuses configs of one or all nodes that would make a topic break a rule through a default.
func (m *Manager) checkNewDefaults(before, after *configdef.Node) error {
	changed := changedDefaults(before, after)
	if len(changed) == 0 {
		return nil
	}
	isUnaffected := func(rule *topicpolicy.Compiled) bool {
		return rule.OrDefault || !slices.Contains(changed, rule.Subject)
	}
	affected := map[tenant.Prefix][]*topicpolicy.Compiled{} // A scope's rules are sifted once, however many topics it has.
	for t := range m.image.Topics() {
		for _, scope := range topicpolicy.Scopes(t.Name) {
			rules, sifted := affected[scope]
			if !sifted {
				rules = slices.DeleteFunc(m.policies.Of(m.image, scope), isUnaffected)
				affected[scope] = rules
			}
			for _, rule := range rules {
				if err := checkInherited(m.image, rule, t.Name, before, after); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// changedDefaults returns the names of the topic configs whose defaults differ between two configurations of a node.
func changedDefaults(before, after *configdef.Node) (names []string) {
	for _, d := range configdef.All(configdef.TopicResource) {
		was := d.Format(before.Layers(nil).TopicValue(&d))
		is := d.Format(after.Layers(nil).TopicValue(&d))
		if was != nil && is != nil && *was != *is {
			names = append(names, d.Name)
		}
	}
	return names
}

// checkInherited applies a rule to a topic that keeps its own configs while the node's change.
func checkInherited(image *metadata.Image, rule *topicpolicy.Compiled, topic string, before, after *configdef.Node) error {
	if rule.Exempts(tenant.PrefixOf(topic).Cut(topic)) {
		return nil
	}
	own := image.Config(metadata.ResourceTopic, topic)
	was := topicpolicy.Topic{Configs: before.Layers(own)}
	is := topicpolicy.Topic{Name: topic, Configs: after.Layers(own)} // The operator asks, so the refusal has the stored name.
	return rule.Check(&was, is)
}
