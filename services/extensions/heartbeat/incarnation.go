package heartbeat

import (
	"crypto/sha256"

	"chancery.example/chancery.git/services/kafka/uuid"
)

// lockBytes is the length of the prefix of an incarnation id that stands for the node's directory lock. The rest is random.
const lockBytes = 8

// Incarnation returns the id of a process that holds an exclusive lock for as long as it serves. Without a lock id it is all random.
func Incarnation(random uuid.UUID, lockID string) uuid.UUID {
	if lockID != "" {
		sum := sha256.Sum256([]byte(lockID))
		copy(random[:], sum[:lockBytes])
	}
	return random
}

// SameLock reports whether two incarnations held the same lock, which proves that they are not both running.
func SameLock(a, b uuid.UUID) bool {
	lock := [lockBytes]byte(a[:])
	return lock == [lockBytes]byte(b[:]) && lock != [lockBytes]byte{}
}
