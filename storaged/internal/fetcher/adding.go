package fetcher

import (
	"context"
	"math"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/storaged/internal/catchup"
)

// This file is about the replicas that the balancer adds. Their fetches are paced, so that they do not delay producers. In a tiered
// partition, such a replica need not copy what the object store has. So it first has the leader roll its active segment, and waits for
// the upload, after which hardly anything is left to copy.

const (
	// What is not remote yet is worth an upload if it is more than minUploadBytes, and more than 1/uploadParts of the leader's log.
	minUploadBytes, uploadParts = 256 << 10, 32
	uploadPollInterval          = 250 * time.Millisecond
	// The wait for an upload is uploadPatience, and a second for each slowUploadBytes. maxUploadWait is shorter than the time after
	// which the balancer gives up on a move that makes no progress.
	uploadPatience, maxUploadWait = 45 * time.Second, 4 * time.Minute
	slowUploadBytes               = 8 << 20
)

// copyOf returns nil unless the balancer is adding the replica.
func (c *Config) copyOf(k kafka.TopicIDPartition) *catchup.Copy { return c.Copies.To(k, c.Self) }

// paced returns how long a replica that the balancer adds must wait before its next fetch.
func (w *worker) paced(p *part, now time.Time) time.Duration {
	if p.skipping.Load() {
		return uploadPollInterval
	}
	c := w.config.copyOf(p.replica.Key())
	if c == nil {
		return 0
	}
	end := p.leaderHigh.Load()
	if end == math.MaxInt64 {
		end = catchup.UnknownEnd
	}
	return c.Wait(now, p.replica.View().LogEnd, end)
}

// awaitUpload describes the leader's log once little of it is left to upload, or the wait is over. It returns nil if the leader
// or the remote tier does not answer, or the replica has left this worker.
func (w *worker) awaitUpload(ctx context.Context, p *part) *storagev1.TierDescription {
	var last *storagev1.TierDescription
	began := time.Now()
	patience := uploadPatience
	// roll asks the leader to close its active segment with the next description. target is then the start of the new active segment,
	// which the uploads must reach; it is -1 before the roll.
	roll := false
	target := int64(-1)
	for w.has(p) {
		if d := w.describeBehindRemote(ctx, p, roll); d != nil {
			last = d
			switch rest, worth := notRemote(d); {
			case roll:
				// Later records do not count, or a busy partition would wait for ever.
				roll = false
				target = d.GetSegments()[len(d.GetSegments())-1].GetBaseOffset()
			case target >= 0:
			case !worth || !uploadsAtOnce(p.replica.Log().Config()):
				return d
			case p.skips(d) && !w.tierHas(p, d):
				return nil
			default:
				roll = true
				patience = min(maxUploadWait, uploadPatience+time.Duration(rest/slowUploadBytes)*time.Second)
				continue
			}
			if d.GetRemoteEndOffset() >= target || d.GetLogStartOffset() >= target {
				return d
			}
		}
		if time.Since(began) > patience {
			return last
		}
		if lifecycle.Sleep(ctx, uploadPollInterval) != nil {
			break
		}
	}
	return nil
}

func (w *worker) has(p *part) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return !p.removed
}

// describeBehindRemote asks the leader where a replica could start if it left all remote segments to the store. It returns nil after any
// failure. The usual one is a leader that has not learned of its epoch yet.
func (w *worker) describeBehindRemote(ctx context.Context, p *part, roll bool) *storagev1.TierDescription {
	ctx, cancel := context.WithTimeout(ctx, w.config.Timeout)
	defer cancel()
	q := p.describeRequest()
	q.BehindRemote = true
	q.Roll = roll
	if d := w.describe(ctx, q); d != nil && errcode.Code(d[0].GetErrorCode()) == errcode.None && len(d[0].GetSegments()) > 0 {
		return d[0]
	}
	return nil
}

// notRemote returns the bytes that a replica would copy if it started now, and whether it had better wait for their upload.
func notRemote(d *storagev1.TierDescription) (bytes int64, worthUploading bool) {
	var local int64
	for _, s := range d.GetSegments() {
		local += s.GetSizeBytes()
		if s.GetEndOffset() > d.GetLocalLogStartOffset() {
			bytes += s.GetSizeBytes()
		}
	}
	return bytes, bytes > max(minUploadBytes, local/uploadParts)
}

// uploadsAtOnce reports whether a topic's segments go to the remote tier as soon as they are closed.
func uploadsAtOnce(c *configdef.Topic) bool {
	lagMs, lagBytes := c.CopyLag()
	return !c.RemoteLogCopyDisable && (lagMs == 0 || lagBytes == 0)
}
