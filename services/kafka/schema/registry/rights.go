package registry

import (
	"maps"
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
	topic := topicOf(subject)
	if op == 0 || op == acl.Describe && !c.Allows(op, topic, false) && c.reads(subject) || c.Allows(op, topic, true) {
		return nil
	}
	return Forbidden.Errorf("This needs the right %s on the topic '%s'.", op, topic)
}

// reads reports whether the user may describe a subject, or one that depends on it: a schema is of no use without its references.
func (c *call) reads(subject string) bool {
	if c.Allows(acl.Describe, topicOf(subject), false) {
		return true
	}
	seen := map[string]bool{subject: true}
	for queue := []string{subject}; len(queue) > 0; queue = queue[1:] {
		for v := range c.referrers[queue[0]] {
			if seen[v.subject] || c.hidden[v.subject] {
				continue
			}
			if c.Allows(acl.Describe, topicOf(v.subject), false) {
				return true
			}
			seen[v.subject], queue = true, append(queue, v.subject)
		}
	}
	if c.hidden == nil {
		c.hidden = map[string]bool{}
	}
	maps.Copy(c.hidden, seen)
	return false
}

func (c *call) needToRegister() error {
	op := acl.Alter
	if c.ProducersRegister && !c.Allows(op, topicOf(c.subject), false) {
		op = acl.Write
	}
	if c.need(op, c.subject) == nil {
		return nil
	}
	return Forbidden.Errorf("Subject '%s' does not have this schema, and registering it needs the right %s on the topic '%s'.",
		c.subject, op, topicOf(c.subject))
}
