package takeover

import (
	"context"
	"errors"
	"net/url"

	"chancery.example/chancery.git/services/rpc/tieringclient"
	"chancery.example/chancery.git/tiering/internal/metashards"
	"chancery.example/chancery.git/tiering/internal/ownership"
)

// Two things need an upload before anything can be deleted: the first claim of a shard that has just been loaded, and the recovery
// point that replaces the newest one. Doing without them is safe only if the operator says so.

// PreviewUnblock returns what Unblock would do, or why it would refuse.
func (s *Service) PreviewUnblock(ctx context.Context, q url.Values) (*tieringclient.UnblockReport, error) {
	if !s.deps.Store.IsOpen() {
		return nil, errors.New("this instance has no object store, or is starting or stopping")
	}
	if err := s.deps.Ownership.RecognizeStore(ctx); err != nil {
		return nil, err
	}
	if reason := s.deps.Ownership.WhyNotOwner(); reason != "" {
		return nil, errors.New("this cluster does not own the object store: " + reason)
	}
	report := &tieringclient.UnblockReport{
		Shards: len(s.deps.Shards.Serving()), ShardsInAll: metashards.Count(s.deps.View.Newest()),
		Blocked: s.deps.Ownership.BlockedShards(),
	}
	writer := s.deps.Points.Writer()
	if writer == nil || q.Get(tieringclient.DiscardPointsParameter) != "true" {
		return report, nil
	}
	if err := writer.CheckDiscard(); err != nil {
		return nil, err
	}
	cuts, err := s.deps.Points.Bucket().Cuts(ctx)
	report.DiscardsPoints = true
	report.Points = len(cuts)
	return report, err
}

// Unblock lets deletions go on in a store that takes no upload.
func (s *Service) Unblock(ctx context.Context, q url.Values) (*tieringclient.UnblockReport, error) {
	report, err := s.PreviewUnblock(ctx, q)
	if err != nil {
		return nil, err
	}
	discardedAt := q.Get(tieringclient.DiscardedAtParameter)
	if err := s.deps.Points.NoteDiscard(ctx, discardedAt); err != nil {
		return nil, err
	}
	if report.Blocked > 0 || report.DiscardsPoints || discardedAt != "" {
		// The shards that have found room for a tentative claim may find none for the firm one.
		if err := s.deps.Ownership.EachGuard(ctx, (*ownership.Guard).Unblock); err != nil {
			return nil, err
		}
		s.deps.Logger.Warn("deleting from the object store without a new claim, on request", "shards", report.Shards)
	}
	if report.DiscardsPoints {
		report.DiscardedAt, err = s.deps.Points.Discard(ctx)
	}
	return report, err
}
