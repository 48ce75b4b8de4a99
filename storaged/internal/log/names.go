package log

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/kafka/uuid"
)

// The suffixes of a log's files, and the names of its other files.
const (
	logSuffix       = ".log"
	indexSuffix     = ".index"
	timeIndexSuffix = ".timeindex"
	txnIndexSuffix  = ".txnindex"
	snapshotSuffix  = ".snapshot"
	deletedSuffix   = ".deleted"
	cleanedSuffix   = ".cleaned"
	swapSuffix      = ".swap"
	temporarySuffix = ".tmp"

	epochCheckpointName   = "leader-epoch-checkpoint"
	partitionMetadataName = "partition.metadata"

	// deleteDirSuffix marks a directory scheduled for deletion.
	deleteDirSuffix = "-delete"
	// futureDirSuffix marks a directory that a replica is being copied to.
	futureDirSuffix = "-future"
	// maxNameBytes is the longest name that a directory may have.
	maxNameBytes = 255
)

// DirName is the name of a partition's directory.
func DirName(topic string, partition int32) string {
	return topic + "-" + strconv.Itoa(int(partition))
}

// ParseDirName parses a partition directory's name. It returns false for other names, including deleted directories.
func ParseDirName(name string) (topic string, partition int32, ok bool) {
	i := strings.LastIndexByte(name, '-')
	if i <= 0 {
		return "", 0, false
	}
	n, err := strconv.ParseInt(name[i+1:], 10, 32)
	if err != nil || n < 0 || name[i+1:] != strconv.FormatInt(n, 10) {
		return "", 0, false
	}
	return name[:i], int32(n), true
}

// IsDeletedDir reports whether a directory is the remains of a deleted partition.
func IsDeletedDir(name string) bool {
	_, _, ok := parseMarkedDirName(name, deleteDirSuffix)
	return ok
}

// FutureDirName returns a unique directory name for a future replica, or false if it would be too long.
func FutureDirName(topic string, partition int32) (string, bool) {
	id := uuid.Random()
	name := fmt.Sprintf("%s.%x%s", DirName(topic, partition), id[:], futureDirSuffix)
	return name, len(name) <= maxNameBytes
}

// ParseFutureDirName parses the directory name of a future replica.
func ParseFutureDirName(name string) (topic string, partition int32, ok bool) {
	return parseMarkedDirName(name, futureDirSuffix)
}

func parseMarkedDirName(name, suffix string) (topic string, partition int32, ok bool) {
	rest, ok := strings.CutSuffix(name, suffix)
	i := strings.LastIndexByte(rest, '.')
	if !ok || i < 0 {
		return "", 0, false
	}
	return ParseDirName(rest[:i])
}

// deletedDirName returns a new name, in Kafka's format, for a directory scheduled for deletion. The topic may be truncated.
func deletedDirName(topic string, partition int32, id uuid.UUID) string {
	end := fmt.Sprintf("-%d.%x%s", partition, id[:], deleteDirSuffix)
	return topic[:min(len(topic), maxNameBytes-len(end))] + end
}

func segmentPath(dir string, base int64, suffix string) string {
	return filepath.Join(dir, fmt.Sprintf("%020d%s", base, suffix))
}

// parseSegmentName returns the offset and the suffix of a file named by an offset.
func parseSegmentName(name string) (base int64, suffix string, ok bool) {
	i := strings.IndexByte(name, '.')
	if i != 20 {
		return 0, "", false
	}
	base, err := strconv.ParseInt(name[:i], 10, 64)
	if err != nil || base < 0 {
		return 0, "", false
	}
	return base, name[i:], true
}

// HoldsRecords reports whether a file has the records of a segment, also of one that a compaction is writing.
func HoldsRecords(name string) bool {
	return strings.HasSuffix(strings.TrimSuffix(name, cleanedSuffix), logSuffix)
}
