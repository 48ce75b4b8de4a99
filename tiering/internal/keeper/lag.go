package keeper

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// Lag is how far the remote tier is behind a partition. It belongs to the partition's passes, which run sequentially.
type Lag struct {
	// CopySegments and CopyBytes count closed segments that are not remote yet; Reason is why, from a small fixed set.
	CopySegments, CopyBytes int64
	Reason                  string
	// Failure is the full error of the last copy; empty if it did not fail.
	Failure string
	// DeleteSegments and DeleteBytes count segments whose deletion has begun.
	DeleteSegments, DeleteBytes int64
	// FailedSegments and FailedBytes count those among them whose copy has never finished.
	FailedSegments, FailedBytes int64
	// UnmarkedSegments and UnmarkedBytes count segments whose deletion is due, and waits for a later turn to begin.
	UnmarkedSegments, UnmarkedBytes int64
	// DeleteFailure is the first error of the last deletion. DeleteRefused is set if the store has refused it, so that retries will not help.
	DeleteFailure string
	DeleteRefused bool
	// ExpiredSegments and ExpiredBytes count segments that stay only because this cluster does not own the store, or its restore is not confirmed.
	ExpiredSegments, ExpiredBytes int64
	// RemoteSegments and RemoteBytes count the segments whose copy is finished.
	RemoteSegments, RemoteBytes int64
	// OldestMs is the timestamp from which retention counts the age of the first of those segments.
	OldestMs int64
	// KnownSegments counts all segments in the metadata. SizeBytes is the size of the remote data, including pending deletions, as
	// Kafka counts it.
	KnownSegments, SizeBytes int64
	// LostOffsets counts the offsets in the log that neither tier has; the last such gap ends at LostBelow.
	LostOffsets, LostBelow int64
	// LeftBehind spans the remote records that an unclean election has taken out of the log.
	LeftBehind report.OffsetRange
	// UnreadableIndex is the first index whose object could not be read recently, and is not rebuilt.
	UnreadableIndex *remotestate.IndexError
	// Compaction is the state of compaction as surveyCompaction has found it.
	Compaction report.RemoteCompaction
	// searched sums up the gaps that were left after adoptLost last searched the store. It searches again only if the gaps change.
	searched extent
	// versionsListed is when the store was last asked for the versions that it has refused to delete.
	versionsListed time.Time
	erasure        erasureWatch
	// rolledBehind is a locally cleaned offset behind which all replicas are known to have closed a segment. After a replica has not
	// answered, they are not asked again before rollPauseEnd.
	rolledBehind int64
	rollPauseEnd time.Time
}

// extent sums up gaps: how many offsets they have, and where the last one ends.
type extent struct{ offsets, below int64 }

func extentOf(gaps []remotestate.Gap) (e extent) {
	for _, g := range gaps {
		e.offsets += g.End - g.Start
		e.below = g.End
	}
	return e
}

func (l *Lag) note(segments []Local, remoteEnd int64, reason string) {
	l.CopySegments = 0
	l.CopyBytes = 0
	l.Reason = ""
	l.Failure = ""
	for i, s := range segments {
		if s.EndOffset > remoteEnd && i+1 < len(segments) {
			l.CopySegments++
			l.CopyBytes += s.SizeBytes
		}
	}
	if l.CopySegments > 0 {
		l.Reason = reason
	}
}

// CountRemote counts what the metadata knows.
func (l *Lag) CountRemote(v *remotestate.View) {
	remote := v.Segments.Total(remotelog.CopyFinished)
	deleting := v.Segments.Total(remotelog.DeleteStarted)
	l.RemoteSegments = remote.Segments
	l.RemoteBytes = remote.Bytes
	l.DeleteSegments = deleting.Segments
	l.DeleteBytes = deleting.Bytes
	l.KnownSegments = int64(v.Segments.Len())
	l.SizeBytes = l.RemoteBytes + l.DeleteBytes
	l.OldestMs = v.Segments.OldestMs()
}

// countFailed visits all marked segments, so a pass calls it only once.
func (l *Lag) countFailed(v *remotestate.View) {
	l.FailedSegments = 0
	l.FailedBytes = 0
	for e := range v.Segments.InState(remotelog.DeleteStarted) {
		if e.CustomMetadata == nil {
			l.FailedSegments++
			l.FailedBytes += int64(e.SizeBytes)
		}
	}
}

// note brings the lag up to date, and shows it while the pass continues: one copy may take minutes.
func (p *Pass) note(lag *Lag, reason string) {
	lag.note(p.leader.segments, p.line.End, reason)
	lag.CountRemote(p.view)
	if p.Report != nil {
		p.Report(*lag)
	}
}

// waitsForSlot is the reason while other partitions have their turn.
const waitsForSlot = "waits for remote.log.manager.copier.thread.pool.size"

// Measure updates the lag of a partition whose pass waits for a slot. It changes nothing but lag, so it may run beside a pass.
func (p *Pass) Measure(ctx context.Context, lag *Lag) error {
	if err := p.load(ctx); err != nil {
		return err
	}
	claimState, err := p.Owner.ClaimState(ctx)
	if err != nil {
		return err
	}
	failure := lag.Failure
	lag.note(p.leader.segments, p.line.End, cmp.Or(lag.Reason, waitsForSlot))
	lag.Failure = failure
	lag.CountRemote(p.view)
	gone, _, _ := p.expired(ctx) // The pass reports an index that cannot be read.
	lag.noteExpired(gone.Total(), p.retentionApplies(claimState))
	return nil
}

// noteExpired counts the segments that have expired and are not marked for deletion.
func (l *Lag) noteExpired(total remotestate.Total, retentionApplies bool) {
	count := total.Segments
	bytes := total.Bytes
	if retentionApplies {
		l.UnmarkedSegments = count
		l.UnmarkedBytes = bytes
		l.ExpiredSegments = 0
		l.ExpiredBytes = 0
	} else {
		l.UnmarkedSegments = 0
		l.UnmarkedBytes = 0
		l.ExpiredSegments = count
		l.ExpiredBytes = bytes
	}
}

// noteFailure records why a copy failed. The reason comes from a small fixed set because it is a metric attribute.
func (p *Pass) noteFailure(lag *Lag, err error) {
	reason := "the copy failed: " + objectstore.KindName(err)
	if errors.Is(err, ErrLeader) {
		reason = "the leader is another one"
	}
	lag.note(p.leader.segments, p.line.End, reason)
	lag.Failure = oneLine(err)
	if p.Report != nil {
		p.Report(*lag)
	}
}

func (l *Lag) noteDeletion(err error) {
	l.DeleteFailure = ""
	l.DeleteRefused = objectstore.IsRefusal(err)
	if err != nil {
		l.DeleteFailure, _, _ = strings.Cut(err.Error(), "\n")
	}
}

func oneLine(err error) string { return strings.ReplaceAll(err.Error(), "\n", "; ") }

// Counters holds one topic's counters.
type Counters struct {
	Copies, CopyBytes, CopyErrors    atomic.Int64
	Deletes, DeleteErrors, Expired   atomic.Int64
	Fetches, FetchBytes, FetchErrors atomic.Int64

	Rounds, CompactionErrors                    atomic.Int64
	CompactionReadBytes, CompactionWrittenBytes atomic.Int64
}
