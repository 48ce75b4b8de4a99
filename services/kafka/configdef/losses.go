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

// beyondAllOffsets is an offset that no log reaches.
const beyondAllOffsets = 9_000_000_000_000_000_000

// LossOfUnknown is the entry for whatever the remote tier may have of a lost log, while tiering cannot say. It names one leader epoch
// and no real offset, so an entry that is never removed gives up neither damaged records nor the history after the next lost disk.
// It has the form of a range because release 1.0 refuses any other.
func LossOfUnknown(p kafka.TopicPartition, leaderEpoch int32) Loss {
	offset := beyondAllOffsets + int64(leaderEpoch)
	return Loss{TopicPartition: p, FirstOffset: offset, LastOffset: offset}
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
	for _, entry := range n.List("log.accepted.losses") {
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
