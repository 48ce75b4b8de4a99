package consumer

import (
	"errors"
	"regexp"
	"regexp/syntax"
	"slices"

	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/lib/metadata"
)

// CheckRegex validates a subscription's regular expression.
func CheckRegex(expression string) error {
	_, err := regexp.Compile(expression)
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
// expression matches nothing. The group of a tenant matches only that tenant's topics, by the names that it knows.
func Resolve(image metadata.Reader, owner tenant.Prefix, expressions map[string][]acl.Subject, nowMs int64) map[string]*Regex {
	resolved := make(map[string]*Regex, len(expressions))
	compiled := make(map[string]*regexp.Regexp, len(expressions))
	for e := range expressions {
		resolved[e] = &Regex{Version: image.Offset(), TimestampMs: nowMs}
		if re, err := regexp.Compile(`\A(?:` + e + `)\z`); err == nil {
			compiled[e] = re
		}
	}
	for t := range image.TopicsOf(owner) {
		denied := func(s acl.Subject) bool {
			return !image.ACLIndex().Authorize(&s, acl.Describe, acl.Topic, t.Name).Allowed
		}
		for e, re := range compiled {
			if re.MatchString(owner.Cut(t.Name)) && !slices.ContainsFunc(expressions[e], denied) {
				resolved[e].Topics = append(resolved[e].Topics, t.Name)
			}
		}
	}
	for _, r := range resolved {
		slices.Sort(r.Topics)
	}
	return resolved
}
