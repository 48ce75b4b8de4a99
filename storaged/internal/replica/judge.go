package replica

import (
	"errors"
	"fmt"
	"math"
	"time"

	"chancery.example/chancery.git/services/base/saturate"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/storaged/internal/producerstate"
)

// action is what happens to one partition of an append.
type action int8

const (
	// actionWrite appends the batch to the log.
	actionWrite action = iota
	// actionDuplicate answers with the offsets of an earlier copy of the batch.
	actionDuplicate
	// actionWait parks the append until the transaction coordinator has verified the partition.
	actionWait
	// actionRefuse fails the append.
	actionRefuse
)

// decision is what judge has decided about one partition of an append.
type decision struct {
	action action
	// original is set with actionDuplicate, and err with actionRefuse.
	original producerstate.Duplicate
	err      error
}

// writeUnless refuses an append if there is an error.
func writeUnless(err error) decision {
	if err != nil {
		return decision{action: actionRefuse, err: err}
	}
	return decision{action: actionWrite}
}

// errStaleProducer marks an old producer epoch found during verification, before the log has seen the batch.
var errStaleProducer = errors.New("the producer has a newer epoch")

// judge decides about an append whose first record would get offset next, and decodes its stamped batch into batch. It
// answers nobody and writes nothing; the log only notes the sequence numbers of a batch that passes, so that the batches
// of one write can be judged in a row. The order of the steps determines the error code and matches Kafka's.
func (r *Replica) judge(a appendEvent, next int64, batch *recordbatch.Batch) decision {
	req := a.op.req
	part := &a.op.req.Partitions[a.index]

	// 1. This replica must lead, with enough in-sync replicas, and the writer must be allowed to write here.
	if err := r.admit(a.op); err != nil {
		return writeUnless(err)
	}

	// 2. A delayed conditional append must not land after what its writer has appended or read since.
	if req.CheckEndOffset {
		if err := r.checkEndOffset(part, next); err != nil {
			return writeUnless(err)
		}
	}

	// 3. The batch must be valid, and a transactional one must belong to an open transaction.
	fromClient := req.WriterEpoch < 0 && a.op.marker == nil
	r.rules.APIVersion = req.APIVersion
	r.rules.Origin = recordbatch.FromCoordinator
	if fromClient {
		r.rules.Origin = recordbatch.FromClient
	}
	invalid := r.validate(part.Records, batch)
	h := batch.Header()
	isTransactional := fromClient && h.Magic() == recordbatch.Magic && h.HasProducerID() && h.IsTransactional()
	h.SetBaseOffset(next)
	h.SetLeaderEpoch(r.machine.LeaderEpoch())
	// Kafka asks the coordinator before it validates. So an invalid batch is refused as such only once the coordinator has answered.
	hasCoordinatorsAnswer := isTransactional && h.ProducerID() == r.verified.producerID
	if isTransactional && (invalid == nil || !hasCoordinatorsAnswer) {
		if d := r.judgeTransaction(req, h); d.action != actionWrite {
			return d
		}
	}
	if invalid != nil {
		return writeUnless(invalid)
	}

	// 4. The topic's tenant must have room.
	if fromClient && r.room.tally != nil {
		err := r.room.admit(h, part.Records.Len(), r.Log().Producers(), len(r.View().ISR), r.config.RemoteStorageEnable)
		if err != nil {
			return writeUnless(err)
		}
	}

	// 5. The batch must follow its producer's earlier ones. A coordinator has checked that for its own shard.
	switch {
	case !h.HasProducerID():
		return decision{action: actionWrite}
	case a.op.marker != nil:
		return writeUnless(r.checkMarker(h, a.op.marker))
	case fromClient:
		return r.judgeSequence(h)
	}
	return decision{action: actionWrite}
}

// checkMarker refuses a marker from an old producer epoch, or from a coordinator that has been replaced.
func (r *Replica) checkMarker(h recordbatch.Header, m *Marker) error {
	err := r.Log().Producers().CheckMarker(h.ProducerID(), h.ProducerEpoch(), m.EndTxnMarker, m.TransactionVersion)
	// A former mirror has the coordinator epochs of another cluster, which fence nobody here.
	if errcode.Of(err) == errcode.TransactionCoordinatorFenced && r.hasSourcesCoordinator(h.ProducerID()) {
		return nil
	}
	return err
}

// judgeSequence accepts the next batch of an idempotent producer, and recognizes the retry of one of its last batches.
func (r *Replica) judgeSequence(h recordbatch.Header) decision {
	original, err := r.Log().Producers().Check(h, recordbatch.FromClient)
	if !original.Found {
		return writeUnless(err)
	}
	if err := r.checkDuplicate(h, original); err != nil {
		return writeUnless(err)
	}
	return decision{action: actionDuplicate, original: original}
}

func (r *Replica) checkEndOffset(part *storage.PartitionAppend, end int64) error {
	if part.EndOffset != end {
		return errcode.OffsetOutOfRange.Errorf("the log of %s ends at %d, not at %d", r.String(), end, part.EndOffset)
	}
	return nil
}

