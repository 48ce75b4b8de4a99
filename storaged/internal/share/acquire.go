package share

import (
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/storaged/internal/sharewindow"
)

// maxReads bounds the separate parts of the log that one fetch takes from a partition.
const maxReads = 64

// allowance is how many more bytes a fetch may take from a partition.
type allowance struct {
	// bytesLeft also pays for aborted batches, which bounds the work.
	bytesLeft int
	// With minOne the next batch may exceed bytesLeft, but not maxFirstBytes unless that is 0.
	minOne        bool
	maxFirstBytes int
}

// delivery collects the records of one partition for a fetch.
type delivery struct {
	sharewindow.Acquisition
	allowance
	result *storage.FetchPartitionResult
}

// acquire locks records and puts their batches into result. Only batch headers are read.
func (p *partition) acquire(demand sharewindow.Demand, allowed allowance, result *storage.FetchPartitionResult) (records int64, err error) {
	err = p.change(func(w *sharewindow.Window) error {
		d := delivery{Acquisition: w.Acquire(p.manager.now(), demand), allowance: allowed, result: result}
		err := p.fill(&d)
		result.Acquired, records = d.Finish()
		return err
	})
	p.manager.metrics.acquired.Add(records)
	return records, err
}

// fill reads the log wherever the window has available records, until the fetch has enough or nothing is left. It may take several reads,
// because those records can lie between others that are locked or finished.
func (p *partition) fill(d *delivery) error {
	for range maxReads {
		d.Skip(p.replica.View().LogStart)
		offset := d.Next()
		if offset >= p.endOffset() || d.bytesLeft <= 0 && !d.minOne {
			return nil
		}
		read := p.readLog(offset, d.bytesLeft, d.minOne)
		switch {
		case read.Error == errcode.OffsetOutOfRange:
			return nil // the log start has just moved; the replica wakes the fetch when it publishes that
		case read.Error != errcode.None:
			return read.Error.Err()
		case read.Tiered:
			if err := p.readChunkLocked(offset, &read); err != nil {
				return err
			}
		}
		if err := d.take(&read); err != nil {
			p.logger.Error("cannot read batch headers for a share fetch", "offset", offset, "error", err)
			return errcode.KafkaStorageError.Wrap(err)
		}
		// The read has brought no progress, or the next batch is too large for this fetch.
		if d.Next() == offset || d.result.WithheldBytes > 0 {
			return nil
		}
	}
	return nil
}

func (p *partition) readLog(offset int64, maxBytes int, minOne bool) storage.FetchPartitionResult {
	req := storage.FetchRequest{ReplicaID: storage.ConsumerReplicaID}
	if p.settings().ReadCommitted {
		req.Isolation = storage.ReadCommitted
	}
	read, _ := p.replica.Read(&req, &storage.FetchPartition{CurrentLeaderEpoch: -1, FetchOffset: offset, LastFetchedEpoch: -1}, maxBytes, minOne)
	return read
}

// take offers the batches of a read, and keeps the bytes from the first to the last one that had records for the fetch.
func (d *delivery) take(read *storage.FetchPartitionResult) error {
	defer read.Records.Release()
	out := &d.result.Records
	if out.Len() > 0 && (len(out.Files) > 0) != (len(read.Records.Files) > 0) {
		return nil // a result holds files or buffers, never both
	}
	batches := newBatchScanner(&read.Records, read.AbortedTransactions)
	from := 0
	to := 0
	offered := false
	for d.Next() != sharewindow.NoOffset && batches.next() {
		b := batches.batch
		if b.lastOffset < d.Next() {
			if offered {
				break // another read skips what others hold
			}
			continue
		}
		if b.size > d.bytesLeft && !d.minOne {
			break
		}
		// The batch is beyond maxFirstBytes. It stays unlocked, and the result names its size instead.
		if d.maxFirstBytes > 0 && b.size > max(d.bytesLeft, d.maxFirstBytes) && !b.void {
			d.result.WithheldBytes = int32(b.size)
			break
		}
		d.bytesLeft -= b.size
		d.minOne = false
		offered = true
		// Java's consumer stops fetching until its poll ends if it gets only markers, so none comes before the first record.
		if b.void || b.marker && to == 0 {
			d.Skip(b.lastOffset + 1)
		} else if d.Offer(b.baseOffset, b.lastOffset) {
			if to == 0 {
				from = b.position
			}
			to = b.position + b.size
		}
	}
	if to > 0 {
		batches.moveTo(out, from, to)
		d.result.Tiered = d.result.Tiered || read.Tiered
	}
	return batches.err
}
