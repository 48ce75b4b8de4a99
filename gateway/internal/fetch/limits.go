package fetch

import (
	"math"
	"slices"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// This file decides how long a fetch waits and how large its response is. Nodes, tails and the remote tier are each asked for a part
// of the limit, but that only saves reading in vain: each of them returns its first batch whatever its size.
//
// The wait ends when the partitions have fetch.min.bytes together. A partition that has more than its read returns counts with its whole
// limit. An offset in an earlier segment than the log's end, or in the remote tier, ends the wait at once. The results are cut at the end,
// so only a response of one batch exceeds fetch.max.bytes.

// enough reports whether the results so far end the wait. tailBytes is what the other partitions count towards the minimum.
func (f *fetching) enough(minBytes, tailBytes int) bool {
	bytes := tailBytes + f.recordBytes()
	if bytes >= minBytes || f.droppedBytes > 0 {
		return true
	}
	hasRecords := bytes > 0
	available := tailBytes
	for i := range f.results {
		res := &f.results[i]
		if f.places[i].unknown {
			continue
		}
		if res.Error != errcode.None || res.Diverging != storage.NoDivergence || res.PreferredReadReplica >= 0 || res.Tiered {
			return true
		}
		// Without any records, the offsets that remain have no batches, and answering at once would make the client spin.
		if hasRecords && f.places[i].read {
			available += f.availableBytes(i)
		}
	}
	return available >= minBytes
}

// availableBytes is what a node's result counts towards the minimum of a fetch that has records.
func (f *fetching) availableBytes(i int) int {
	res := &f.results[i]
	read := &f.reads[i]
	if res.InOlderSegment {
		return math.MaxInt32 // A read ends with its segment, so waiting would add nothing to it.
	}
	next := read.FetchOffset
	for header := range res.Records.Headers {
		next = header.NextOffset()
	}
	if next < f.readableEnd(res) {
		// A limit has stopped the read. Kafka fills that limit with a part of the next batch, and counts it.
		return max(res.Records.Len(), int(read.MaxBytes))
	}
	return res.Records.Len()
}

// readableEnd is the offset at which the client must stop.
func (f *fetching) readableEnd(res *storage.FetchPartitionResult) int64 {
	if f.q.isolation == storage.ReadCommitted {
		return res.LastStableOffset
	}
	return res.HighWatermark
}

// fit cuts the results so that they have at most maxBytes together, unless they are a single batch.
//
// The records of the remote tier come first, because they cost the most to read again. The others follow in the order of the request.
// Clients and sessions move the partitions that have got records to the end, so one that is left out here is soon the first.
func (f *fetching) fit(maxBytes int) {
	if f.recordBytes() <= maxBytes {
		return
	}
	taken := 0
	for _, remote := range []bool{true, false} {
		for i := range f.results {
			if f.results[i].Tiered == remote {
				taken += f.cut(i, maxBytes-taken, taken == 0)
			}
		}
	}
}

// cut leaves a result with the whole batches that fit a size, or with minOne at least its first. It returns their size.
func (f *fetching) cut(i, maxBytes int, minOne bool) int {
	res := &f.results[i]
	size := res.Records.Len()
	if size == 0 || size <= maxBytes {
		return size
	}
	kept := 0
	next := int64(-1)
	for header := range res.Records.Headers {
		if kept+header.Size() > maxBytes && (kept > 0 || !minOne) {
			break
		}
		kept += header.Size()
		next = header.NextOffset()
	}
	f.noteUnsent(i, size-kept)
	res.Records.Truncate(kept)
	res.AbortedTransactions = slices.DeleteFunc(slices.Clone(res.AbortedTransactions), func(t storage.AbortedTransaction) bool {
		return t.FirstOffset >= next
	})
	return kept
}

// noteUnsent notes that some bytes of a result will not reach the client, although its node counts them as read.
func (f *fetching) noteUnsent(i, bytes int) {
	if bytes > 0 && !f.results[i].Tiered {
		f.watch.AddUnsent(f.key(i), int64(bytes))
	}
}
