package segmentstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
)

// The names of the steps of a copy and of a deletion, for Deps.Step.
const (
	StepCopyBegun      = "copy-begun"
	StepUploadCreated  = "upload-created"
	StepPartUploaded   = "part-uploaded"
	StepPartsUploaded  = "parts-uploaded"
	StepCopyDone       = "copy-done"
	StepDeleteBegun    = "delete-begun"
	StepObjectsDeleted = "objects-deleted"
)

// Steps are the names of all steps.
var Steps = []string{
	StepCopyBegun, StepUploadCreated, StepPartUploaded, StepPartsUploaded, StepCopyDone, StepDeleteBegun, StepObjectsDeleted,
}

// The names of an object's metadata.
const (
	metaCRC       = "crc32c"
	metaTopic     = "topic"
	metaPartition = "partition"
	metaOffsets   = "offsets"
)

// CopyLogSegmentData checks a segment and puts it into the store as one object.
func (m *Manager) CopyLogSegmentData(ctx context.Context, s *objectstore.SegmentMetadata, d *objectstore.SegmentData) ([]byte, error) {
	if err := m.step(StepCopyBegun); err != nil {
		return nil, err
	}
	if err := m.checkNotMoved(m.config.Prefix); err != nil {
		return nil, err
	}
	key := m.config.Layout.Key(m.config.Prefix, m.config.ClusterID, s)
	o, custom, blocks, err := m.object(key, s, d)
	if err != nil {
		return nil, fmt.Errorf("copy segment %s: %w", s.ID, err)
	}
	err = m.MayPutRecords(ctx)
	if err == nil {
		err = m.observeUpload(ctx, o.Bytes, m.upload(ctx, s, o, blocks))
	}
	if err == nil {
		err = m.verify(ctx, s, o)
	}
	if err == nil {
		err = m.step(StepCopyDone)
	}
	if err != nil {
		return nil, fmt.Errorf("copy segment %s: %w", s.ID, err)
	}
	return custom, nil
}

// verify reads back the end of an uploaded object, which describes the whole object. The local copy will be deleted, so the
// store's acknowledgement is not enough.
func (m *Manager) verify(ctx context.Context, s *objectstore.SegmentMetadata, o blob.PutObject) error {
	for attempt := 1; ; attempt++ {
		err := m.verifyOnce(ctx, s, o)
		if !errors.Is(err, objectstore.ErrNotFound) {
			return err
		}
		// In some stores, new objects take a moment to become visible.
		if attempt >= m.config.Attempts || m.wait(ctx, attempt, err) != nil {
			return &objectstore.Error{Kind: objectstore.ErrTransient, Op: "put", Key: o.Key, Err: errors.New("the store accepted the object but cannot find it")}
		}
	}
}

func (m *Manager) verifyOnce(ctx context.Context, s *objectstore.SegmentMetadata, o blob.PutObject) error {
	footer, err := m.readEnd(ctx, o.Key, s.Topic, o.Bytes, segmentobject.FooterBytes)
	if err != nil {
		return err
	}
	want := make([]byte, segmentobject.FooterBytes)
	if _, err := o.Body.ReadAt(want, o.Bytes-segmentobject.FooterBytes); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if !bytes.Equal(footer, want) {
		return &objectstore.Error{Kind: objectstore.ErrCorrupt, Op: "put", Key: o.Key, Err: errors.New("the store accepted the object but returns different bytes")}
	}
	return nil
}

