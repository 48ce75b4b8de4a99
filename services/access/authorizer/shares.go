package authorizer

import (
	"sync/atomic"

	"chancery.example/chancery.git/services/access/audit"
	"chancery.example/chancery.git/services/kafka/acl"
)

// These checks only give the reader of a shared topic clear errors. What protects the topic is that no writer knows the reader's name for it.

// WithoutACLs returns the authorizer for the readers of shared topics in a cluster that has none. It denies only changes to those topics.
func WithoutACLs(log *audit.Log) *Authorizer {
	return &Authorizer{trustsAll: true, audit: log, denials: new(atomic.Int64)}
}

// changesSharedTopic reports whether an action is one that no ACL can give to a reader. Creating is none: it fails because the topic
// exists, which applications expect.
func (a *Access) changesSharedTopic(x action) bool {
	if x.resource != acl.Topic || a.shared.Named(x.name) == nil {
		return false
	}
	return x.op != acl.Read && x.op != acl.Describe && x.op != acl.DescribeConfigs && x.op != acl.Create
}
