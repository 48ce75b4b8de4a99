package consumer

import (
	"context"
	"errors"
	"maps"
	"regexp/syntax"
	"slices"

	"chancery.example/chancery.git/services/base/pattern"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// CheckRegex validates a subscription's regular expression.
func CheckRegex(expression string) error {
	err := pattern.Check(expression)
	if err == nil {
		return nil
	}
	reason := err.Error()
	var syntaxErr *syntax.Error
	if errors.As(err, &syntaxErr) {
		reason = syntaxErr.Code.String()
	}
	return errcode.InvalidRegularExpression.Errorf("SubscribedTopicRegex `%s` is not a valid regular expression: %s.", expression, reason)
}

// Resolve finds for each expression the topics whose whole name matches and that all of its subjects may describe. An invalid
// expression matches nothing. The group of a tenant matches only that tenant's topics, by the names that it knows. The shortest
// expressions come first, and those that are not finished when ctx ends are left out.
func Resolve(ctx context.Context, image metadata.Reader, owner tenant.Prefix, expressions map[string][]acl.Subject, nowMs int64) map[string]*Regex {
	resolved := make(map[string]*Regex, len(expressions))
	for _, e := range slices.SortedFunc(maps.Keys(expressions), func(a, b string) int { return len(a) - len(b) }) {
		topics := matchingTopics(ctx, image, owner, e, expressions[e])
		if ctx.Err() != nil {
			break
		}
		resolved[e] = &Regex{Topics: topics, Version: image.Offset(), TimestampMs: nowMs}
	}
	return resolved
}

func matchingTopics(ctx context.Context, image metadata.Reader, owner tenant.Prefix, expression string, subjects []acl.Subject) (topics []string) {
	p, err := pattern.Whole(expression)
	if err != nil {
		return nil
	}
	for t := range metadata.ReadBy(image, owner).TopicsOf(owner) {
		matched, err := p.Match(ctx, owner.Cut(t.Name))
		if err != nil {
			return nil
		}
		denied := func(s acl.Subject) bool {
			return !image.ACLIndex().Authorize(&s, acl.Describe, acl.Topic, t.Name).Allowed
		}
		if matched && !slices.ContainsFunc(subjects, denied) {
			topics = append(topics, t.Name)
		}
	}
	slices.Sort(topics)
	return topics
}
