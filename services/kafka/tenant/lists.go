package tenant

import "github.com/twmb/franz-go/pkg/kmsg"

// The operator's lists of passwords and quotas leave those of tenants out, because tools such as Strimzi's User Operator delete each listed
// user whom they do not manage. Chancery's own clients ask for all with a tagged field. Apache Kafka ignores that field, as does
// release 1.1, which always lists all.

// listAllTag is the number of that field in DescribeUserScramCredentials and DescribeClientQuotas, far above those that Kafka assigns.
const listAllTag = 0x434854

// AskForAll marks a request, by its tagged fields, as one that wants the entries of tenants too.
func AskForAll(tags *kmsg.Tags) { tags.Set(listAllTag, nil) }

// ListsAll reports whether a client's list keeps the entries of tenants. A tenant's does, and its namespace then removes those of the others.
func ListsAll(asker Prefix, tags *kmsg.Tags) bool {
	isMarked := false
	tags.Each(func(tag uint32, _ []byte) { isMarked = isMarked || tag == listAllTag })
	return isMarked || asker != ""
}
