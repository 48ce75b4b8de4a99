package rules

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/principal"
	"chancery.example/chancery.git/services/kafka/scram"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// setPassword replaces both credentials of a user in one step, so that a connection that is to be closed cannot act in between.
func (m *Manager) setPassword(req *kmsg.AlterUserSCRAMCredentialsRequest, purpose scram.Purpose) Decision {
	both := req.Upsertions
	if len(req.Deletions) > 0 || len(both) != 2 || both[0].Name != both[1].Name || both[0].Mechanism == both[1].Mechanism {
		return Decision{Reply: api.ErrorResponse(req, errcode.InvalidRequest.Errorf("Expected the credentials of one user for both mechanisms"))}
	}
	records, err := m.passwordRecords(both, purpose)
	result := kmsg.AlterUserSCRAMCredentialsResponseResult{User: both[0].Name}
	result.ErrorCode, result.ErrorMessage = errcode.Fields(err)
	resp := &kmsg.AlterUserSCRAMCredentialsResponse{Version: req.Version, Results: []kmsg.AlterUserSCRAMCredentialsResponseResult{result}}
	return Decision{Records: records, Atomic: true, Reply: resp}
}

func (m *Manager) passwordRecords(both []kmsg.AlterUserSCRAMCredentialsRequestUpsertion, purpose scram.Purpose) ([]metarecord.Record, error) {
	first, firstErr := scramRecord(&both[0])
	second, secondErr := scramRecord(&both[1])
	if err := cmp.Or(firstErr, secondErr); err != nil {
		return nil, err
	}
	user := first.Name
	records := []metarecord.Record{first, second}
	if purpose == scram.Revoke && !m.image.HasScramUser(user) {
		return nil, errcode.ResourceNotFound.Errorf("There is no such user, so no password was revoked")
	}
	if err := m.newGrants().GrantUser(user); err != nil {
		return nil, err
	}
	switch purpose {
	case scram.HandOver:
		return append(records, pastRecord(tenant.PrefixOf(user), handOverKey(user), new(pairDigest(first, second)))), nil
	case scram.Revoke:
		return slices.Concat(records, m.forgetHandOver(user), m.revoke([]string{user})), nil
	}
	return nil, errcode.InvalidRequest.Errorf("Unknown purpose %.40q of a password", purpose)
}

// credentialEffects returns what follows from changes of single credentials, each of another user.
func (m *Manager) credentialEffects(changes []metarecord.Record) (records []metarecord.Record) {
	var deleted []string
	for _, change := range changes {
		switch c := change.(type) {
		case *metarecord.RemoveUserScramCredentialRecord:
			if m.hasHandedOverPassword(c.Name) || m.image.ScramCredential(c.Name, int8(scram.Mechanism(c.Mechanism).Other())) == nil {
				deleted = append(deleted, c.Name)
			}
			records = append(records, m.endHandOver(c.Name, scram.Mechanism(c.Mechanism))...)
		case *scram.Credential:
			records = append(records, m.endHandOver(c.Name, scram.Mechanism(c.Mechanism))...)
		}
	}
	return append(records, m.revoke(deleted)...)
}

// endHandOver ends a first password for the other mechanism too, of which its user may never have heard.
func (m *Manager) endHandOver(user string, changed scram.Mechanism) (records []metarecord.Record) {
	if m.hasHandedOverPassword(user) {
		m.logger.Info("ending a first password for both mechanisms, because it is changed or deleted for one", "user", user)
		records = append(records, &metarecord.RemoveUserScramCredentialRecord{Name: user, Mechanism: int8(changed.Other())})
	}
	return append(records, m.forgetHandOver(user)...)
}

// revoke ends the tokens of users, and has listeners close their connections. A token that a user has requested for another owner
// ends too, because the user was given its password.
func (m *Manager) revoke(users []string) (records []metarecord.Record) {
	if len(users) == 0 {
		return nil
	}
	var keys []string
	owners := map[string]bool{}
	for _, user := range users {
		keys = append(keys, metadata.UserKey(user))
		owners[principal.User(user)] = true
		// A user in a tenant's principals acts under the tenant's prefix.
		if t, _ := m.image.Tenants().Choose("", "", principal.User(user)); t != nil && !t.Prefix.Owns(user) {
			owners[principal.User(t.Prefix.Add(user))] = true
		}
	}
	for _, token := range m.image.DelegationTokens() {
		if owners[token.Owner] || owners[token.Requester] {
			records = append(records, &metarecord.RemoveDelegationTokenRecord{TokenID: token.TokenID})
		}
	}
	m.logger.Info("revoking users", "users", len(users), "tokens", len(records))
	return append(records, m.listNames(metadata.ResourcePast, metadata.RevokedUsers, keys, metadata.MaxRevokedUsers)...)
}

// handOverKey holds, in the past of a user's tenant, the pairDigest of the credentials that were handed over as one password.
func handOverKey(user string) string { return "handed-over/" + metadata.UserKey(user) }

// pairDigest changes with either credential, also if a controller of an older release has replaced it.
func pairDigest(a, b *scram.Credential) string {
	if a.Mechanism > b.Mechanism {
		a, b = b, a
	}
	return fmt.Sprintf("%x", sha256.Sum256(slices.Concat(a.StoredKey, b.StoredKey)))
}

func (m *Manager) handOverOf(user string) string {
	return m.image.Config(metadata.ResourcePast, metadata.PastOf(tenant.PrefixOf(user)))[handOverKey(user)]
}

func (m *Manager) hasHandedOverPassword(user string) bool {
	a := m.image.ScramCredential(user, int8(scram.SHA256))
	b := m.image.ScramCredential(user, int8(scram.SHA512))
	return a != nil && b != nil && m.handOverOf(user) == pairDigest(a, b)
}

func (m *Manager) forgetHandOver(user string) []metarecord.Record {
	if m.handOverOf(user) == "" {
		return nil
	}
	return []metarecord.Record{pastRecord(tenant.PrefixOf(user), handOverKey(user), nil)}
}
