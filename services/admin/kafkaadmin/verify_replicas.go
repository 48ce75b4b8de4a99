package kafkaadmin

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
)

// This file checks that the replicas of a partition would give consumers the same records. Each replica sends a digest of each record:
// its offset, and hashes of its key and value. The digests are added up to one fingerprint for each replica.
//
// The replicas of a compacted topic are cleaned at different times, so they may rightly differ in their older records. Such a topic is
// compared by key: only the last value of each key counts.

// Replicas get settleTries times settlePause to reach the same offsets.
const settleTries, settlePause = 50, 100 * time.Millisecond

// ReplicaCheck is what one replica would give a read_committed consumer, compared with the others.
type ReplicaCheck struct {
	TopicPartition
	Node   int32 `json:"node"`
	Leader bool  `json:"leader"`
	// Records counts those that were compared, which in a compacted topic is one for each key that has a value.
	Records int64 `json:"records"`
	// Fingerprint is the same for replicas that agree on those.
	Fingerprint string `json:"fingerprint,omitempty"`
	Difference  string `json:"difference,omitempty"`
	// Error says why the replica was not compared.
	Error string `json:"error,omitempty"`
}

// readReplicas asks all replicas of a partition for their offsets, and some for the records from an offset on.
type readReplicas func(from map[int32]int64) (map[int32]report.ReplicaContents, error)

func (a *Admin) replicasOf(ctx context.Context, p TopicPartition) readReplicas {
	return func(from map[int32]int64) (map[int32]report.ReplicaContents, error) {
		q := report.ContentsQuery{Topics: []string{p.Topic}, Read: &report.ReplicaRead{Partition: p.Partition, From: from}}
		result, err := report.Contents.Get(ctx, a.client, q)
		rows := lists.Index(result.Rows, func(row report.ReplicaContents) (int32, report.ReplicaContents) { return row.Node, row })
		return rows, p.wrap(err)
	}
}

// VerifyReplicas compares the replicas of a partition in the offsets that all have on their disks. For a compacted topic it holds
// about 100 bytes for each key of each replica.
func (a *Admin) VerifyReplicas(ctx context.Context, p Partition, progress func(offsetsLeft int64)) ([]ReplicaCheck, error) {
	return verifyReplicas(ctx, p, a.replicasOf(ctx, p.key()), progress)
}

// verifyReplicas first waits for the replicas to reach the offsets that the most advanced one had at the beginning. It then reads their
// digests in portions, and compares the results.
func verifyReplicas(ctx context.Context, p Partition, read readReplicas, progress func(int64)) (checks []ReplicaCheck, err error) {
	c := comparison{changed: map[[16]byte]bool{}}
	for _, node := range p.Replicas {
		c.all = append(c.all, &replicaState{
			ReplicaCheck: ReplicaCheck{TopicPartition: p.key(), Node: node, Leader: node == p.Leader}, values: map[[16]byte]keyValue{},
		})
	}
	for try := range settleTries {
		rows, err := read(nil)
		if err != nil {
			return nil, err
		}
		if c.begin(rows, try == 0) {
			break
		}
		if err := lifecycle.Sleep(ctx, settlePause); err != nil {
			return nil, err
		}
	}
	for from := c.positions(); len(from) > 0; from = c.positions() {
		rows, err := read(from)
		if err != nil {
			return nil, err
		}
		progress(c.take(rows))
	}
	return c.conclude(), nil
}

// comparison is the state of one partition's verification. It is pure.
type comparison struct {
	all []*replicaState
	// The offsets from start up to but excluding end are compared. A replica that has reached committed knows the outcome of them all.
	start, end, committed int64
	byKey                 bool
	// changed are the keys that were written after the end. Some replicas may have dropped their earlier records already.
	changed map[[16]byte]bool
}

type replicaState struct {
	ReplicaCheck
	// readable is set if its records take part, and done once they are read up to next.
	readable, done bool
	next           int64
	values         map[[16]byte]keyValue
	sum            [8]byte
}

type keyValue struct {
	offset int64
	value  [8]byte
}

func failureOf(rows map[int32]report.ReplicaContents, node int32) string {
	if row, ok := rows[node]; ok {
		return row.Error
	}
	return "its node is down, does not have it yet, or is not upgraded"
}

