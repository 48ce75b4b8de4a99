package metarecord

import "chancery.example/chancery.git/services/kafka/uuid"

// AccessControlEntryRecord adds an ACL.
type AccessControlEntryRecord struct {
	ID             uuid.UUID
	ResourceType   int8
	ResourceName   string
	PatternType    int8
	Principal      string
	Host           string
	Operation      int8
	PermissionType int8
}

// RecordType is AccessControlEntry.
func (*AccessControlEntryRecord) RecordType() Type { return AccessControlEntry }

// RemoveAccessControlEntryRecord removes an ACL.
type RemoveAccessControlEntryRecord struct {
	ID uuid.UUID
}

// RecordType is RemoveAccessControlEntry.
func (*RemoveAccessControlEntryRecord) RecordType() Type { return RemoveAccessControlEntry }

// UserScramCredentialRecord sets a user's credential for a SCRAM mechanism.
type UserScramCredentialRecord struct {
	Name       string
	Mechanism  int8
	Salt       []byte
	StoredKey  []byte
	ServerKey  []byte
	Iterations int32
}

// RecordType is UserScramCredential.
func (*UserScramCredentialRecord) RecordType() Type { return UserScramCredential }

// RemoveUserScramCredentialRecord removes a user's credential for a SCRAM mechanism.
type RemoveUserScramCredentialRecord struct {
	Name      string
	Mechanism int8
}

// RecordType is RemoveUserScramCredential.
func (*RemoveUserScramCredentialRecord) RecordType() Type { return RemoveUserScramCredential }

// DelegationTokenRecord adds a delegation token, or replaces it.
type DelegationTokenRecord struct {
	Owner               string
	Requester           string
	Renewers            []string
	IssueTimestamp      int64
	MaxTimestamp        int64
	ExpirationTimestamp int64
	TokenID             string
}

// RecordType is DelegationToken.
func (*DelegationTokenRecord) RecordType() Type { return DelegationToken }

// RemoveDelegationTokenRecord removes a delegation token.
type RemoveDelegationTokenRecord struct {
	TokenID string
}

// RecordType is RemoveDelegationToken.
func (*RemoveDelegationTokenRecord) RecordType() Type { return RemoveDelegationToken }

// QuotaEntity is one component of the entity that a quota applies to.
type QuotaEntity struct {
	// Type is user, client-id or ip.
	Type string
	// Name is nil for the default entity.
	Name *string
}

// ClientQuotaRecord sets a quota of an entity, or removes it.
type ClientQuotaRecord struct {
	Entity []QuotaEntity
	Key    string
	Value  float64
	Remove bool
}

// RecordType is ClientQuota.
func (*ClientQuotaRecord) RecordType() Type { return ClientQuota }
