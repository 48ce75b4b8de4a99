package metadata

import (
	"crypto/sha256"
	"encoding/hex"
)

// UserKey stands for a SCRAM user's stored name, which can be very long.
func UserKey(name string) string {
	digest := sha256.Sum256([]byte(name))
	return hex.EncodeToString(digest[:16])
}

// LastRevocation identifies a user's last revocation; empty if none is remembered.
func LastRevocation(image Reader, user string) string {
	return image.PastTime(RevokedUsers, UserKey(user))
}
