package sharestate

import "github.com/twmb/franz-go/pkg/kmsg"

// A leader stores the start offset one write late, as in Kafka, so it may be that of a finished record. Kafka's clients get that offset.
// Chancery's own ask for the first unfinished record, in ways that Kafka and earlier releases ignore.

// PastFinished asks for it as the leader epoch of a summary's entry.
const PastFinished = -2

// pastFinishedTag asks for it in a group of DescribeShareGroupOffsets. It is far above the tags that Kafka assigns.
const pastFinishedTag = 0x43484f

// DescribePastFinished returns a group's part of a request for the first unfinished record of each of its partitions.
func DescribePastFinished(group string) kmsg.DescribeShareGroupOffsetsRequestGroup {
	g := kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: group}
	g.UnknownTags.Set(pastFinishedTag, nil)
	return g
}

// SummaryFor returns what the entries of a summary must say to answer a group's part of DescribeShareGroupOffsets.
func SummaryFor(g *kmsg.DescribeShareGroupOffsetsRequestGroup) (s State) {
	g.UnknownTags.Each(func(tag uint32, _ []byte) {
		if tag == pastFinishedTag {
			s.LeaderEpoch = PastFinished
		}
	})
	return s
}

// SkipFinished moves the start past the records that are finished.
func (s State) SkipFinished() State {
	for len(s.Batches) > 0 && s.Batches[0].FirstOffset == s.StartOffset && s.Batches[0].State.Terminal() {
		next := s.Batches[0].LastOffset + 1
		s.DeliveryCompleteCount = int32(max(0, int64(s.DeliveryCompleteCount)-(next-s.StartOffset)))
		s.StartOffset = next
		s.Batches = s.Batches[1:]
	}
	return s
}