// object builds the upload of a segment: its log, followed by the indexes and the footer. It also returns the segment's custom metadata and
// the checksums of the log's blocks. It reads the log only if the caller has not supplied those checksums.
func (m *Manager) object(key string, s *objectstore.SegmentMetadata, d *objectstore.SegmentData,
) (o blob.PutObject, custom []byte, blocks []uint32, err error) {
	x := d.Indexes
	if len(x.BlockCRCs) == 0 {
		var sums storage.Checksummer
		switch n, err := io.CopyBuffer(&sums, io.NewSectionReader(d.Log, 0, s.SizeBytes), make([]byte, 256<<10)); {
		case err != nil:
			return o, nil, nil, fmt.Errorf("%w: read the log at %d: %w", objectstore.ErrTransient, n, err)
		case n < s.SizeBytes:
			return o, nil, nil, fmt.Errorf("%w: the log ends at %d, expected %d bytes", objectstore.ErrCorrupt, n, s.SizeBytes)
		}
		x.BlockCRCs, _ = sums.Sums()
	}
	x.SegmentCRC = combineBlocks(x.BlockCRCs, s.SizeBytes)
	if d.HasCRC && x.SegmentCRC != d.CRC32C {
		m.metrics.crcFailures.Of("local").Add(1)
		return o, nil, nil, fmt.Errorf("%w: the log's checksum is %08x, expected %08x", objectstore.ErrCorrupt, x.SegmentCRC, d.CRC32C)
	}
	x.OffsetCount = uint32(min(max(0, s.EndOffset+1-s.BaseOffset), math.MaxUint32))
	tail, err := segmentobject.EncodeTail(s.ID, s.SizeBytes, &x)
	if err != nil {
		return o, nil, nil, fmt.Errorf("%w: %w", objectstore.ErrRejected, err)
	}
	o = blob.PutObject{
		Key:      key,
		Body:     &joined{first: d.Log, firstBytes: s.SizeBytes, second: tail},
		Bytes:    s.SizeBytes + int64(len(tail)),
		LogBytes: s.SizeBytes,
		CRC32C:   segmentobject.CombineChecksums(x.SegmentCRC, segmentobject.Checksum(tail), int64(len(tail))),
	}
	o.Metadata = map[string]string{
		metaCRC:       fmt.Sprintf("%08x", o.CRC32C),
		metaTopic:     s.Topic,
		metaPartition: strconv.Itoa(int(s.Partition)),
		metaOffsets:   fmt.Sprintf("%d-%d", s.BaseOffset, s.EndOffset),
	}
	c := segmentobject.Custom{TailBytes: uint32(len(tail)), SegmentCRC: x.SegmentCRC, LastLeaderEpoch: s.LastLeaderEpoch(), Layout: m.config.Layout, Prefix: m.config.Prefix}
	return o, c.Encode(), x.BlockCRCs, nil
}

// put creates an object in one request.
func (m *Manager) put(ctx context.Context, o blob.PutObject) error {
	err := m.send(ctx, "put", o, m.store.Put)
	if errors.Is(err, blob.ErrExists) {
		return m.confirm(ctx, o)
	}
	return err
}

// confirm checks whether the stored object is the one being uploaded, in which case an earlier attempt succeeded and only its
// response was lost.
func (m *Manager) confirm(ctx context.Context, o blob.PutObject) error {
	info, err := m.Head(ctx, o.Key)
	if err != nil {
		return err
	}
	crc, hasCRC := info.Metadata[metaCRC]
	crcDiffers := hasCRC && crc != o.Metadata[metaCRC]
	if info.Bytes != o.Bytes || crcDiffers {
		return &objectstore.Error{
			Kind: objectstore.ErrCorrupt, Op: "head", Key: o.Key,
			Err: fmt.Errorf("there is another object, of %d bytes with checksum %s, expected %d and %s", info.Bytes, crc, o.Bytes, o.Metadata[metaCRC]),
		}
	}
	return nil
}

// uploadRounds is how often a multipart upload is begun.
const uploadRounds = 3

// putParts creates an object in parts.
func (m *Manager) putParts(ctx context.Context, store blob.Multipart, o blob.PutObject, blocks []uint32) error {
	for round := 1; ; round++ {
		err := m.putPartsOnce(ctx, store, o, blocks)
		if round == uploadRounds || !errors.Is(err, blob.ErrConflict) || m.wait(ctx, round, err) != nil {
			return err
		}
	}
}

func (m *Manager) putPartsOnce(ctx context.Context, store blob.Multipart, o blob.PutObject, blocks []uint32) error {
	var uploadID string
	begun := time.Now()
	err := m.do(ctx, "create_upload", o.Key, 0, func(ctx context.Context) (err error) {
		uploadID, err = store.CreateUpload(ctx, o)
		return err
	})
	if err != nil {
		return err
	}
	err = m.step(StepUploadCreated)
	var parts []blob.Part
	if err == nil {
		parts, err = m.uploadParts(ctx, store, uploadID, o, blocks)
	}
	if err == nil {
		err = m.complete(ctx, store, uploadID, parts, o)
	}
	if err != nil && !errors.Is(err, errStopped) {
		m.abort(ctx, blob.Upload{Key: o.Key, UploadID: uploadID, Begun: begun})
	}
	return err
}

// partBytes returns an object's part size: as configured, or larger if necessary.
func (m *Manager) partBytes(objectBytes int64) int64 {
	least := (objectBytes + maxParts - 1) / maxParts
	least = (least + objectstore.BlockBytes - 1) / objectstore.BlockBytes * objectstore.BlockBytes
	return max(m.config.PartBytes, least)
}

