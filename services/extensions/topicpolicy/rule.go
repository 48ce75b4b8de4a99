// Package topicpolicy defines the rules that an operator sets for topics, and judges topics by them.
//
// The rules of the cluster, and those of each tenant, are stored as the configs of a resource type of their own, which services of
// every release replay and keep in their snapshots. The package must never read an image or a request.
package topicpolicy

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/kafka/configdef"
)

// The subjects of rules other than topic configs.
const (
	Name       = "name"
	Partitions = "partitions"
	Replicas   = "replicas"
)

// maxTextBytes bounds a rule's message, pattern and allowed values.
const maxTextBytes = 1000

// Rule limits one subject. The metadata log stores it in this JSON.
type Rule struct {
	// Subject is Name, Partitions, Replicas or the key of a topic config.
	Subject string `json:"subject"`
	// Min and Max are numbers, or "forever".
	Min string `json:"min,omitempty"`
	Max string `json:"max,omitempty"`
	// Allowed lists the values. Each entry of a list such as cleanup.policy must be among them.
	Allowed []string `json:"allowed,omitempty"`
	// Forbidden means that a topic may not set the config to another value than its default.
	Forbidden bool `json:"forbidden,omitempty"`
	// Pattern must match the whole name, without a tenant's prefix.
	Pattern string `json:"pattern,omitempty"`
	// OrDefault also admits the value that the cluster gives a topic which does not set the config.
	OrDefault bool `json:"or_default,omitempty"`
	// Message replaces the text of a refusal.
	Message string `json:"message,omitempty"`
	// Except exempts the topics whose whole name, without a tenant's prefix, matches it.
	Except string `json:"except,omitempty"`
}

// Demand says in words what the rule wants of its subject, such as "at least 3".
func (r Rule) Demand() string {
	if r.Except != "" {
		return r.demandOfValue() + ", except for " + r.Except
	}
	return r.demandOfValue()
}

func (r Rule) demandOfValue() string {
	var parts []string
	for _, part := range [][2]string{
		{"at least ", r.Min}, {"at most ", r.Max}, {"one of ", strings.Join(r.Allowed, ", ")}, {"a match of ", r.Pattern},
	} {
		if part[1] != "" {
			parts = append(parts, part[0]+part[1])
		}
	}
	switch {
	case r.Forbidden:
		return "not set"
	case r.OrDefault:
		return strings.Join(parts, " and ") + ", or the default"
	}
	return strings.Join(parts, " and ")
}

// Compiled is a valid rule, ready to judge topics; immutable.
type Compiled struct {
	Rule
	// config is nil for the other subjects.
	config          *configdef.Def
	min, max        *number
	allowed         []string
	pattern, except *regexp.Regexp
}

// Compile validates a rule.
func Compile(r Rule) (*Compiled, error) {
	c := &Compiled{Rule: r, config: configdef.Lookup(configdef.TopicResource, r.Subject)}
	err := c.checkShape()
	if err == nil {
		err = c.compileBounds()
	}
	if err == nil {
		err = c.compileAllowed()
	}
	if err == nil {
		err = c.compilePattern()
	}
	if err != nil {
		return nil, fmt.Errorf("invalid rule for %.100q: %w", r.Subject, err)
	}
	return c, nil
}

func (c *Compiled) checkShape() error {
	limitsValue := c.Min != "" || c.Max != "" || len(c.Allowed) > 0
	switch {
	case c.config == nil && !slices.Contains([]string{Name, Partitions, Replicas}, c.Subject):
		return errors.New("expected name, partitions, replicas or a topic config such as retention.ms")
	case max(len(c.Message), len(c.Pattern), len(c.Except), len(c.Min), len(c.Max), len(strings.Join(c.Allowed, ","))) > maxTextBytes:
		return fmt.Errorf("expected at most %d bytes in each of its parts", maxTextBytes)
	case c.config == nil && (c.Forbidden || c.OrDefault):
		return errors.New("only a config can be forbidden or have a default")
	case c.Subject == Name && (c.Pattern == "" || limitsValue):
		return errors.New("expected a pattern, and nothing else")
	case c.Subject != Name && c.Pattern != "":
		return errors.New("only the name can have a pattern")
	case c.Forbidden && (limitsValue || c.OrDefault):
		return errors.New("a forbidden config has no minimum, maximum, allowed values or default")
	case c.Subject != Name && !c.Forbidden && !limitsValue:
		return errors.New("expected a minimum, a maximum or allowed values, or a forbidden config")
	}
	return nil
}

func (c *Compiled) compileBounds() (err error) {
	c.min, err = c.parseBound(c.Min)
	if err != nil {
		return err
	}
	c.max, err = c.parseBound(c.Max)
	if err != nil {
		return err
	}
	if c.min != nil && c.max != nil && c.min.compare(*c.max) > 0 {
		return fmt.Errorf("the minimum %s is above the maximum %s", c.Min, c.Max)
	}
	return nil
}

// compileAllowed brings the values into the spelling that those of topics have.
func (c *Compiled) compileAllowed() error {
	for _, text := range c.Allowed {
		if c.isNumeric() {
			n, err := c.parseBound(text)
			if n == nil {
				return cmp.Or(err, errors.New("an allowed value is empty"))
			}
			c.allowed = append(c.allowed, n.String())
			continue
		}
		v, err := c.config.Parse(text)
		if err != nil {
			return err
		}
		c.allowed = append(c.allowed, entries(c.config, v)...)
	}
	return nil
}

func (c *Compiled) compilePattern() (err error) {
	c.pattern, err = wholeName(c.Pattern)
	if err != nil {
		return err
	}
	c.except, err = wholeName(c.Except)
	return err
}

// wholeName returns nil for the empty pattern.
func wholeName(pattern string) (*regexp.Regexp, error) {
	if pattern == "" {
		return nil, nil
	}
	if _, err := regexp.Compile(pattern); err != nil { // Alone first, or "a)|(b" would slip out of the anchors.
		return nil, err
	}
	return regexp.Compile(`^(?:` + pattern + `)$`)
}
