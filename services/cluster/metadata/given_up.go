package metadata

import (
	"maps"
	"slices"
	"strconv"

	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// An operator gives up the log directories of a lost machine or disk. If it is repaired and boots again, its node would otherwise register,
// even under an id that was unregistered, and get replicas. Each entry has a directory's id as its key, and the node's id as its value.

const givenUpDirs = "given-up-directories"

// IsGivenUp reports whether a node may not register with a directory.
func IsGivenUp(image Reader, dir uuid.UUID) bool {
	return image.Config(ResourcePast, givenUpDirs)[dir.String()] != ""
}

// GiveUpRecord gives up a directory of a node.
func GiveUpRecord(node int32, dir uuid.UUID) metarecord.Record {
	return ResourcePast.record(givenUpDirs, dir.String(), new(strconv.Itoa(int(node))))
}

// TakeBackRecords let all directories of a node register again.
func TakeBackRecords(image Reader, node int32) (records []metarecord.Record) {
	stored := image.Config(ResourcePast, givenUpDirs)
	for _, dir := range slices.Sorted(maps.Keys(stored)) {
		if stored[dir] == strconv.Itoa(int(node)) {
			records = append(records, ResourcePast.record(givenUpDirs, dir, nil))
		}
	}
	return records
}
