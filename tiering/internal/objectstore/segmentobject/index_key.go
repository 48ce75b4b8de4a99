package segmentobject

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// IndexKey returns the key of an index object under a prefix. It lies in the folder of its partition, as index-{object id}.idx.
func IndexKey(prefix, clusterID string, o *remotelog.IndexObject) string {
	folder := partitionRoot(prefix, clusterID, o.Partition.TopicID, o.Partition.Partition)
	if Layout(o.Layout) == ByTopicName {
		folder = fmt.Sprintf("%s%s/%s/%d/", Root(prefix, clusterID), o.Topic, o.Partition.TopicID, o.Partition.Partition)
	}
	return fmt.Sprintf("%sindex-%s.idx", folder, o.ID)
}

var indexKeyParts = regexp.MustCompile(`^([^/]*)/([^/]+)/(\d+)/index-([^/]+)\.idx$`)

// ParseIndexKey is ParseKey for index objects.
func ParseIndexKey(prefix, clusterID, key string) (*remotelog.IndexObject, bool) {
	rest, ok := strings.CutPrefix(key, Root(prefix, clusterID))
	m := indexKeyParts.FindStringSubmatch(rest)
	if !ok || m == nil {
		return nil, false
	}
	topic, err1 := uuid.Parse(m[2])
	partition, err2 := strconv.ParseInt(m[3], 10, 32)
	id, err3 := uuid.Parse(m[4])
	if errors.Join(err1, err2, err3) != nil {
		return nil, false
	}
	o := &remotelog.IndexObject{Partition: kafka.TopicIDPartition{TopicID: topic, Partition: int32(partition)}, ID: id, Prefix: prefix}
	if IndexKey(prefix, clusterID, o) != key {
		o.Layout = int8(ByTopicName)
		o.Topic = m[1]
	}
	return o, IndexKey(prefix, clusterID, o) == key
}
