package points

import (
	"context"
	"fmt"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

const (
	// minPacedBytes is the least size of a restored segment, unless segment.bytes is less. Each costs the wait for a pass.
	minPacedBytes = 16 << 20
	// uploadPatience is how long a restore waits without any upload before it fails, and so lets other restores have their turn.
	uploadPatience = 5 * time.Minute
	uploadPoll     = 50 * time.Millisecond
)

// pace keeps the restore of one tiered log from running ahead of the uploads. Such a log may be far larger than the disks, and a segment
// can leave a disk only after tiering has uploaded it.
//
// An append waits while more than one segment's worth of closed segments is not remote, and adds at most half a segment. With the active
// segment, and the one by which local retention may exceed its size, a replica has at most four segments more than local retention keeps.
//
// The log rolls at the size of the largest old segment, but not below minPacedBytes. segment.bytes would not do: for a topic that rolls
// each hour, it may be many times the local retention.
type pace struct {
	*filler
	of partition
	// segmentBytes is the size at which the active segment is closed. It is about that of the segments that the topic had.
	segmentBytes int64
	// remoteEnd is the highest end of the remote segments that any leader has reported. A new leader reports less until tiering tells it.
	remoteEnd int64
}

// newPace returns the pace for a log of the point, or nil if it needs none. A cluster's restore leaves the history in the store.
func (f *filler) newPace(ctx context.Context, of, to partition, l *Log) (*pace, error) {
	image := f.Metadata.Image()
	config := f.config(image, image.Config(metadata.ResourceTopic, to.Topic))
	if f.from.Cluster || !config.RemoteStorageEnable {
		return nil, nil
	}
	remote, err := f.source.remotePart(ctx, of, l)
	if err != nil {
		return nil, err
	}
	largest := int64(minPacedBytes)
	err = remote.each(ctx, func(s remotestate.Span) { largest = max(largest, int64(s.SizeBytes)) })
	if err != nil {
		return nil, err
	}
	return &pace{filler: f, of: to, segmentBytes: min(largest, int64(config.SegmentBytes))}, nil
}

// backlog returns the bytes that are not remote: those that can be uploaded now, and those of the active segment. Segments beyond the
// last stable offset do not count, because only further appends can end their transactions.
func backlog(d *storagev1.TierDescription) (due, active int64) {
	segments := d.GetSegments()
	for i, s := range segments {
		switch {
		case i == len(segments)-1:
			active = s.GetSizeBytes()
		case s.GetEndOffset() > d.GetRemoteEndOffset() && s.GetEndOffset() <= d.GetLastStableOffset():
			due += s.GetSizeBytes()
		}
	}
	return due, active
}

// splitRun returns the first batches of a run, at least one, that have up to a size, and the rest.
func splitRun(run []byte, maxBytes int64) (first, rest []byte) {
	size := 0
	for it := recordbatch.Iterate(run); it.Next(); {
		if size > 0 && int64(size+len(it.Bytes())) > maxBytes {
			return run[:size], run[size:]
		}
		size += len(it.Bytes())
	}
	return run, nil
}

// feed passes a run of batches to add in parts of half a segment, each when the uploads have caught up.
func (p *pace) feed(ctx context.Context, run []byte, add func([]byte) error) error {
	for len(run) > 0 {
		if err := p.await(ctx, p.segmentBytes); err != nil {
			return err
		}
		var part []byte
		part, run = splitRun(run, p.segmentBytes/2)
		if err := add(part); err != nil {
			return err
		}
	}
	return nil
}

// await returns when no more than maxDue bytes wait for their upload. It also has the leader roll an active segment that has reached
// segmentBytes, since only closed segments are uploaded.
func (p *pace) await(ctx context.Context, maxDue int64) error {
	began := time.Now()
	for roll, rolled := false, false; ; {
		// The topic's configs may change during a restore, and a restore of the cluster is confirmed at some time.
		image := p.Metadata.Image()
		if config := p.config(image, image.Config(metadata.ResourceTopic, p.of.Topic)); !uploads(image, &config) {
			return nil
		}
		d, err := p.describeSegments(ctx, roll)
		if err != nil {
			return fmt.Errorf("%s: %w", p.of, err)
		}
		due, active := backlog(d)
		// A leader of release 1.1 does not roll on a full disk, so it is asked only once.
		roll = !rolled && active >= p.segmentBytes
		if roll {
			rolled = true
			continue
		}
		if d.GetRemoteEndOffset() > p.remoteEnd {
			p.remoteEnd = d.GetRemoteEndOffset()
			p.update(func() { p.state.uploadedAt = time.Now() })
		}
		if due <= maxDue {
			return nil
		}
		if err := p.pause(ctx, began); err != nil {
			return err
		}
	}
}

// pause waits a moment. It fails if no log of the topic has had an upload for long: they share the rate that copies have.
func (p *pace) pause(ctx context.Context, waitingSince time.Time) error {
	var uploadedAt time.Time
	p.update(func() {
		uploadedAt = p.state.uploadedAt
		p.state.pausing++
	})
	defer p.update(func() { p.state.pausing-- })
	if min(time.Since(uploadedAt), time.Since(waitingSince)) >= uploadPatience {
		return fmt.Errorf("it waits for tiering, which has copied nothing of %s for %s; 'chancery tiering status' says why", p.of.Topic, uploadPatience)
	}
	return lifecycle.Sleep(ctx, uploadPoll)
}

func (p *pace) describeSegments(ctx context.Context, roll bool) (d *storagev1.TierDescription, _ error) {
	err := p.withLeader(ctx, p.of, func(ctx context.Context, node storage.Node, metadataOffset int64) (int32, error) {
		resp, err := node.DescribeTier(ctx, &storagev1.DescribeTierRequest{
			MetadataOffset: metadataOffset,
			Partitions: []*storagev1.DescribeTierPartition{{
				TopicId: p.of.ID[:], Partition: p.of.Number, CurrentLeaderEpoch: -1, FromOffset: p.remoteEnd, Roll: roll,
			}},
		})
		if err != nil {
			return 0, err
		}
		if len(resp.GetPartitions()) != 1 {
			return 0, errNoAnswer
		}
		d = resp.GetPartitions()[0]
		return d.GetErrorCode(), nil
	})
	return d, err
}

// uploads reports whether the closed segments of a topic with a config are copied to the store.
func uploads(image *metadata.Image, config *configdef.Topic) bool {
	return config.RemoteStorageEnable && !config.RemoteLogCopyDisable && !metadata.RestoreStage(image).IsPending()
}
