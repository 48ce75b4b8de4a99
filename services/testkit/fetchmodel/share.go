package fetchmodel

import "fmt"

// ShareFetch is a request of a share consumer, for batches of one record each. Its partitions have no limits of their own.
// Kafka does not promise in which order it serves them, so this model gives bounds in place of one answer.
type ShareFetch struct {
	Fetch
	MaxRecords int
	// Strict lets only an answer of one batch exceed MaxBytes. In Kafka, the single batches of several partitions may.
	Strict bool
}

// evenShare is the part of the limit that each partition gets.
func (f ShareFetch) evenShare() int { return f.MaxBytes / len(f.Partitions) }

// MustWait reports whether the answer comes only after the longest wait.
func (f ShareFetch) MustWait() bool {
	return f.waits(min(f.MinBytes, f.MaxBytes), f.MaxBytes)
}

// MayWait is false if the answer comes at once.
func (f ShareFetch) MayWait() bool { return f.waits(f.MinBytes, f.evenShare()) }

func (f ShareFetch) waits(minBytes, partitionBytes int) bool {
	available := 0
	for _, p := range f.Partitions {
		if p.InOlderSegment {
			return false
		}
		available += min(p.Bytes(len(p.Batches)), partitionBytes)
	}
	return available < minBytes
}

// CheckLimits returns an error if an answer, with so many batches of each partition, is too large or is empty without need.
func (f ShareFetch) CheckLimits(batches []int) error {
	records := 0
	bytes := 0
	available := 0
	for i, p := range f.Partitions {
		if batches[i] > len(p.Batches) {
			return fmt.Errorf("partition %d is read beyond its segment", i)
		}
		records += batches[i]
		if f.Strict || batches[i] > 1 {
			bytes += p.Bytes(batches[i])
		}
		available += len(p.Batches)
	}
	if records > f.MaxRecords || records > 1 && bytes > f.MaxBytes || records == 0 && available > 0 {
		return fmt.Errorf("it has %d records and %d bytes", records, bytes)
	}
	return nil
}

// CheckShares returns an error if a partition has got less than its part of the limit, although nothing else has used that up.
func (f ShareFetch) CheckShares(batches []int) error {
	records := 0
	for i, p := range f.Partitions {
		records += batches[i]
		if records == f.MaxRecords || batches[i] > 0 && p.Batches[0] > f.evenShare() {
			return nil
		}
	}
	for i, p := range f.Partitions {
		if batches[i] < len(p.Batches) && p.Bytes(batches[i]+1) <= f.evenShare() {
			return fmt.Errorf("another batch of partition %d would fit", i)
		}
	}
	return nil
}