// begin decides from the replicas' offsets which of them can be compared, and reports whether waiting would change nothing. The first
// call fixes the end of the comparison, so that replicas can reach it while producers go on writing.
func (c *comparison) begin(rows map[int32]report.ReplicaContents, first bool) (settled bool) {
	retained := int64(math.MaxInt64)
	for _, r := range c.all {
		if row := rows[r.Node]; failureOf(rows, r.Node) == "" {
			retained = min(retained, row.RetainedOffset)
			c.byKey = c.byKey || row.Compacted
			if first {
				c.end = max(c.end, row.StableOffset)
				c.committed = max(c.committed, row.HighWatermark)
			}
		}
	}
	settled = true
	for _, r := range c.all {
		row := rows[r.Node]
		r.Error = failureOf(rows, r.Node)
		r.Difference = ""
		r.readable = false
		switch {
		case r.Error != "":
			continue
		case row.HighWatermark < c.committed:
			r.Error = fmt.Sprintf("it is behind, at offset %d of %d", row.HighWatermark, c.committed)
		case row.StableOffset < c.end:
			r.Difference = fmt.Sprintf("has an open transaction at offset %d, which has ended on another replica", row.StableOffset)
		case row.StartOffset > retained:
			r.Difference = fmt.Sprintf("lacks the offsets %d to %d, which another replica retains", retained, row.StartOffset-1)
		default:
			r.readable = true
			c.start = max(c.start, row.LocalStartOffset)
		}
		settled = settled && r.readable
	}
	return settled
}

// positions returns where each replica is read next.
func (c *comparison) positions() map[int32]int64 {
	from := map[int32]int64{}
	for _, r := range c.all {
		r.next = max(r.next, c.start)
		if r.readable && !r.done {
			from[r.Node] = r.next
		}
	}
	return from
}

// take adds the answers to positions, and returns how many offsets are left.
func (c *comparison) take(rows map[int32]report.ReplicaContents) (left int64) {
	for _, r := range c.all {
		if !r.readable || r.done {
			continue
		}
		row := rows[r.Node]
		stuck := row.NextOffset <= r.next && r.next < c.end
		r.Error = failureOf(rows, r.Node)
		if r.Error == "" && (stuck || len(row.Digests)%report.DigestBytes != 0) {
			r.Error = fmt.Sprintf("it gives no records from offset %d on", r.next)
		}
		r.readable = r.Error == ""
		if !r.readable {
			continue
		}
		for b := range slices.Chunk(row.Digests, report.DigestBytes) {
			c.add(r, report.DigestOf(b))
		}
		// A compacted log is read to its present end, where the records are for which it has dropped others.
		r.next = row.NextOffset
		r.done = row.NextOffset >= c.end && (!c.byKey || row.NextOffset >= row.StableOffset)
		left = max(left, c.end-r.next)
	}
	return left
}

// add takes in one record of a replica. In a compacted topic the record replaces the earlier value of its key, or deletes it if it is a
// tombstone, and conclude counts what is left.
func (c *comparison) add(r *replicaState, d report.Digest) {
	switch {
	case !c.byKey:
		if d.Offset < c.end {
			r.count(d)
		}
	case d.Offset >= c.end:
		c.changed[d.Key] = true
	case d.Value == [8]byte{} || d.Key == [16]byte{}: // Compaction drops records without a key.
		delete(r.values, d.Key)
	default:
		r.values[d.Key] = keyValue{d.Offset, d.Value}
	}
}

// count adds a record to the fingerprint. The order does not matter, since each has another offset.
func (r *replicaState) count(d report.Digest) {
	sum := sha256.Sum256(d.AppendTo(make([]byte, 0, report.DigestBytes)))
	subtle.XORBytes(r.sum[:], r.sum[:], sum[:len(r.sum)])
	r.Records++
}

// conclude compares each replica with the leader, or with the first that could be read.
func (c *comparison) conclude() (checks []ReplicaCheck) {
	var reference *replicaState
	for _, r := range c.all {
		maps.DeleteFunc(r.values, func(key [16]byte, _ keyValue) bool { return c.changed[key] })
		for key, v := range r.values {
			r.count(report.Digest{Offset: v.offset, Key: key, Value: v.value})
		}
		if r.readable && (reference == nil || r.Leader) {
			reference = r
		}
	}
	for _, r := range c.all {
		if r.readable {
			r.Fingerprint = fmt.Sprintf("%x", r.sum)
		}
		if r.readable && r.sum != reference.sum {
			r.Difference = c.describe(r, reference)
		}
		checks = append(checks, r.ReplicaCheck)
	}
	return checks
}

func (c *comparison) describe(r, reference *replicaState) string {
	if !c.byKey {
		return fmt.Sprintf("has other records than node %d among the offsets %d to %d", reference.Node, c.start, c.end-1)
	}
	var extra, other, lacking int
	first := c.end
	for key, v := range r.values {
		if theirs, ok := reference.values[key]; !ok {
			extra++
			first = min(first, v.offset)
		} else if theirs != v {
			other++
			first = min(first, v.offset)
		}
	}
	for key, v := range reference.values {
		if _, ok := r.values[key]; !ok {
			lacking++
			first = min(first, v.offset)
		}
	}
	return fmt.Sprintf("its keys differ from those of node %d: %d more, %d fewer, %d with another value; the first is at offset %d",
		reference.Node, extra, lacking, other, first)
}
