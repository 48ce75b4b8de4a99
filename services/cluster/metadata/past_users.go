package metadata

import (
	"crypto/sha256"
	"encoding/hex"
)

const (
	// RevokedUsers is the resource of type ResourcePast that has, by UserKey, when a user's connections were last to be closed. An image
	// alone would not show that a user has been deleted and created again.
	RevokedUsers = "revoked-users"
	// MaxRevokedUsers is how many of them are remembered. Listeners need each for about a second.
	MaxRevokedUsers = 10_000
)

// UserKey stands for a SCRAM user's stored name, which can be very long.
func UserKey(name string) string {
	digest := sha256.Sum256([]byte(name))
	return hex.EncodeToString(digest[:16])
}

// LastRevocation identifies a user's last revocation; empty if none is remembered.
func LastRevocation(image Reader, user string) string {
	return image.Config(ResourcePast, RevokedUsers)[UserKey(user)]
}
