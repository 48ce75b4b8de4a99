package report

import "chancery.example/chancery.git/services/extensions/mirror"

// LinkRounds has a row for the link Query.Link, or for each. It makes their next rounds begin early. A client that is not the
// operator gets only the links of which it may describe a mirror, and the topics that it may describe.
const LinkRounds Kind[MirrorsQuery, Round] = "link-rounds"

// LinkCheck has one row, for a round of the link Query.ProposedLink that changes nothing. It needs the right to create the link.
const LinkCheck Kind[ProposedLinkQuery, Round] = "link-check"

// Round is what a link has found at its source.
type Round struct {
	Link string `json:"link"`
	// AgeMs is how long ago the reading of Topics began; -1 for never. Error says why the last round has failed.
	AgeMs int64  `json:"age_ms"`
	Error string `json:"error,omitempty"`
	// Topics has all that the link selects. LinkRounds has their names in this cluster, and does not count their records.
	Topics []SourceTopic `json:"topics"`
	// Tenants has those that the link selects or copies. Only the operator is told.
	Tenants []SelectedTenant `json:"tenants,omitempty"`
	// Shared has the source's topics that tenants read which it serves. Only the operator is told, and only by a link that copies tenants.
	Shared []SharedTopic `json:"shared,omitempty"`
	// Unfinished is all that LinkCheck answers while it goes on. The same query then waits for the same check.
	Unfinished bool `json:"unfinished,omitempty"`
	// Skipped and UsersWithoutLogin are those of MirrorLink, and only in LinkCheck.
	Skipped           []Skipped `json:"skipped,omitempty"`
	UsersWithoutLogin []string  `json:"users_without_login,omitempty"`
	// ChecksAlter says that Skipped would have Fencing if the link lacked the right to add ACLs. Release 1.1 does not check that.
	ChecksAlter bool `json:"checks_alter,omitempty"`
}

// Revocations has a row for each link into the client's tenant, or into none, of which a mirror has ended. It needs Describe on the
// cluster. The former source asks for it when it becomes a mirror itself.
const Revocations Kind[Query, Revoked] = "revocations"

// Revoked has the rights that a cluster had in common with a link's source, and has deleted since.
type Revoked struct {
	SourceClusterID string `json:"source_cluster_id"`
	// ACLs has each in the form of mirror.ACLKey, without a tenant's prefix.
	ACLs []string `json:"acls"`
	// Taken has the rest of the link's ledger, without a tenant's prefix: the rights that this cluster still has from the source, and
	// the values that the source has given to quotas and groups.
	Taken map[string]string `json:"taken,omitempty"`
	// OldestMirror has the link, the state and the beginning of the link's oldest mirror that has not ended and whose source is not
	// deleted, also if the client may not describe its topic.
	OldestMirror *mirror.Topic `json:"oldest_mirror,omitempty"`
}
