package mirror

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// TenantCopy is what a link copies of a tenant, apart from its topics and offsets, so that a second cluster (the standby) can take the
// tenant over. What is copied is said to follow.
//
// It has stored names, which are the same in both clusters. Its lists are sorted, so that equal tenants have equal digests.
type TenantCopy struct {
	Name      string        `json:"name"`
	Prefix    tenant.Prefix `json:"prefix"`
	ClusterID string        `json:"cluster_id"`
	Settings  []Setting     `json:"settings,omitempty"`
	// ACLs has each in the form of ACLKey.
	ACLs   []string `json:"acls,omitempty"`
	Users  []User   `json:"users,omitempty"`
	Shares []Share  `json:"shares,omitempty"`
	// Stays says, by name, why something that the tenant has cannot follow.
	Stays map[string]string `json:"stays,omitempty"`
}

// Digest changes with the copy. It is derived from the users' keys, and so is as secret as those.
func (c *TenantCopy) Digest() string {
	hash := sha256.New()
	_ = json.NewEncoder(hash).Encode(c) // It holds only strings, bytes and integers.
	return hex.EncodeToString(hash.Sum(nil)[:16])
}

// SettingKind says where a Setting is stored.
type SettingKind string

// The kinds. A release leaves out those that it does not know.
const (
	TenantConfig SettingKind = "config"
	// TenantMember is one principal, in Of, of the tenant's list that Key names. A list as a whole would keep a revoked principal
	// wherever the operator had added another.
	TenantMember SettingKind = "member"
	Policy       SettingKind = "policy"
	// Quota has the JSON of its entity's parts in Of.
	Quota        SettingKind = "quota"
	GroupConfig  SettingKind = "group-config"
	Subscription SettingKind = "client-metrics"
	// Past is what the tenant's past decides about logins and shared topics.
	Past SettingKind = "past"
)

// SettingName identifies a Setting.
type SettingName struct {
	Kind SettingKind `json:"kind"`
	Of   string      `json:"of,omitempty"`
	Key  string      `json:"key"`
}

// Setting is a value that the operator of a standby may override.
type Setting struct {
	SettingName
	Value string `json:"value"`
	// Override means that the cluster's operator has set it while the tenant was copied. It does not follow back to that source.
	Override bool `json:"override,omitempty"`
}

// User is a SCRAM user.
type User struct {
	Name        string       `json:"name"`
	Credentials []Credential `json:"credentials,omitempty"`
	// Revoked identifies the last time when the user's connections were closed.
	Revoked string `json:"revoked,omitempty"`
	// CopiedRevocation is the last Revoked that this cluster has taken from a source. By it, that source can tell later which of its
	// revocations never arrived.
	CopiedRevocation string `json:"copied_revocation,omitempty"`
}

// Credential has a user's stored keys for one mechanism. With them, passwords can be guessed offline, and a broker can be posed as.
type Credential metarecord.UserScramCredentialRecord

// String keeps the keys out of messages.
func (Credential) String() string { return "[hidden]" }

// Share is a topic that a tenant may read.
type Share struct {
	// As is the reader's name for it, and Topic its stored name.
	As    string `json:"as"`
	Topic string `json:"topic"`
	// TopicID is its id. SourceID is that of the topic which it has mirrored, if any.
	TopicID  string `json:"topic_id"`
	SourceID string `json:"source_id,omitempty"`
}

// SourceTenant is a tenant as a link's source describes it.
type SourceTenant struct {
	Name      string        `json:"name"`
	Prefix    tenant.Prefix `json:"prefix"`
	ClusterID string        `json:"cluster_id"`
	// Deleted means that the source has its deletion on record. Only Prefix and Version are set then.
	Deleted bool    `json:"deleted,omitempty"`
	Version Version `json:"version"`
	// State is nil for a tenant that has never been in another cluster.
	State  *Tenant `json:"state,omitempty"`
	Topics int     `json:"topics"`
	// Reads has the stored names of the topics that are shared with it.
	Reads  []string `json:"reads,omitempty"`
	Digest string   `json:"digest,omitempty"`
	// DeletedTopics has ids of topics that the tenant has deleted: those that the link has asked about, if their deletion is on record, and
	// those of the source's own deleted copies.
	DeletedTopics []string `json:"deleted_topics,omitempty"`
	// Copy is nil if the link knows the digest, or if the answer was full.
	Copy *TenantCopy `json:"copy,omitempty"`
}

// Epoch returns the tenant's epoch at the source.
func (s *SourceTenant) Epoch() int32 {
	if s.State == nil {
		return 0
	}
	return s.State.Epoch
}

// TenantOutcome is what a FollowTenant has left out. Its JSON is the message of the successful change.
type TenantOutcome struct {
	// LeftOut has the reasons by name.
	LeftOut map[string]string `json:"left_out,omitempty"`
	// Awaits has, for each name of LeftOut that lacks only a topic, that topic.
	Awaits map[string]string `json:"awaits,omitempty"`
	// Pending means that some of it may follow once this cluster's mirrors or tenants have changed.
	Pending bool `json:"pending,omitempty"`
	// LacksPassword means that a principal has no password here. A mirroring instance cannot see when one is set, so it asks again.
	LacksPassword bool `json:"lacks_password,omitempty"`
}

// Message returns the JSON of as many reasons as fit into one of Kafka's strings.
func (o TenantOutcome) Message() string {
	const maxNameBytes, maxReasonBytes, room = 300, 600, MaxValueBytes - 1000
	brief := TenantOutcome{LeftOut: map[string]string{}, Awaits: map[string]string{}, Pending: o.Pending, LacksPassword: o.LacksPassword}
	size := 0
	for i, name := range slices.Sorted(maps.Keys(o.LeftOut)) {
		entry := [2]string{name[:min(len(name), maxNameBytes)], o.LeftOut[name][:min(len(o.LeftOut[name]), maxReasonBytes)]}
		text, _ := json.Marshal(entry) // It holds only strings.
		size += len(text)
		topic := o.Awaits[name]
		if topic != "" {
			text, _ = json.Marshal([2]string{entry[0], topic})
			size += len(text)
		}
		if size > room {
			brief.LeftOut[fmt.Sprintf("(%d more)", len(o.LeftOut)-i)] = "not listed"
			break
		}
		brief.LeftOut[entry[0]] = entry[1]
		if topic != "" {
			brief.Awaits[entry[0]] = topic
		}
	}
	text, _ := json.Marshal(brief) // It holds only strings.
	return string(text)
}
