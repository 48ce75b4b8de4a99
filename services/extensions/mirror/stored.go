package mirror

import (
	"encoding/json"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/kafka/uuid"
)

// ResourceType is the type of the config resources that hold links and the states of topics. Every release replays them and keeps
// them in its snapshots.
const ResourceType = 123

// A resource's name is one of these prefixes and a link's name, or a topic's id.
const (
	LinkPrefix  = "link:"
	TopicPrefix = "topic:"
)

// The keys of a resource.
const (
	// ValueKey has the JSON of the Link or the Topic.
	ValueKey = "value"
	// PartitionPrefix and a partition's number have the JSON of the Partition.
	PartitionPrefix = "partition."
)

// TopicResource returns the name of a topic's resource.
func TopicResource(id uuid.UUID) string { return TopicPrefix + id.String() }

// UsedIDsResource has a key for each deleted topic whose id a mirror must not take, with the time of the deletion.
const UsedIDsResource = "used-ids"

// PartitionKey returns the key of a partition in its topic's resource.
func PartitionKey(partition int32) string { return PartitionPrefix + strconv.Itoa(int(partition)) }

// ParseLink returns nil if the configs of a resource are not a link.
func ParseLink(configs map[string]string) *Link {
	l := new(Link)
	if json.Unmarshal([]byte(configs[ValueKey]), l) != nil {
		return nil
	}
	return l
}

// ParseTopic returns nil if the configs of a resource are not a topic's state.
func ParseTopic(configs map[string]string) *Topic {
	t := new(Topic)
	if json.Unmarshal([]byte(configs[ValueKey]), t) != nil {
		return nil
	}
	for key, value := range configs {
		number, isPartition := strings.CutPrefix(key, PartitionPrefix)
		n, err := strconv.ParseInt(number, 10, 32)
		var p Partition
		if !isPartition || err != nil || json.Unmarshal([]byte(value), &p) != nil {
			continue
		}
		if t.Partitions == nil {
			t.Partitions = map[int32]Partition{}
		}
		t.Partitions[int32(n)] = p
	}
	return t
}

// Encode returns the stored form of a value.
func Encode[T *Link | *Topic | *Tenant | Partition | Outcome](value T) string {
	text, _ := json.Marshal(value) // They hold only strings and integers.
	return string(text)
}
