package report

import "time"

// TopicUsages says who uses each topic that the client may describe, in the order of their names. It uses Topics, and lists clients
// only for topics that are named there.
const TopicUsages Kind[TopicsQuery, TopicUsage] = "topic-usage"

// UsageResolution is how much more recent a use can be than the report says.
const UsageResolution = 10 * time.Second

// LastUse has the seconds since the last use of each kind, or nil if none is known. A fetch that finds no records is a read too.
type LastUse struct {
	Write  *float64 `json:"last_write_seconds,omitempty"`
	Read   *float64 `json:"last_read_seconds,omitempty"`
	Commit *float64 `json:"last_commit_seconds,omitempty"`
	// LinkRead is a topic's last read by another cluster's link. It is no use of the topic, so Read and Latest leave it out.
	LinkRead *float64 `json:"last_link_read_seconds,omitempty"`
}

// Add keeps the more recent use of each kind.
func (u *LastUse) Add(o LastUse) {
	u.Write = moreRecent(u.Write, o.Write)
	u.Read = moreRecent(u.Read, o.Read)
	u.Commit = moreRecent(u.Commit, o.Commit)
	u.LinkRead = moreRecent(u.LinkRead, o.LinkRead)
}

// Latest returns the seconds since the last use of any kind, or nil.
func (u LastUse) Latest() *float64 { return moreRecent(u.Write, moreRecent(u.Read, u.Commit)) }

func moreRecent(a, b *float64) *float64 {
	if a == nil || (b != nil && *b < *a) {
		return b
	}
	return a
}

// TopicUsage is what is known of a topic's use.
type TopicUsage struct {
	Topic string `json:"topic"`
	// KnownSeconds is the period up to now in which no client's use can have been missed. It is 0 while a gateway does not answer.
	KnownSeconds float64 `json:"known_seconds"`
	LastUse
	// Mirror means that a link or a restore writes to the topic.
	Mirror bool `json:"mirror,omitempty"`
	// Groups are those with offsets in the topic that the client may describe.
	Groups []TopicGroup `json:"groups,omitempty"`
	// Clients are sorted by their last use, the latest first.
	Clients []TopicClient `json:"clients,omitempty"`
	// ClientsHidden means that the client lacks Describe on the cluster, and MoreClients that a gateway had no room for all.
	ClientsHidden bool `json:"clients_hidden,omitempty"`
	MoreClients   bool `json:"more_clients,omitempty"`
}

// TopicGroup is a group that has offsets in a topic.
type TopicGroup struct {
	Group string `json:"group"`
	Type  string `json:"type"`
	// Members is 0 if none of them subscribes to the topic.
	Members int `json:"members"`
	// Lag is nil if the leader of a partition did not answer.
	Lag *int64 `json:"lag"`
}

// TopicClient is a client that has used a topic.
type TopicClient struct {
	Principal string `json:"principal"`
	ClientID  string `json:"client_id"`
	LastUse
}

// UsedWithin reports whether anything is known to have used the topic in a period up to now.
func (u TopicUsage) UsedWithin(period time.Duration) bool {
	for _, g := range u.Groups {
		if g.Members > 0 {
			return true
		}
	}
	latest := u.Latest()
	return u.Mirror || (latest != nil && *latest <= period.Seconds()+UsageResolution.Seconds())
}
