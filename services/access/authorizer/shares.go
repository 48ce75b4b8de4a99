package authorizer

import (
	"sync/atomic"

	"chancery.example/chancery.git/services/access/audit"
	"chancery.example/chancery.git/services/kafka/acl"
)

// A tenant reads a topic that is shared with it under a name of its own. The code that changes topics does not know that name, which is
// what protects the topic. The checks here only give the reader a clear error when it tries.

// WithoutACLs returns the authorizer for the readers of shared topics in a cluster that has none. It denies only changes to those topics.
func WithoutACLs(log *audit.Log) *Authorizer {
	return &Authorizer{trustsAll: true, audit: log, denials: new(atomic.Int64)}
}

// changesSharedTopic reports whether an action would change a topic that is shared with the client, which no ACL can allow. Create does
// not count: it fails later because the topic exists, and applications expect that error.
func (a *Access) changesSharedTopic(x action) bool {
	if x.resource != acl.Topic || a.shared.Named(x.name) == nil {
		return false
	}
	return x.op != acl.Read && x.op != acl.Describe && x.op != acl.DescribeConfigs && x.op != acl.Create
}
