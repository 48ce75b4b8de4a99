package copier

import (
	"fmt"

	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/mirroring/internal/compare"
)

// prepared is a fetched run of batches, made fit for the local log.
type prepared struct {
	// runs are parts of the fetched bytes, between which stand the batches that had to be rebuilt.
	runs  [][]byte
	bytes int
	// position is where the copying stands after these batches. Its next is the offset to fetch, and its tail the end of the local log.
	// They differ only before the first batch, if the source has a gap there.
	position
	// hole is the first fetched offset without a record; -1 if there is none.
	hole int64
	// maxEpoch is the highest leader epoch among them, and timestampMs that of the last.
	maxEpoch             int32
	timestampMs          int64
	restamped, converted int64
	// unreadable describes the batch that follows them.
	unreadable error
}

// prepare makes the whole batches of a fetched run fit for the local log. It converts the formats 0 and 1, rebuilds a first batch that begins
// below the log's end without the records that are here already, and replaces a missing or falling leader epoch, in place, with the previous one.
// The leader checks the checksums, so prepare does that only if asked.
func prepare(codecs *recordbatch.Codecs, run []byte, at position, checksums bool) prepared {
	out := prepared{position: at, hole: -1, maxEpoch: -1, timestampMs: -1}
	// Adjacent batches that stay in the fetched bytes share one slice. unbroken is the position in run at which the last of out.runs ends, or -1
	// if that slice is a rebuilt batch.
	unbroken := -1
	it := recordbatch.Iterate(run)
	for it.Next() {
		batch, converted, err := readable(codecs, it.Bytes(), checksums)
		h := recordbatch.Header(batch)
		if err == nil && h.NextOffset() <= out.next && out.bytes == 0 {
			continue // A broker may begin earlier than it was asked to.
		}
		rebuilt := converted
		switch {
		case err != nil:
		case h.BaseOffset() < out.tail && out.bytes > 0:
			err = fmt.Errorf("its offsets begin at %d, within the batch before it", h.BaseOffset())
		case h.BaseOffset() < out.tail:
			batch, err = codecs.TrimBelow(batch, out.tail, compare.MaxDecompressedBytes)
			h = batch
			rebuilt = true
		}
		if err != nil {
			out.unreadable = err
			return out
		}
		// A hole is either before the batch, or within it if the batch has fewer records than offsets.
		if out.hole < 0 && (h.BaseOffset() > out.next || h.Count() <= h.LastOffsetDelta()) {
			out.hole = out.next
		}
		// The next fetch names fetchEpoch, by which the source finds a divergence. The source would not know an epoch that is replaced.
		out.fetchEpoch = h.LeaderEpoch()
		if out.fetchEpoch < max(out.lastEpoch, 0) {
			h.SetLeaderEpoch(max(out.lastEpoch, 0))
			out.fetchEpoch = -1
			out.restamped++
		}
		if converted {
			out.converted++
		}
		if rebuilt || unbroken != it.Position() {
			out.runs = append(out.runs, batch)
		} else {
			last := &out.runs[len(out.runs)-1]
			*last = (*last)[:len(*last)+len(batch)]
		}
		unbroken = it.Position() + len(batch)
		if rebuilt {
			unbroken = -1
		}
		out.bytes += len(batch)
		out.next = h.NextOffset()
		out.tail = h.NextOffset()
		out.lastEpoch = h.LeaderEpoch()
		out.maxEpoch = h.LeaderEpoch()
		out.timestampMs = h.MaxTimestamp()
	}
	out.unreadable = it.Err()
	return out
}

// readable returns an entry of any format as a batch whose offsets make sense.
func readable(codecs *recordbatch.Codecs, entry []byte, checksums bool) (batch []byte, converted bool, err error) {
	if recordbatch.Header(entry).Magic() < recordbatch.Magic {
		batch, err = codecs.Upgrade(entry, compare.MaxDecompressedBytes)
		return batch, true, err
	}
	h := recordbatch.Header(entry)
	if h.BaseOffset() < 0 || h.NextOffset() <= h.BaseOffset() {
		return nil, false, fmt.Errorf("it has the offsets %d to %d", h.BaseOffset(), h.LastOffset())
	}
	if checksums && !recordbatch.CheckCRC(entry) {
		return nil, false, fmt.Errorf("the checksum of the offsets %d to %d is wrong", h.BaseOffset(), h.LastOffset())
	}
	return entry, false, nil
}
