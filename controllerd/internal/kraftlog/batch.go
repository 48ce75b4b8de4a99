package kraftlog

import (
	"encoding/binary"

	"chancery.example/chancery.git/services/kafka/feature"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/recordbatch"

	"chancery.example/chancery.git/controllerd/internal/metalog"
)

// noOp replaces a record that Kafka does not know, to preserve offsets.
var noOp = metarecord.Encode(&metarecord.NoOpRecord{})

// readable returns a record's frame as Kafka's tools can read it.
func readable(frame []byte) []byte {
	t, err := metarecord.FrameType(frame)
	if err != nil || t.Own() {
		return noOp
	}
	if t == metarecord.FeatureLevel {
		if r, err := metarecord.Decode(frame); err != nil || !hasPlace(r) {
			return noOp
		}
	}
	return frame
}

// hasPlace reports whether a record belongs in Kafka's own log. Our own record types do not, nor does the kraft.version
// level, which Kafka keeps in control records.
func hasPlace(r metarecord.Record) bool {
	f, ok := r.(*metarecord.FeatureLevelRecord)
	return !r.RecordType().Own() && (!ok || f.Name != feature.KRaftVersion)
}

// kafkaBatch is a batch of the log in Kafka's form.
func kafkaBatch(b *metalog.Batch) ([]byte, error) {
	o := recordbatch.NewOptions()
	o.BaseOffset = b.BaseOffset
	o.LeaderEpoch = b.Epoch
	builder := recordbatch.NewBuilder(nil, o)
	for _, frame := range b.Records {
		builder.Append(b.TimestampMs, nil, readable(frame))
	}
	return builder.Build()
}

// The control records of a snapshot are flexible messages without a version in front: a field with the record's version, its
// other fields, and no tagged ones.

func snapshotHeader(lastTimestampMs int64) []byte {
	b := binary.BigEndian.AppendUint64([]byte{0, 0}, uint64(lastTimestampMs))
	return append(b, 0)
}

func snapshotFooter() []byte { return []byte{0, 0, 0} }

// controlBatch is a batch of one control record of a snapshot.
func controlBatch(offset int64, epoch int32, timestampMs int64, kind recordbatch.ControlType, value []byte) ([]byte, error) {
	o := recordbatch.NewOptions()
	o.BaseOffset = offset
	o.LeaderEpoch = epoch
	o.Control = true
	builder := recordbatch.NewBuilder(nil, o)
	builder.Append(timestampMs, recordbatch.ControlKey(kind), value)
	return builder.Build()
}
