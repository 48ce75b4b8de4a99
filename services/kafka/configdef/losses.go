package configdef

import (
	"fmt"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/kafka"
)

// Loss is an entry of log.accepted.losses: offsets of a partition that an operator gives up.
type Loss struct {
	kafka.TopicPartition
	FirstOffset, LastOffset int64
}

// LossOfAll is the entry for a partition whose last copy is gone, and with it the knowledge of its offsets.
func LossOfAll(p kafka.TopicPartition) Loss { return Loss{TopicPartition: p} }

// LossOfUnknown is the entry for whatever the remote tier may have of a node's lost logs, while tiering cannot say. It names the waits
// that began between two times of that node's clock, so an entry that is never removed gives up nothing after the next lost disk.
// The empty topic stands for all, since a config's value has no room for thousands of entries.
// It has the form of a range because release 1.0 refuses any other, and the slashes keep it from naming a partition.
func LossOfUnknown(topic string, node int32, firstMs, lastMs int64) Loss {
	name := "lost-logs/node"
	if topic != "" {
		name = "lost-logs/" + topic + "/node"
	}
	return Loss{TopicPartition: kafka.TopicPartition{Topic: name, Partition: node}, FirstOffset: firstMs, LastOffset: lastMs}
}

// Covers reports whether an entry gives up all that another one does.
func (l Loss) Covers(other Loss) bool {
	return l.TopicPartition == other.TopicPartition && l.FirstOffset <= other.FirstOffset && other.LastOffset <= l.LastOffset
}

// String returns the entry, such as "orders:3:1200-1499".
func (l Loss) String() string {
	return fmt.Sprintf("%s:%d:%d-%d", l.Topic, l.Partition, l.FirstOffset, l.LastOffset)
}

func parseLoss(entry string) (Loss, bool) {
	topic, rest, _ := strings.Cut(entry, ":")
	number, offsets, _ := strings.Cut(rest, ":")
	from, to, _ := strings.Cut(offsets, "-")
	partition, partitionErr := strconv.ParseUint(number, 10, 31)
	first, firstErr := strconv.ParseUint(from, 10, 63)
	last, lastErr := strconv.ParseUint(to, 10, 63)
	ok := topic != "" && partitionErr == nil && firstErr == nil && lastErr == nil && first <= last
	return Loss{kafka.TopicPartition{Topic: topic, Partition: int32(partition)}, int64(first), int64(last)}, ok
}

// AcceptedLosses returns log.accepted.losses.
func (n *Node) AcceptedLosses() (losses []Loss) {
	for _, entry := range LogAcceptedLosses.Of(n) {
		if l, ok := parseLoss(entry); ok {
			losses = append(losses, l)
		}
	}
	return losses
}

// losses is a list of topic:partition:first-last.
func losses(d *Def, v Value) error {
	for _, entry := range v.List {
		if _, ok := parseLoss(entry); !ok {
			return invalid(d.Name, d.show(v), "each entry must be topic:partition:first-last, such as orders:3:1200-1499")
		}
	}
	return nil
}
