package balance

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// This file defines how the balancer's state is stored in the metadata log: as configs, so that it needs no record type of its own.
// metadata.BalancerState reads and writes them.

// ResourceType is the type of the config resources that hold the balancer's state. Every release replays them and keeps them in its
// snapshots. There are two fixed resources, and one for each topic that needs it, named by the topic's id.
const ResourceType = 124

// The fixed resources.
const (
	ClusterResource = "cluster"
	// MovesResource maps the MarkKey of each running move to its Mark.
	MovesResource = "moves"
)

// The keys of ClusterResource. The prefixes are followed by a node's id.
const (
	// InitialModeKey is written when a cluster is created.
	InitialModeKey = "initial.mode"
	PausedKey      = "paused"
	// AskedKey has Change.Topics, joined by commas.
	AskedKey = "asked"
	// LeavingPrefix has Change.By as its value.
	LeavingPrefix = "leaving."
	FillingPrefix = "filling."
	DemotedPrefix = "demoted."
)

// The keys of a topic's resource.
const (
	ReplicasKey = "replicas"
	// RebuildingKey marks a topic whose ReplicasKey was set by a rebuild.
	RebuildingKey = "rebuilding"
	// ManualKey has a PartitionSet.
	ManualKey = "manual"
)

// NodeKey returns the key of a node's mark.
func NodeKey(prefix string, node int32) string { return prefix + strconv.Itoa(int(node)) }

// Mark says that a running move is the balancer's. It applies only while the partition is on its way to To, or to Dir.
type Mark struct {
	To        []int32  `json:"to"`
	Dir       *DirMove `json:"dir,omitempty"`
	Goal      Goal     `json:"goal"`
	Urgency   Urgency  `json:"urgency"`
	Reason    string   `json:"reason"`
	StartedMs int64    `json:"started_ms"`
}

// String returns the stored form.
func (m *Mark) String() string {
	text, _ := json.Marshal(m) // It holds only strings and integers.
	return string(text)
}

// ParseMark returns nil if the text is not a mark.
func ParseMark(text string) *Mark {
	m := new(Mark)
	if json.Unmarshal([]byte(text), m) != nil || len(m.To) == 0 {
		return nil
	}
	return m
}

// MarkKey returns the key of a partition's mark.
func MarkKey(k kafka.TopicIDPartition) string {
	return k.TopicID.String() + ":" + strconv.Itoa(int(k.Partition))
}

// ParseMarkKey is the inverse of MarkKey.
func ParseMarkKey(key string) (kafka.TopicIDPartition, bool) {
	topic, partition, _ := strings.Cut(key, ":")
	id, idErr := uuid.Parse(topic)
	n, err := strconv.ParseInt(partition, 10, 32)
	return kafka.TopicIDPartition{TopicID: id, Partition: int32(n)}, idErr == nil && err == nil
}

// PartitionSet is a set of partitions in the form "0-5,9", so that one record covers a whole topic.
type PartitionSet string

// Flags returns whether each of the first n partitions is in the set. Malformed ranges are skipped.
func (s PartitionSet) Flags(n int) []bool {
	flags := make([]bool, n)
	for part := range strings.SplitSeq(string(s), ",") {
		from, to, isRange := strings.Cut(part, "-")
		if !isRange {
			to = from
		}
		first, firstErr := strconv.Atoi(from)
		last, lastErr := strconv.Atoi(to)
		for i := first; firstErr == nil && lastErr == nil && i <= min(last, n-1); i++ {
			flags[i] = true
		}
	}
	return flags
}

// SetOf is the inverse of Flags.
func SetOf(flags []bool) PartitionSet {
	var parts []string
	for first := 0; first < len(flags); first++ {
		if !flags[first] {
			continue
		}
		length := slices.Index(flags[first:], false)
		if length < 0 {
			length = len(flags) - first
		}
		part := strconv.Itoa(first)
		if length > 1 {
			part += "-" + strconv.Itoa(first+length-1)
		}
		parts = append(parts, part)
		first += length
	}
	return PartitionSet(strings.Join(parts, ","))
}
