package segmentobject

import (
	"encoding/binary"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
)

// Layout is a key naming scheme. A segment's custom metadata records the layout of its key, so that a store can switch layouts
// without losing existing objects.
type Layout byte

const (
	// ByTopicID is for stores accessed only by software:
	//
	//	{prefix}/v1/{cluster}/{two digits}/{topic id}/{partition}/{base offset}-{epoch}-{segment id}.seg
	//
	// Two hexadecimal digits of a checksum precede the topic, so that a store that shards by key can spread its load over 256
	// prefixes, and a partition is still listed by one prefix.
	ByTopicID Layout = iota
	// ByTopicName is for stores that people browse. The name has the extension of a Kafka log file, and the offset comes
	// before its first dot, as kafka-dump-log.sh requires:
	//
	//	{prefix}/v1/{cluster}/{topic}/{topic id}/{partition}/{base offset}.{epoch}-{segment id}.log
	ByTopicName
)

const (
	// keyVersion is the key component that identifies the format of the rest.
	keyVersion = "v1"
	// MaxPrefixBytes keeps the custom metadata, which includes the prefix, within Kafka's default limit.
	MaxPrefixBytes = 96
)

// CheckPrefix validates a key prefix.
func CheckPrefix(prefix string) error {
	if len(prefix) > MaxPrefixBytes {
		return fmt.Errorf("%d bytes, expected %d at most", len(prefix), MaxPrefixBytes)
	}
	for part := range strings.SplitSeq(prefix, "/") {
		if prefix != "" && (part == "" || part == "." || part == "..") {
			return fmt.Errorf("%q is not a valid path: expected names with one / between them, and none at the ends", prefix)
		}
	}
	for _, c := range prefix {
		if c <= ' ' || c > '~' || strings.ContainsRune(`\{}^%[]"<>#|`+"`", c) {
			return fmt.Errorf("%q has the character %q, which object stores treat in different ways", prefix, c)
		}
	}
	return nil
}

// Root returns the key prefix of all of a cluster's objects, with a trailing slash.
func Root(prefix, clusterID string) string {
	if prefix != "" {
		prefix += "/"
	}
	return prefix + keyVersion + "/" + clusterID + "/"
}

// ListPrefix returns the key prefix of a partition's objects, with a trailing slash. If that would require the topic's name,
// which is unknown, it returns the prefix of all objects.
func (l Layout) ListPrefix(prefix, clusterID string, topic uuid.UUID, partition int32) string {
	if l == ByTopicName {
		return Root(prefix, clusterID)
	}
	return partitionRoot(prefix, clusterID, topic, partition)
}

func partitionRoot(prefix, clusterID string, topic uuid.UUID, partition int32) string {
	spread := Checksum(binary.BigEndian.AppendUint32(topic[:len(topic):len(topic)], uint32(partition)))
	return fmt.Sprintf("%s%02x/%s/%d/", Root(prefix, clusterID), byte(spread), topic, partition)
}

// Key returns the key of a segment's object. No key begins with another key and a slash, which some stores would not allow.
func (l Layout) Key(prefix, clusterID string, s *objectstore.SegmentMetadata) string {
	if l == ByTopicName {
		return fmt.Sprintf("%s%s/%s/%d/%020d.%d-%s.log", Root(prefix, clusterID), s.Topic, s.TopicID, s.Partition,
			s.BaseOffset, s.LastLeaderEpoch(), s.ID)
	}
	return fmt.Sprintf("%s%020d-%d-%s.seg", partitionRoot(prefix, clusterID, s.TopicID, s.Partition),
		s.BaseOffset, s.LastLeaderEpoch(), s.ID)
}

// keyParts splits what follows the root of a key in either layout. An unknown epoch is -1, and an id may contain a hyphen.
var keyParts = regexp.MustCompile(`^([^/]*)/([^/]+)/(-?\d+)/(\d+)[-.](-?\d+)-([^/]+)\.(seg|log)$`)

// ParseKey returns the segment identified by a key of any layout; false if the key does not belong to this prefix and
// cluster.
func ParseKey(prefix, clusterID, key string) (*objectstore.SegmentMetadata, bool) {
	rest, ok := strings.CutPrefix(key, Root(prefix, clusterID))
	m := keyParts.FindStringSubmatch(rest)
	if !ok || m == nil {
		return nil, false
	}
	topic, err1 := uuid.Parse(m[2])
	partition, err2 := strconv.ParseInt(m[3], 10, 32)
	base, err3 := strconv.ParseInt(m[4], 10, 64)
	epoch, err4 := strconv.ParseInt(m[5], 10, 32)
	id, err5 := uuid.Parse(m[6])
	if errors.Join(err1, err2, err3, err4, err5) != nil {
		return nil, false
	}
	s := &objectstore.SegmentMetadata{TopicID: topic, Partition: int32(partition), BaseOffset: base, ID: id}
	layout := ByTopicID
	if m[7] == "log" {
		layout = ByTopicName
		s.Topic = m[1]
	}
	if epoch >= 0 {
		s.LeaderEpochs = []kafka.EpochStart{{Epoch: int32(epoch), StartOffset: base}}
	}
	// A key that Key would format differently, such as one with a plus sign, is not ours.
	return s, layout.Key(prefix, clusterID, s) == key
}
