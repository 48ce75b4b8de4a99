package tiering

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"time"

	"chancery.example/chancery.git/services/lib/clients/tieringclient"
	"chancery.example/chancery.git/tiering/internal/owner"
)

// Two things need an upload before anything can be deleted: the first claim of a shard that has just been loaded, and the recovery
// point that replaces the newest one. Doing without them is safe only if the operator says so.

func (s *Server) storeFull() error {
	if !s.opened.Load() {
		return nil
	}
	return s.store.Full()
}

func (s *Server) blockedShards() (n int) {
	s.guardsMu.Lock()
	defer s.guardsMu.Unlock()
	for o, guard := range s.guards {
		if guard.IsBlocked() && o.Context().Err() == nil {
			n++
		}
	}
	return n
}

// previewUnblock returns what unblock would do, or why it would refuse.
func (s *Server) previewUnblock(ctx context.Context, q url.Values) (*tieringclient.UnblockReport, error) {
	if !s.opened.Load() {
		return nil, errors.New("this instance has no object store, or is starting or stopping")
	}
	if err := s.recognizeStore(ctx); err != nil {
		return nil, err
	}
	if reason := s.whyNotOwner(); reason != "" {
		return nil, errors.New("this cluster does not own the object store: " + reason)
	}
	report := &tieringclient.UnblockReport{Shards: len(s.serving()), ShardsInAll: shardCount(s.image.Load()), Blocked: s.blockedShards()}
	writer := s.pointsWriter()
	if writer == nil || q.Get(tieringclient.DiscardPointsParameter) != "true" {
		return report, nil
	}
	if err := writer.CheckDiscard(); err != nil {
		return nil, err
	}
	cuts, err := s.pointsBucket().Cuts(ctx)
	report.DiscardsPoints = true
	report.Points = len(cuts)
	return report, err
}

func (s *Server) unblock(ctx context.Context, q url.Values) (*tieringclient.UnblockReport, error) {
	report, err := s.previewUnblock(ctx, q)
	if err != nil {
		return nil, err
	}
	if report.Blocked > 0 || report.DiscardsPoints {
		// The shards that have found room for a tentative claim may find none for the firm one.
		if err := s.eachGuard(ctx, (*owner.Guard).Unblock); err != nil {
			return nil, err
		}
		s.deps.Logger.Warn("deleting from the object store without a new claim, on request", "shards", report.Shards)
	}
	if report.DiscardsPoints {
		report.DiscardedAt, err = s.discardPoints(ctx)
		return report, err
	}
	return report, s.noteDiscard(ctx, q.Get(tieringclient.DiscardedAtParameter))
}

func (s *Server) discardPoints(ctx context.Context) (time.Time, error) {
	first, here := s.serving()[0]
	writer := s.pointsWriter()
	if !here || writer == nil {
		return time.Time{}, errors.New("another instance has begun to write the recovery points; try again")
	}
	// The next owner of the shard would go on from the points that are being deleted.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(first.Context(), cancel)
	defer stop()
	return writer.Discard(ctx)
}

func (s *Server) noteDiscard(ctx context.Context, text string) error {
	p := s.points.Load()
	if p == nil || text == "" {
		return nil
	}
	at, err := time.Parse(time.RFC3339Nano, text)
	if err != nil {
		return fmt.Errorf("%s is not a time in the format of RFC 3339", tieringclient.DiscardedAtParameter)
	}
	return p.horizon.NoteDiscard(ctx, at)
}
