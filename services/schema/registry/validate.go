package registry

import (
	"fmt"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/schema"
)

// Rule is what a topic demands of its records' keys, or of their values.
type Rule struct {
	// Topic lacks the tenant's prefix. Side is "key" or "value".
	Topic, Side string
	strategy    string
	decodes     bool
}

var validationConfigs = []struct {
	side        string
	id, payload configdef.TopicKey[bool]
	strategy    configdef.TopicKey[string]
}{
	{"key", configdef.ConfluentKeySchemaValidation, configdef.KeyPayloadValidation, configdef.ConfluentKeySubjectNameStrategy},
	{"value", configdef.ConfluentValueSchemaValidation, configdef.ValuePayloadValidation, configdef.ConfluentValueSubjectNameStrategy},
}

// RulesOf reads a topic's own configs. It allocates nothing for a topic without validation.
func RulesOf(topic string, configs map[string]string) (rules []Rule) {
	// Each produce request asks, so a topic without these configs is spared the table.
	on := func(key configdef.TopicKey[bool]) bool { return configs[string(key)] != "" && key.In(configs) }
	for _, c := range validationConfigs {
		if decodes := on(c.payload); decodes || on(c.id) {
			rules = append(rules, Rule{topic, c.side, c.strategy.In(configs), decodes})
		}
	}
	return rules
}

// subject returns the subject's name, or what comes before the record's name in it.
func (r *Rule) subject() (name string, byRecord bool) {
	switch r.strategy {
	case configdef.RecordNameStrategy:
		return "", true
	case configdef.TopicRecordNameStrategy:
		return r.Topic + "-", true
	}
	return r.Topic + "-" + r.Side, false
}

// CheckServes returns an error if no record could pass a rule, because the registry has no subject for it.
func (s *State) CheckServes(r Rule) error {
	name, byRecord := r.subject()
	if !byRecord {
		if s.latest(s.unalias(name), false) != nil {
			return nil
		}
		return fmt.Errorf("there is no subject '%s'", name)
	}
	for other := range s.subjects {
		if strings.HasPrefix(other, name) && s.latest(other, false) != nil {
			return nil
		}
	}
	return fmt.Errorf("there is no subject '%s' for any record's name", name+"NAME")
}

// Checker checks the keys or the values of consecutive records against one state. It remembers the last schema, which is nearly
// always the next record's too.
type Checker struct {
	Rule
	id     schema.ID
	entry  *entry
	parsed *parsed
	// name is the last record's name that had the schema in its subject.
	name     string
	byRecord bool
}

// Check says why a key or value, which is not null, breaks the rule. The header is the one that can name its schema.
func (c *Checker) Check(s *State, data, header []byte) error {
	id, payload, err := schema.Unframe(data, header)
	if err != nil {
		return err
	}
	if c.entry == nil || id != c.id {
		if err := c.choose(s, id); err != nil {
			return err
		}
	}
	if c.byRecord {
		name, err := c.parsed.RecordName(payload)
		if err != nil {
			return fmt.Errorf("schema %s gives it no name: %w", id, err)
		}
		if prefix, _ := c.subject(); name == "" || name != c.name {
			if s.holding(id, prefix+name) == nil {
				return notInSubject(id, prefix+name)
			}
			c.name = name
		}
	}
	if c.decodes {
		if err := c.parsed.Check(payload); err != nil {
			return fmt.Errorf("it does not decode with schema %s: %w", id, err)
		}
	}
	return nil
}

func (c *Checker) choose(s *State, id schema.ID) (err error) {
	subject, byRecord := c.subject()
	e := s.entry(id)
	if e == nil {
		return fmt.Errorf("it names schema %s, which the registry does not have", id)
	}
	if !byRecord {
		e = s.holding(id, subject)
		if e == nil {
			return notInSubject(id, subject)
		}
	}
	var p *parsed
	if byRecord || c.decodes {
		p, err = s.parse(e.content, true)
		if err != nil {
			return fmt.Errorf("its schema %s cannot be used: %w", id, err)
		}
	}
	*c = Checker{Rule: c.Rule, id: id, entry: e, parsed: p, byRecord: byRecord}
	return nil
}

// holding returns the schema of an id if a subject has it in a version that is not deleted.
func (s *State) holding(id schema.ID, subject string) *entry {
	for _, e := range append([]*entry{s.byID[id.Number]}, s.byGUID[id.GUID]...) {
		if e != nil && slices.ContainsFunc(e.holders[s.unalias(subject)], func(v *version) bool { return !v.deleted }) {
			return e
		}
	}
	return nil
}

func notInSubject(id schema.ID, subject string) error {
	return fmt.Errorf("it names schema %s, which is not a version of subject '%s'", id, subject)
}
