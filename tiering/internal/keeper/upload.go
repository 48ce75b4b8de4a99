package keeper

import (
	"context"
	"errors"
	"fmt"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// Upload is all that an instance needs to move a segment's bytes from a replica into the store.
type Upload struct {
	Segment     *objectstore.SegmentMetadata
	LeaderEpoch int32
	Description *storagev1.DescribeSegmentResponse
	// Epochs are the partition's, up to the segment's end.
	Epochs []kafka.EpochStart
}

// Uploader has another instance call Env.Upload. It fails with UnsupportedVersion only if that instance has not begun.
type Uploader func(ctx context.Context, u Upload) (custom []byte, err error)

// errUploader marks the failure of an Uploader, which may still be writing. The next attempt therefore needs a new segment id.
var errUploader = errors.New("the upload from the leader's zone failed")

// Upload copies a segment for the owner of its shard, and returns the segment's custom metadata.
func (e *Env) Upload(ctx context.Context, leader Node, u Upload) ([]byte, error) {
	p := &Pass{Env: e, Partition: kafka.TopicIDPartition{TopicID: u.Segment.TopicID, Partition: u.Segment.Partition}}
	p.leader = replica{pass: p, node: leader, epoch: u.LeaderEpoch}
	return p.upload(ctx, &p.leader, u)
}

// store has a segment's bytes copied into the store, by the pass's Uploader if it has one.
func (p *Pass) store(ctx context.Context, from *replica, s *remotelog.Segment, d *storagev1.DescribeSegmentResponse) ([]byte, error) {
	u := Upload{Segment: SegmentMetadata(&remotestate.Entry{Segment: s}), LeaderEpoch: p.leader.epoch, Description: d}
	for _, e := range p.leader.log.Epochs {
		if e.StartOffset <= s.EndOffset {
			u.Epochs = append(u.Epochs, e)
		}
	}
	if p.Uploader == nil || from != &p.leader {
		return p.upload(ctx, from, u)
	}
	custom, err := p.Uploader(ctx, u)
	if errcode.Of(err) == errcode.UnsupportedVersion {
		p.Uploader = nil
		return p.upload(ctx, from, u)
	}
	if err == nil {
		// Reading the indexes back proves that the uploader uses the same store. Its upload into another store would succeed too, and the
		// leader would then delete the only usable copy.
		u.Segment.Custom = custom
		_, err = p.Env.Store.FetchIndexes(ctx, u.Segment)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errUploader, err)
	}
	return custom, nil
}

func (p *Pass) upload(ctx context.Context, from *replica, u Upload) ([]byte, error) {
	d := u.Description
	source := newSource(ctx, from, u.Segment.BaseOffset, d)
	custom, err := p.Env.Store.CopyLogSegmentData(ctx, u.Segment, &objectstore.SegmentData{
		Log: source, CRC32C: d.GetCrc32C(), HasCRC: true,
		Indexes: objectstore.Indexes{
			Offset: d.GetOffsetIndex(), Time: d.GetTimeIndex(), ProducerSnapshot: d.GetProducerSnapshot(), Transaction: d.GetTransactionIndex(),
			BlockCRCs: d.GetBlockCrc32C(), LeaderEpochs: u.Epochs,
		},
	})
	if refused := source.refused(); refused != nil {
		return nil, markLeaderError(refused)
	}
	return custom, err
}
