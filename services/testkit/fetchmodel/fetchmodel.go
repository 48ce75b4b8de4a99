// Package fetchmodel says how Apache Kafka answers a Fetch or a ShareFetch of logs that stand still: with which batches, and whether it waits.
//
// The gateway's tests compare their answers with it, and a test in services/e2e/jvm compares it with Apache Kafka. It must never use
// the gateway's code.
package fetchmodel

import "math/rand/v2"

// Fetch is a request, with what its partitions have.
type Fetch struct {
	MinBytes, MaxBytes int
	Partitions         []Partition
}

// Partition is one partition of a fetch.
type Partition struct {
	MaxBytes int
	// Batches are the sizes of the batches from the fetch offset to the end of its segment.
	Batches []int
	// InOlderSegment means that another segment follows.
	InOlderSegment bool
}

// Bytes is the size of the first n batches.
func (p Partition) Bytes(n int) (sum int) {
	for _, size := range p.Batches[:n] {
		sum += size
	}
	return sum
}

// Answer has the number of whole batches of each partition, and whether they come only after the longest wait.
type Answer struct {
	Batches []int
	Waits   bool
}

// Answer returns Kafka's.
func (f Fetch) Answer() Answer {
	answer := Answer{Batches: make([]int, len(f.Partitions))}
	sent := 0
	available := 0
	olderSegment := false
	for i, p := range f.Partitions {
		if len(p.Batches) == 0 {
			continue
		}
		all := p.Bytes(len(p.Batches))
		available += min(all, p.MaxBytes)
		olderSegment = olderSegment || p.InOlderSegment
		limit := min(p.MaxBytes, f.MaxBytes-sent)
		if sent == 0 {
			limit = max(limit, p.Batches[0])
		}
		for answer.Batches[i] < len(p.Batches) && p.Bytes(answer.Batches[i]+1) <= limit {
			answer.Batches[i]++
		}
		if answer.Batches[i] > 0 {
			sent += min(all, limit) // A part of the next batch fills the limit.
		}
	}
	answer.Waits = !olderSegment && max(sent, available) < min(f.MinBytes, f.MaxBytes)
	return answer
}

// Size returns a random size of up to 2 to the power of bits, with every magnitude from 256 on as likely as the others.
func Size(random *rand.Rand, bits int) int { return 1 + random.IntN(256<<random.IntN(bits-7)) }
