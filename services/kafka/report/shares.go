package report

// Shares lists the topics that tenants may read although they belong to others, by reader and name. The operator needs DescribeConfigs
// on the cluster. A tenant's client gets its own side of each share whose topic it may describe.
const Shares Kind[Share] = "shares"

// Share is one topic and one reader.
type Share struct {
	// Topic is empty for the reader, who learns nothing of the owner.
	Topic  string `json:"topic,omitempty"`
	Reader string `json:"reader"`
	// As is the reader's name for the topic. It is empty for the owner.
	As string `json:"as,omitempty"`
}