// uploadParts uploads all parts of an object, a few at a time.
func (m *Manager) uploadParts(ctx context.Context, store blob.Multipart, uploadID string, o blob.PutObject, blocks []uint32) ([]blob.Part, error) {
	size := m.partBytes(o.Bytes)
	parts := make([]blob.Part, (o.Bytes+size-1)/size)
	uploads, ctx := errgroup.WithContext(ctx)
	uploads.SetLimit(m.config.PartConcurrency)
	for i := range parts {
		uploads.Go(func() error {
			part, err := m.part(o, blocks, int64(i)*size, size)
			if cause := context.Cause(ctx); cause != nil {
				err = cause
			}
			if err == nil {
				parts[i], err = m.uploadPart(ctx, store, uploadID, int32(i+1), part)
			}
			return err
		})
	}
	if err := uploads.Wait(); err != nil {
		return nil, withKind("upload_part", o.Key, err)
	}
	return parts, m.step(StepPartsUploaded)
}

func (m *Manager) uploadPart(ctx context.Context, store blob.Multipart, uploadID string, number int32, o blob.PutObject) (part blob.Part, err error) {
	err = m.send(ctx, "upload_part", o, func(ctx context.Context, o blob.PutObject) error {
		part, err = store.UploadPart(ctx, uploadID, number, o)
		return err
	})
	if err == nil {
		err = m.step(StepPartUploaded)
	}
	return part, err
}

// part returns a part of an object. Parts begin at block boundaries, so the checksum needs no byte of the log.
func (m *Manager) part(o blob.PutObject, blocks []uint32, start, size int64) (blob.PutObject, error) {
	p := blob.PutObject{Key: o.Key, Bytes: min(size, o.Bytes-start), Checksums: o.Checksums}
	p.Body = io.NewSectionReader(o.Body, start, p.Bytes)
	logBytes := max(0, min(p.Bytes, o.LogBytes-start))
	if logBytes > 0 {
		p.CRC32C = combineBlocks(blocks[start/objectstore.BlockBytes:], logBytes)
	}
	tail, err := io.ReadAll(io.NewSectionReader(p.Body, logBytes, p.Bytes-logBytes))
	p.CRC32C = segmentobject.CombineChecksums(p.CRC32C, segmentobject.Checksum(tail), int64(len(tail)))
	return p, err
}

// combineBlocks computes the CRC-32C of length bytes from the checksums of their blocks. The bytes must end with a whole block, or with the
// log's last block, which may be shorter.
func combineBlocks(blocks []uint32, length int64) (crc uint32) {
	for i := 0; i < len(blocks) && length > 0; i, length = i+1, length-objectstore.BlockBytes {
		crc = segmentobject.CombineChecksums(crc, blocks[i], min(length, objectstore.BlockBytes))
	}
	return crc
}

// complete assembles the object from its parts.
func (m *Manager) complete(ctx context.Context, store blob.Multipart, uploadID string, parts []blob.Part, o blob.PutObject) error {
	err := m.do(ctx, opComplete, o.Key, o.Bytes, func(ctx context.Context) error {
		return store.CompleteUpload(ctx, uploadID, parts, o)
	})
	// The response to a successful attempt may have been lost. Stores respond to a retry in different ways, so check the
	// object itself.
	if errors.Is(err, objectstore.ErrNotFound) || errors.Is(err, blob.ErrExists) {
		err = m.confirm(ctx, o)
		if errors.Is(err, objectstore.ErrNotFound) {
			return &objectstore.Error{Kind: objectstore.ErrTransient, Op: opComplete, Key: o.Key, Err: fmt.Errorf("the upload is gone: %w", blob.ErrConflict)}
		}
	}
	return err
}

// joined is two runs of bytes in sequence.
type joined struct {
	first      io.ReaderAt
	firstBytes int64
	second     []byte
}

// ReadAt implements io.ReaderAt.
func (j *joined) ReadAt(p []byte, at int64) (n int, err error) {
	if inFirst := min(int64(len(p)), j.firstBytes-at); inFirst > 0 {
		n, err = j.first.ReadAt(p[:inFirst], at)
		if int64(n) < inFirst {
			if err == nil {
				err = io.ErrNoProgress
			}
			return n, err
		}
	}
	if n == len(p) {
		return n, nil
	}
	more, err := bytes.NewReader(j.second).ReadAt(p[n:], at+int64(n)-j.firstBytes)
	return n + more, err
}
