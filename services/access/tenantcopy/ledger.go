package tenantcopy

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Ledger records which of a tenant's settings the link has copied, so that a value which an operator has set here is never overwritten.
// It also records each user's last copied revocation.
//
// A setting's key is the digest of its name. Its value is the digest of the copied value, or overrideMark and the digest of the value
// that an operator has set. If a setting's present value matches neither, somebody has changed it since. The ledger holds only digests,
// and nothing that is derived from a user's keys alone.
type Ledger map[string]string

// LedgerOf returns a tenant's ledger, which must not be changed.
func LedgerOf(image metadata.Reader, p tenant.Prefix) Ledger {
	return metadata.TenantLedger(image, p)
}

const overrideMark = "override "

func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:12])
}

func settingKey(name mirror.SettingName) string {
	return digest(fmt.Sprintf("%q %q %q", name.Kind, name.Of, name.Key))
}

// HasFollowed reports whether the link has copied this value of a setting from the source.
func (l Ledger) HasFollowed(name mirror.SettingName, value string) bool {
	return l[settingKey(name)] == digest(value)
}

// HasOverride reports whether this value of a setting is recorded as one that an operator has set here.
func (l Ledger) HasOverride(name mirror.SettingName, value string) bool {
	return l[settingKey(name)] == overrideMark+digest(value)
}

// SetFollowed records that the link has copied a value.
func (l Ledger) SetFollowed(name mirror.SettingName, value string) {
	l[settingKey(name)] = digest(value)
}

// SetOverride records that an operator has set a value here.
func (l Ledger) SetOverride(name mirror.SettingName, value string) {
	l[settingKey(name)] = overrideMark + digest(value)
}

func revocationKey(user string) string { return "revoked " + metadata.UserKey(user) }

// Revocation returns the last mirror.User.Revoked that the link has copied for a user.
func (l Ledger) Revocation(user string) string { return l[revocationKey(user)] }

// SetRevocation sets what Revocation returns.
func (l Ledger) SetRevocation(user, revoked string) {
	if revoked != "" {
		l[revocationKey(user)] = revoked
	}
}
