package kafka

import (
	"strings"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

const maxTopicNameBytes = 249

// CheckTopicName returns INVALID_TOPIC_EXCEPTION, with the reason, if no topic may have this name.
func CheckTopicName(name string) error {
	var reason string
	prefix := tenant.PrefixOf(name)
	own := prefix.Cut(name)
	switch {
	case own == "":
		reason = "the empty string is not allowed"
	case own == "." || own == "..":
		reason = "'" + name + "' is not allowed"
	case len(name) > maxTopicNameBytes:
		return errcode.InvalidTopicException.Errorf("Topic name is invalid: the length of '%s' is longer than the max allowed length %d",
			own, maxTopicNameBytes-len(prefix))
	case strings.ContainsFunc(name, func(r rune) bool { return !isTopicNameRune(r) }):
		reason = "'" + name + "' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'"
	default:
		return nil
	}
	return errcode.InvalidTopicException.Errorf("Topic name is invalid: %s", reason)
}

func isTopicNameRune(r rune) bool {
	return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '.' || r == '_' || r == '-'
}
