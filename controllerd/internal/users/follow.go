package users

import (
	"bytes"
	"slices"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/scram"
)

// Follow replaces the users that a tenant has here by those of its source. It closes the connections of those that are deleted, and
// of those whose password has changed and is revoked.
func (at *Rules) Follow(local, source []mirror.User, isRevoked func(mirror.User) bool) (records []metarecord.Record) {
	wanted := lists.Index(source, func(u mirror.User) (string, mirror.User) { return u.Name, u })
	var revoked []string
	for _, u := range local {
		now, stays := wanted[u.Name]
		if !stays || isRevoked(now) && !slices.EqualFunc(u.Credentials, now.Credentials, sameKeys) {
			revoked = append(revoked, u.Name)
		}
		for _, c := range u.Credentials {
			if !slices.ContainsFunc(now.Credentials, func(other mirror.Credential) bool { return other.Mechanism == c.Mechanism }) {
				records = append(records, &metarecord.RemoveUserScramCredentialRecord{Name: u.Name, Mechanism: c.Mechanism})
			}
		}
	}
	for _, u := range source {
		for _, c := range u.Credentials {
			c.Name = u.Name
			old := at.Image.ScramCredential(u.Name, c.Mechanism)
			if scram.Mechanism(c.Mechanism).Known() && (old == nil || !sameKeys(mirror.Credential(*old), c)) {
				records = append(records, new(metarecord.UserScramCredentialRecord(c)))
			}
		}
	}
	return append(records, at.revoke(revoked)...)
}

func sameKeys(a, b mirror.Credential) bool {
	return a.Mechanism == b.Mechanism && a.Iterations == b.Iterations && bytes.Equal(a.Salt, b.Salt) &&
		bytes.Equal(a.StoredKey, b.StoredKey) && bytes.Equal(a.ServerKey, b.ServerKey)
}
