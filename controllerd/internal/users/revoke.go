package users

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/internal/past"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/principal"
	"chancery.example/chancery.git/services/kafka/scram"
)

// Kafka changes a user's credentials for SCRAM-SHA-256 and SCRAM-SHA-512 separately. Chancery can also set one password for both, for one
// of two purposes. A hand-over gives the user a first password. When that is changed or deleted for one mechanism, it ends for the other
// too, or whoever handed it over could still log in. A revocation replaces a password that may have leaked: the user's connections are
// closed, and its delegation tokens end.

// setPassword replaces both credentials of a user in one step, so that a connection that is to be closed cannot act in between.
func (at *Rules) setPassword(req *kmsg.AlterUserSCRAMCredentialsRequest, purpose scram.Purpose) ([]metarecord.Record, kmsg.Response) {
	both := req.Upsertions
	if len(req.Deletions) > 0 || len(both) != 2 || both[0].Name != both[1].Name || both[0].Mechanism == both[1].Mechanism {
		return nil, api.ErrorResponse(req, errcode.InvalidRequest.Errorf("Expected the credentials of one user for both mechanisms"))
	}
	records, err := at.passwordRecords(both, purpose)
	result := kmsg.AlterUserSCRAMCredentialsResponseResult{User: both[0].Name}
	result.ErrorCode, result.ErrorMessage = errcode.Fields(err)
	resp := &kmsg.AlterUserSCRAMCredentialsResponse{Version: req.Version, Results: []kmsg.AlterUserSCRAMCredentialsResponseResult{result}}
	return records, resp
}

func (at *Rules) passwordRecords(both []kmsg.AlterUserSCRAMCredentialsRequestUpsertion, purpose scram.Purpose) ([]metarecord.Record, error) {
	first, err := scramRecord(&both[0])
	if err != nil {
		return nil, err
	}
	second, err := scramRecord(&both[1])
	if err != nil {
		return nil, err
	}
	user := first.Name
	records := []metarecord.Record{first, second}
	if purpose == scram.Revoke && !at.Image.HasScramUser(user) {
		return nil, errcode.ResourceNotFound.Errorf("There is no such user, so no password was revoked")
	}
	if err := at.Grants.GrantUser(user); err != nil {
		return nil, err
	}
	switch purpose {
	case scram.HandOver:
		return append(records, metadata.HandOverRecord(user, new(pairDigest(first, second)))), nil
	case scram.Revoke:
		return slices.Concat(records, at.forgetHandOver(user), at.revoke([]string{user})), nil
	}
	return nil, errcode.InvalidRequest.Errorf("Unknown purpose %.40q of a password", purpose)
}

// credentialEffects returns the further records that follow from ordinary changes of single credentials, each of another user. A change
// ends a handed-over password, and a user who loses the last credential is revoked.
func (at *Rules) credentialEffects(changes []metarecord.Record) (records []metarecord.Record) {
	var deleted []string
	for _, change := range changes {
		switch c := change.(type) {
		case *metarecord.RemoveUserScramCredentialRecord:
			if at.hasHandedOverPassword(c.Name) || at.Image.ScramCredential(c.Name, int8(scram.Mechanism(c.Mechanism).Other())) == nil {
				deleted = append(deleted, c.Name)
			}
			records = append(records, at.endHandOver(c.Name, scram.Mechanism(c.Mechanism))...)
		case *scram.Credential:
			records = append(records, at.endHandOver(c.Name, scram.Mechanism(c.Mechanism))...)
		}
	}
	return append(records, at.revoke(deleted)...)
}

// endHandOver ends a first password for the other mechanism too, of which its user may never have heard.
func (at *Rules) endHandOver(user string, changed scram.Mechanism) (records []metarecord.Record) {
	if at.hasHandedOverPassword(user) {
		at.Logger.Info("ending a first password for both mechanisms, because it is changed or deleted for one", "user", user)
		records = append(records, &metarecord.RemoveUserScramCredentialRecord{Name: user, Mechanism: int8(changed.Other())})
	}
	return append(records, at.forgetHandOver(user)...)
}

// revoke ends the tokens of users, and has listeners close their connections. A token that a user has requested for another owner
// ends too, because the user was given its password.
func (at *Rules) revoke(users []string) (records []metarecord.Record) {
	if len(users) == 0 {
		return nil
	}
	var keys []string
	owners := map[string]bool{}
	for _, user := range users {
		keys = append(keys, metadata.UserKey(user))
		owners[principal.User(user)] = true
		// A user in a tenant's principals acts under the tenant's prefix.
		if t, _ := at.Image.Tenants().Choose("", "", principal.User(user)); t != nil && !t.Prefix.Owns(user) {
			owners[principal.User(t.Prefix.Add(user))] = true
		}
	}
	for _, token := range at.Image.DelegationTokens() {
		if owners[token.Owner] || owners[token.Requester] {
			records = append(records, &metarecord.RemoveDelegationTokenRecord{TokenID: token.TokenID})
		}
	}
	at.Logger.Info("revoking users", "users", len(users), "tokens", len(records))
	return append(records, past.Add(at.Image, metadata.RevokedUsers, at.Now, keys...)...)
}

// pairDigest changes with either credential, also if a controller of an older release has replaced it.
func pairDigest(a, b *scram.Credential) string {
	if a.Mechanism > b.Mechanism {
		a, b = b, a
	}
	return fmt.Sprintf("%x", sha256.Sum256(slices.Concat(a.StoredKey, b.StoredKey)))
}

func (at *Rules) hasHandedOverPassword(user string) bool {
	a := at.Image.ScramCredential(user, int8(scram.SHA256))
	b := at.Image.ScramCredential(user, int8(scram.SHA512))
	return a != nil && b != nil && metadata.HandedOverPassword(at.Image, user) == pairDigest(a, b)
}

func (at *Rules) forgetHandOver(user string) []metarecord.Record {
	if metadata.HandedOverPassword(at.Image, user) == "" {
		return nil
	}
	return []metarecord.Record{metadata.HandOverRecord(user, nil)}
}
