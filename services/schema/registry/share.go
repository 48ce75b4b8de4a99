package registry

import (
	"slices"
	"strings"

	"chancery.example/chancery.git/services/kafka/acl"
)

// share is a shared topic, under its owner's name and under its reader's.
type share struct{ topic, as string }

// ConfineToShare makes a request that of a shared topic's reader. It sees the topic's subjects and what they refer to. The rest of the
// owner's registry looks as if it did not exist.
func (r *Request) ConfineToShare(topic, as string) {
	r.share = &share{topic: topic, as: as}
	r.Allows = func(op acl.Operation, name string, _ bool) bool { return op == acl.Describe && name == topic }
	r.Denied = nil
}

// routeInShare refuses the routes that a deserializer does not need, and gives the subject the owner's name. Configs can hold secrets.
func (c *call) routeInShare(pattern string, e effect) error {
	first, _, _ := strings.Cut(pattern, "/")
	if e == audited || slices.Contains([]string{"config", "mode", "compatibility"}, first) || strings.HasSuffix(pattern, "/referencedby") {
		return Forbidden.Errorf("The registry of a shared topic only serves its schemas. Use the tenant's own registry for anything else.")
	}
	// A reference keeps its name, even if that looks like the reader's name for the topic.
	if rest, ok := strings.CutPrefix(c.subject, c.share.as+"-"); ok && !c.reads(c.subject) {
		c.subject = c.share.topic + "-" + rest
	}
	return nil
}
