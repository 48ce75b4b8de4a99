package metadata

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// An operator gives up the log directories of a lost machine or disk. If it is repaired and boots again, its node would otherwise register,
// even under an id that was unregistered, and get replicas. By then a node may have registered without the lost disk, so the directories that
// have left its registration are remembered too.

const (
	// givenUpDirs has a directory's id as the key, and its node's id as the value.
	givenUpDirs = "given-up-directories"
	// formerDirs has a node's id as the key, and the ids of directories, separated by commas, as the value.
	formerDirs = "former-directories"
	// maxFormerDirs bounds the list of a node that has empty disks at each start.
	maxFormerDirs = 64
)

// FormerDirs returns the directories with which a node was registered, and no longer is, the latest last.
func FormerDirs(image Reader, node int32) []uuid.UUID {
	return lists.Pick(lists.Split(image.Config(ResourcePast, formerDirs)[strconv.Itoa(int(node))]), func(text string) (uuid.UUID, bool) {
		dir, err := uuid.Parse(text)
		return dir, err == nil
	})
}

// FormerDirsRecords replace those directories, unless they are the same.
func FormerDirsRecords(image Reader, node int32, dirs []uuid.UUID) []metarecord.Record {
	dirs = dirs[max(0, len(dirs)-maxFormerDirs):]
	if slices.Equal(dirs, FormerDirs(image, node)) {
		return nil
	}
	var value *string
	if len(dirs) > 0 {
		value = new(strings.Join(lists.Map(dirs, uuid.UUID.String), ","))
	}
	return []metarecord.Record{ResourcePast.record(formerDirs, strconv.Itoa(int(node)), value)}
}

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
