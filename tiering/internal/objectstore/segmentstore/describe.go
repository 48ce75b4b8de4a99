package segmentstore

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"

	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
)

// Describe rebuilds the metadata of a segment from its object alone. It makes three small reads.
func (m *Manager) Describe(ctx context.Context, o objectstore.Object) (*objectstore.SegmentMetadata, *objectstore.Indexes, error) {
	if o.SizeBytes < segmentobject.FooterBytes {
		return nil, nil, fmt.Errorf("%w: the object has only %d bytes", objectstore.ErrCorrupt, o.SizeBytes)
	}
	footer, err := m.readEnd(ctx, o.Key, "", o.SizeBytes, segmentobject.FooterBytes)
	if err != nil {
		return nil, nil, err
	}
	s := *o.Segment
	custom, err := segmentobject.Locate(o.Prefix, &s, o.SizeBytes, [segmentobject.FooterBytes]byte(footer))
	if err != nil {
		return nil, nil, err
	}
	s.SizeBytes = o.SizeBytes - int64(custom.TailBytes)
	s.Custom = custom.Encode()
	x, err := m.FetchIndexes(ctx, &s)
	if err != nil {
		return nil, nil, err
	}
	s.TxnIndexEmpty = len(x.Transaction) == 0
	s.LeaderEpochs = nil
	for _, e := range x.LeaderEpochs {
		if e.StartOffset <= s.BaseOffset {
			s.LeaderEpochs = nil
			e.StartOffset = s.BaseOffset
		}
		s.LeaderEpochs = append(s.LeaderEpochs, e)
	}
	return &s, x, m.scanEnd(ctx, &s, x)
}

// CheckFooter implements objectstore.Inventory.
func (m *Manager) CheckFooter(ctx context.Context, s *objectstore.SegmentMetadata) error {
	key, c, err := m.copied(s)
	if err != nil {
		return err
	}
	footer, err := m.readEnd(ctx, key, s.Topic, s.SizeBytes+int64(c.TailBytes), segmentobject.FooterBytes)
	if err != nil {
		return err
	}
	if err := segmentobject.CheckFooter(s.ID, s.SizeBytes, int64(c.TailBytes), [segmentobject.FooterBytes]byte(footer)); err != nil {
		return &objectstore.Error{Kind: objectstore.ErrCorrupt, Op: "get", Key: key, Err: err}
	}
	return nil
}

// scanEnd sets a segment's last offset and largest timestamp from the last index entries and the batches after them.
func (m *Manager) scanEnd(ctx context.Context, s *objectstore.SegmentMetadata, x *objectstore.Indexes) error {
	s.EndOffset = s.BaseOffset - 1
	s.MaxTimestampMs = recordbatch.NoTimestamp
	if n := len(x.Time); n > 0 {
		s.MaxTimestampMs = int64(binary.BigEndian.Uint64(x.Time[n-12:]))
	}
	var position int64
	if n := len(x.Offset); n > 0 {
		position = int64(binary.BigEndian.Uint32(x.Offset[n-4:]))
	}
	body, err := m.FetchLogSegment(ctx, s, position, s.SizeBytes)
	if err != nil {
		return err
	}
	defer body.Close()
	batches, err := io.ReadAll(body)
	if err != nil {
		return err
	}
	for it := recordbatch.Iterate(batches); it.Next() && it.CheckCRC(); {
		h := it.Header()
		s.EndOffset = h.LastOffset()
		s.MaxTimestampMs = max(s.MaxTimestampMs, h.MaxTimestamp())
		position += int64(h.Size())
	}
	if position != s.SizeBytes {
		return fmt.Errorf("%w: invalid batch at byte %d", objectstore.ErrCorrupt, position)
	}
	s.EndOffset = max(s.EndOffset, s.BaseOffset+int64(x.OffsetCount)-1) // Compaction may have removed the last batches.
	return nil
}
