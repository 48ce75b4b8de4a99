package report

import "chancery.example/chancery.git/services/kafka/tenant"

// Shares lists the topics that tenants may read although they belong to others, by reader and name. The operator needs DescribeConfigs
// on the cluster. A tenant's client gets its own side of each share whose topic it may describe.
const Shares Kind[Query, Share] = "shares"

// SharedTopics names those of the client's topics that others have shared with its tenant. It needs no right.
const SharedTopics Kind[Query, string] = "shared-topics"

// Share is one topic and one reader.
type Share struct {
	// Owner is set for the operator, if the topic is a tenant's.
	Owner string `json:"owner,omitempty"`
	// Topic is the owner's name for it. It is empty for the reader, who learns nothing of the owner.
	Topic  string `json:"topic,omitempty"`
	Reader string `json:"reader"`
	// As is the reader's name for the topic. It is empty for the owner.
	As string `json:"as,omitempty"`
}

// Source returns the topic as the client that has asked would write it.
func (s Share) Source() string {
	if s.Owner == "" {
		return s.Topic
	}
	return tenant.LoginName(s.Owner, s.Topic)
}

// ShareCounts lists those of the client's topics that other tenants may read. It needs no right.
const ShareCounts Kind[Query, ShareCount] = "share-counts"

// ShareCount is a topic with the number of tenants that it is shared with.
type ShareCount struct {
	Topic   string `json:"topic"`
	Readers int    `json:"readers"`
}
