package registry

import (
	"maps"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// topicOf returns the topic whose ACLs apply to a subject, or to the whole registry.
func topicOf(subject string) string {
	for _, suffix := range []string{"-key", "-value"} {
		if topic, ok := strings.CutSuffix(subject, suffix); ok && topic != "" {
			return topic
		}
	}
	if subject == "" {
		return configdef.SchemaTopic
	}
	return subject
}

// need refuses a user who lacks a right, unless that is 0.
func (c *call) need(op acl.Operation, subject string) error {
	if op == 0 {
		return nil
	}
	topic := topicOf(subject)
	// Whoever may read the subject for another reason must not be audited as denied.
	if op == acl.Describe && !c.describes(topic) && c.reads(subject) {
		return nil
	}
	if c.Allows(op, topic, true) {
		return nil
	}
	if c.share != nil {
		return noSubject.Errorf("Subject not found.")
	}
	return Forbidden.Errorf("This needs the right %s on the topic '%s'.", op, topic)
}

func (c *call) describes(topic string) bool { return c.Allows(acl.Describe, topic, false) }

func (c *call) isDenied(topic string) bool { return c.Denied != nil && c.Denied(topic) }

// belongsTo reports whether TopicRecordNameStrategy gives a subject its name, for a topic that passes a test. The rest of the name
// must be that of a record in the subject. Otherwise the readers of "orders" would get the subjects of "orders-eu" too.
func (s *State) belongsTo(subject string, passes func(topic string) bool) bool {
	if topicOf(subject) != subject {
		return false
	}
	for i, char := range subject {
		if char != '-' || i == 0 || !passes(subject[:i]) {
			continue
		}
		for _, v := range s.all(subject) {
			if slices.Contains(s.recordNames(v.entry), subject[i+1:]) {
				return true
			}
		}
	}
	return false
}

// reads reports whether the user may read a subject. Any of these is enough:
//   - The user may describe the subject's topic.
//   - The subject is TOPIC-NAME, as under TopicRecordNameStrategy, it has a record of that name, and the user may describe TOPIC.
//   - A subject that the user may read refers to it, since a schema is of no use without its references. Soft-deleted versions count, because
//     records still name them.
//
// This is a breadth-first search along the references, backwards. As in Kafka a DENY wins, so it never passes a subject that is denied.
func (c *call) reads(subject string) bool {
	if c.describes(topicOf(subject)) {
		return true
	}
	seen := map[string]bool{subject: true}
	for queue := []string{subject}; len(queue) > 0; queue = queue[1:] {
		name := queue[0]
		switch {
		case c.describes(topicOf(name)):
			return true
		case c.hidden[name], c.isDenied(topicOf(name)), c.belongsTo(name, c.isDenied):
			continue
		case c.belongsTo(name, c.describes):
			return true
		}
		for v := range c.referrers[name] {
			if !seen[v.subject] {
				seen[v.subject] = true
				queue = append(queue, v.subject)
			}
		}
	}
	// None of them leads to a grant. Remembering that keeps a list of all subjects linear.
	if c.hidden == nil {
		c.hidden = map[string]bool{}
	}
	maps.Copy(c.hidden, seen)
	return false
}

// refuseID audits and explains that the user may read no subject of a schema. Anybody can try ids, so the message names a subject only if
// that gives away no topic's name. That is so under RecordNameStrategy, where the user must be granted DESCRIBE on the subject's own name.
func (c *call) refuseID(e *entry) error {
	subjects := slices.Sorted(maps.Keys(e.holders))
	aliased := c.aliasTargets()
	for _, subject := range subjects {
		if aliased[subject] {
			return Forbidden.Errorf("Schema %s is in subject '%s', to which an alias leads. %v", c.argument, subject, c.need(acl.Describe, subject))
		}
		if !c.Visiting && topicOf(subject) == subject && !c.belongsTo(subject, func(string) bool { return true }) {
			return Forbidden.Errorf("Schema %s is in a subject that belongs to no topic. %v", c.argument, c.need(acl.Describe, subject))
		}
	}
	_ = c.need(acl.Describe, subjects[0]) // This writes the denial to the audit log.
	return Forbidden.Errorf("Schema %s needs the right DESCRIBE on the topic of one of its subjects. "+
		"For a dead letter or another copy of a record, that is the topic that it came from.", c.argument)
}

// aliasTargets returns where the aliases lead whose configs the user may read anyway. An alias grants nothing, because the topic may
// have aliases whose authors were never checked.
func (c *call) aliasTargets() map[string]bool {
	targets := map[string]bool{}
	for k, config := range c.settings {
		if config["alias"] != nil && c.describes(topicOf(k.Subject)) {
			targets[field[string](config, "alias")] = true
		}
	}
	return targets
}

// rightToRegister returns the right by which the user's registration is judged.
func (c *call) rightToRegister() acl.Operation {
	if c.ProducersRegister && !c.Allows(acl.Alter, topicOf(c.subject), false) {
		return acl.Write
	}
	return acl.Alter
}

func (c *call) needToRegister(d *draft) error {
	op := c.rightToRegister()
	if c.need(op, c.subject) == nil {
		return nil
	}
	return Forbidden.Errorf("Subject '%s' does not have this schema, and registering it needs the right %s on the topic '%s'.%s",
		c.subject, op, topicOf(c.subject), d.hint)
}