// judgeTransaction decides whether a client's transactional batch needs verification. actionWrite means no objection.
func (r *Replica) judgeTransaction(req *storage.AppendRequest, h recordbatch.Header) decision {
	if h.ProducerID() == r.verified.producerID && h.ProducerEpoch() == r.verified.epoch {
		return writeUnless(r.checkVerified(h))
	}
	s := r.Log().Producers().Status(h)
	pending := r.verifications.byProducer[h.ProducerID()]
	switch {
	case s.Duplicate.Found:
		return decision{action: actionWrite} // judgeSequence answers it.
	case h.ProducerEpoch() < s.Epoch:
		return writeUnless(errcode.InvalidProducerEpoch.Wrap(errStaleProducer))
	case s.InTransaction, req.APIVersion < addingVersion && !r.env.Transactions.Verify():
		return decision{action: actionWrite}
	case req.TransactionalID == "":
		return writeUnless(errcode.InvalidRequest.Errorf("there is no transaction with an empty transactional id"))
	case pending != nil && pending.asked && h.ProducerEpoch() < pending.epoch:
		return writeUnless(errcode.InvalidProducerEpoch.Wrap(errStaleProducer))
	}
	return decision{action: actionWait}
}

// admit runs the checks that do not depend on the batch.
func (r *Replica) admit(op *AppendOp) error {
	req := op.req
	if r.failed {
		return errcode.KafkaStorageError.Err()
	}
	// A replica that does not lead must say so whatever else is wrong, or the client would not look for the leader.
	if err := r.mirror.Admit(r, op.req.Mirrored, op.marker != nil); err != nil && r.View().Leads() {
		return err
	}
	if !r.mayAppend(op) && r.View().Leads() {
		return errcode.KafkaStorageError.Wrap(errDiskFull)
	}
	if code := r.machine.CheckAppend(req.Acks == storage.AcksAll); code != errcode.None {
		return code.Err()
	}
	isInternal := r.shards != 0
	switch {
	case req.WriterEpoch == storage.AdminWriterEpoch:
		return nil
	case req.WriterEpoch != storage.NoWriterEpoch:
		return r.admitWriter(req)
	case isInternal && op.marker != nil:
		return errcode.InvalidRequest.Errorf("markers of %s are written by the owner of the shard", r.topic)
	case isInternal:
		return errcode.InvalidTopicException.Errorf("Cannot append to internal topic %s", r.topic)
	}
	return nil
}

// admitWriter fences coordinators that have lost their shard: an append must never follow an append or a read by the owner of a
// later epoch. It checks the latest image, right before the write.
func (r *Replica) admitWriter(req *storage.AppendRequest) error {
	if r.shards == 0 {
		return errcode.InvalidRequest.Errorf("topic %s holds no coordinator's state", r.topic)
	}
	image := r.env.Image()
	shard := image.Shard(r.shards, r.key.Partition)
	switch {
	case req.WriterEpoch < shard.Epoch:
		return errcode.NotCoordinator.Errorf("the shard's epoch is %d, the writer's is %d", shard.Epoch, req.WriterEpoch)
	case req.WriterEpoch > shard.Epoch:
		return errcode.NotLeaderOrFollower.Wrap(fmt.Errorf("the writer of %s knows epoch %d, the image at %d only %d",
			r, req.WriterEpoch, image.Offset(), shard.Epoch))
	}
	return nil
}

// maxCompactedBatchBytes bounds a batch of a compacted topic once it is decompressed, because the cleaner holds it whole.
const maxCompactedBatchBytes = 64 << 20

// makeRules derives the batch validation rules from the topic's configs.
func (r *Replica) makeRules() {
	c := r.config
	decompressedBytes := math.MaxInt32
	if c.CleanupCompact {
		decompressedBytes = maxCompactedBatchBytes
	}
	rules := recordbatch.Rules{
		Topic: r.topic, Partition: r.key.Partition,
		MaxMessageBytes:      c.MaxMessageBytes,
		MaxRecordBytes:       c.MaxDecompressedMessageBytes,
		MaxDecompressedBytes: decompressedBytes,
		SegmentBytes:         c.SegmentBytes,
		Compacted:            c.CleanupCompact,
		HeaderOnly:           r.env.HeaderOnly,
	}
	if c.MessageTimestampType == "LogAppendTime" {
		rules.TimestampType = recordbatch.LogAppendTime
	}
	rules.Recompress, rules.Codec, rules.Level = codecOf(c)
	r.rules = rules
}

// setTimeRules sets the range of timestamps that the next batches may have.
func (r *Replica) setTimeRules(now time.Time) {
	r.rules.NowMs = now.UnixMilli()
	if internaltopic.Is(r.topic) { // A refusal would stop the groups of a coordinator whose clock is off.
		r.rules.TimestampBeforeMaxMs = math.MaxInt64
		r.rules.TimestampAfterMaxMs = math.MaxInt64
		return
	}
	// The system's clock counts too. After a jump, it may be right before the cluster's time is.
	aheadMs := r.env.Clock.Offset().Milliseconds()
	r.rules.TimestampBeforeMaxMs = saturate.Add(r.config.MessageTimestampBeforeMaxMs, max(0, -aheadMs))
	r.rules.TimestampAfterMaxMs = saturate.Add(r.config.MessageTimestampAfterMaxMs, max(0, aheadMs))
}

// codecOf reads compression.type and the matching compression level.
func codecOf(c *configdef.Topic) (recompress bool, codec recordbatch.Compression, level int) {
	switch c.CompressionType {
	case "uncompressed":
		return true, recordbatch.None, 0
	case "gzip":
		return true, recordbatch.Gzip, c.CompressionGzipLevel
	case "snappy":
		return true, recordbatch.Snappy, 0
	case "lz4":
		return true, recordbatch.LZ4, c.CompressionLz4Level
	case "zstd":
		return true, recordbatch.Zstd, c.CompressionZstdLevel
	}
	return false, recordbatch.None, 0 // producer
}
