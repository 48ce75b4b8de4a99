package keeper

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"time"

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
	// DeleteFailure is the first error of the last deletion. DeleteRefused is set if that will not pass by itself.
	DeleteFailure string
	DeleteRefused bool
	// ExpiredSegments and ExpiredBytes count segments that stay only because this cluster does not own the store.
	ExpiredSegments, ExpiredBytes int64
	// RemoteSegments and RemoteBytes count the segments whose copy is finished.
	RemoteSegments, RemoteBytes int64
	// KnownSegments counts all segments in the metadata. SizeBytes is the size of the remote data, including pending deletions, as
	// Kafka counts it.
	KnownSegments, SizeBytes int64
	// LostOffsets counts the offsets in the log that neither tier has; the last such gap ends at LostBelow.
	LostOffsets, LostBelow int64
	// searched are the gaps that the store is known not to fill.
	searched extent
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
	l.CopySegments, l.CopyBytes, l.Reason, l.Failure = 0, 0, "", ""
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
	remote, deleting := v.Segments.Total(remotelog.CopyFinished), v.Segments.Total(remotelog.DeleteStarted)
	l.RemoteSegments, l.RemoteBytes, l.DeleteSegments, l.DeleteBytes = remote.Segments, remote.Bytes, deleting.Segments, deleting.Bytes
	l.KnownSegments, l.SizeBytes = int64(v.Segments.Len()), l.RemoteBytes+l.DeleteBytes
}

// note brings the lag up to date, and shows it while the pass continues: to catch up may take hours.
func (p *Pass) note(lag *Lag, reason string) {
	lag.note(p.backlog, p.line.End, reason)
	lag.CountRemote(p.view)
	if p.Report != nil {
		p.Report(*lag)
	}
}

// backlogMaxAge keeps a pass over many small segments from listing all of them after each copy.
const backlogMaxAge = 10 * time.Second

// refreshBacklog lets the lag include the segments that were closed during the pass. Otherwise it would fall to zero in each pass,
// even while producers write faster than the store takes their segments.
func (p *Pass) refreshBacklog(ctx context.Context) error {
	if p.Env.Now().Sub(p.backlogTime) < backlogMaxAge {
		return nil
	}
	current := replica{pass: p, node: p.Node}
	if err := current.describe(ctx, p.line.End); err != nil {
		return err
	}
	p.backlog, p.backlogTime = current.segments, p.Env.Now()
	return nil
}

// noteFailure records why a copy failed. The reason comes from a small fixed set because it is a metric attribute.
func (p *Pass) noteFailure(lag *Lag, err error) {
	reason := "the copy failed: " + objectstore.KindName(err)
	if errors.Is(err, ErrLeader) {
		reason = "the leader is another one"
	}
	lag.note(p.backlog, p.line.End, reason)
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
}
