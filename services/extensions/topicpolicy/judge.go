package topicpolicy

import (
	"fmt"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// This file checks a topic against one rule, such as "retention.ms is at most 7 days". A rule's subject is what it limits: the name, the
// number of partitions or replicas, or a config. A topic may be older than the rule that it breaks, so a change is refused only if it
// makes matters worse.

// Topic is what rules see of a topic.
type Topic struct {
	// Name lacks the tenant's prefix.
	Name                 string
	Partitions, Replicas int
	// Configs has the topic's own and the defaults behind them.
	Configs configdef.Layers
}

// value is a topic's effective value of a subject.
type value struct {
	number number
	// entries has the value as text, or the entries of a list.
	entries []string
}

func (v value) equals(o value) bool { return slices.Equal(v.entries, o.entries) }

// entries returns an empty list as one empty entry, so that it has to be allowed too: an empty cleanup.policy keeps everything.
func entries(d *configdef.Def, v configdef.Value) []string {
	if len(v.List) > 0 {
		return slices.Sorted(slices.Values(v.List))
	}
	if text := d.Format(v); text != nil {
		return []string{*text}
	}
	return []string{""}
}

func numeric(n number) value { return value{n, []string{n.String()}} }

func (c *Compiled) valueOf(t Topic) value {
	switch c.Subject {
	case Name:
		return value{entries: []string{t.Name}}
	case Partitions:
		return numeric(number{long: int64(t.Partitions)})
	case Replicas:
		return numeric(number{long: int64(t.Replicas)})
	}
	v := t.Configs.TopicValue(c.config)
	switch {
	case !c.isNumeric():
		return value{entries: entries(c.config, v)}
	case v.Int < 0 && negativeIsForever(c.Subject):
		return numeric(number{long: forever})
	}
	return numeric(number{v.Int, v.Double})
}

func (c *Compiled) tooLow(v value) bool  { return c.min != nil && v.number.compare(*c.min) < 0 }
func (c *Compiled) tooHigh(v value) bool { return c.max != nil && v.number.compare(*c.max) > 0 }

// strays reports whether a value has an entry that is neither allowed nor among some others.
func (c *Compiled) strays(v value, others []string) bool {
	return c.allowed != nil && slices.ContainsFunc(v.entries, func(e string) bool {
		return !slices.Contains(c.allowed, e) && !slices.Contains(others, e)
	})
}

// Exempts takes a topic's name without its tenant's prefix.
func (c *Compiled) Exempts(name string) bool { return c.except != nil && c.except.MatchString(name) }

// Broken reports whether a topic breaks the rule, and its value of the subject.
func (c *Compiled) Broken(t Topic) (text string, broken bool) {
	v := c.valueOf(t)
	text = strings.Join(v.entries, ",")
	switch {
	case c.Exempts(t.Name), c.Forbidden && t.Configs.TopicDefaults[c.Subject] != "":
		return text, false
	case c.Forbidden:
		// Tools that copy or recreate a topic send back every value that DescribeConfigs has returned.
		text = t.Configs.Resource[c.Subject]
		t.Configs.Resource = nil
		return text, !v.equals(c.valueOf(t))
	case c.pattern != nil:
		return text, !c.pattern.MatchString(t.Name)
	case !c.tooLow(v) && !c.tooHigh(v) && !c.strays(v, nil):
		return text, false
	}
	t.Configs.Resource = nil
	// The value is out of bounds, but OrDefault admits it if the topic would have the same without its own configs.
	return text, !c.OrDefault || !v.equals(c.valueOf(t))
}

// Check refuses a topic that breaks the rule, unless it did so before and the change takes it no further away. Before is nil for
// a new topic.
func (c *Compiled) Check(before *Topic, after Topic) error {
	text, broken := c.Broken(after)
	if !broken || before != nil && c.noWorse(*before, after, text) {
		return nil
	}
	if c.Message != "" {
		return errcode.PolicyViolation.Errorf("%s", c.Message)
	}
	want := "the policy requires " + c.Demand()
	if c.Forbidden {
		want = "the policy forbids setting it"
	}
	ofStreams := strings.HasSuffix(after.Name, "-changelog") || strings.HasSuffix(after.Name, "-repartition")
	if ofStreams && strings.HasSuffix(c.Subject, ".validation") {
		want += ". Kafka Streams writes its internal topics without schemas, so the operator must exempt them with policies set --except"
	}
	return errcode.PolicyViolation.Errorf("Topic '%s' would have %s; %s.", after.Name, fmt.Sprintf("%s=%.100s", c.Subject, text), want)
}

// noWorse reports whether a change leaves a topic no further from the rule than it was. With a maximum of 7 days, a retention may go from
// 30 days to 14, but not to 60. text is the subject's new value.
func (c *Compiled) noWorse(before, after Topic, text string) bool {
	if c.Forbidden {
		old, wasSet := before.Configs.Resource[c.Subject]
		return wasSet && old == text
	}
	was := c.valueOf(before)
	is := c.valueOf(after)
	change := is.number.compare(was.number)
	return (!c.tooLow(is) || change >= 0) && (!c.tooHigh(is) || change <= 0) && !c.strays(is, was.entries)
}
