// Package status gathers the state of an instance's parts into its status, reports and metrics.
// It owns only the history of the traffic, and must never start any work.
package status

import (
	"cmp"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/cluster/processload"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/rpc/controllerclient"
	"chancery.example/chancery.git/services/rpc/crosszone"
	"chancery.example/chancery.git/services/rpc/tieringclient"
	"chancery.example/chancery.git/tiering/internal/checks/continuous"
	"chancery.example/chancery.git/tiering/internal/clusterview"
	"chancery.example/chancery.git/tiering/internal/compactor"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/metashards"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/openstore"
	"chancery.example/chancery.git/tiering/internal/ownership"
	"chancery.example/chancery.git/tiering/internal/passes"
	"chancery.example/chancery.git/tiering/internal/points"
	"chancery.example/chancery.git/tiering/internal/reads"
	"chancery.example/chancery.git/tiering/internal/relay"
	"chancery.example/chancery.git/tiering/internal/settings"
)

// Deps are what a Reporter uses.
type Deps struct {
	Settings  *settings.Settings
	Limits    *settings.Limits
	View      *clusterview.View
	Store     *openstore.Holder
	Shards    *metashards.Set
	Ownership *ownership.Tracker
	Relay     *relay.Service
	Points    *points.Service
	Passes    *passes.Scheduler
	Checks    *continuous.Checker
	Compactor *compactor.Service
	Reads     *reads.Service
	Member    *controllerclient.Member
	CrossZone *crosszone.Meter
	CPU       *processload.Meter
}

// Reporter is safe for concurrent use.
type Reporter struct {
	deps Deps

	traffic trafficHistory
}

// New returns a reporter without a history of traffic.
func New(deps Deps) *Reporter { return &Reporter{deps: deps} }

// Partitions is what this instance knows of the partitions that it manages, by name.
func (s *Reporter) Partitions() []tieringclient.PartitionStatus {
	out := make([]tieringclient.PartitionStatus, 0, s.deps.Passes.Len())
	if s.deps.Passes.Len() == 0 {
		return out // the store may not be open yet
	}
	unreadable := s.unreadable()
	storeFailure := s.storeFailure()
	image := s.deps.View.Newest()
	notOwner := s.deps.Ownership.NotOwner()
	for p, t := range s.deps.Passes.All() {
		number, _ := metashards.NumberOf(image, p)
		row := tieringclient.PartitionStatus{
			Topic: t.Topic, Partition: p.Partition, RemoteSegments: t.Lag.RemoteSegments, RemoteBytes: t.Lag.RemoteBytes, CopyLagSegments: t.Lag.CopySegments,
			CopyLagBytes: t.Lag.CopyBytes, Reason: t.Lag.Reason, Failure: t.Lag.Failure, Failures: t.Failures,
			Unreadable: unreadable[p], LostOffsets: t.Lag.LostOffsets, StoreFailure: storeFailure, NotOwner: notOwner[number],
			ExpiredSegments: t.Lag.ExpiredSegments, ExpiredBytes: t.Lag.ExpiredBytes, DeleteFailure: t.Lag.DeleteFailure,
			DeleteLagSegments: t.Lag.DeleteSegments + t.Lag.UnmarkedSegments, ShownTopic: clusterview.ShownTopic(image, t.Topic),
			Check: s.deps.Checks.Report(p), OldestMs: t.Lag.OldestMs, LeftBehind: t.Lag.LeftBehind,
			TopicID: p.TopicID.String(), Deleted: image.Topic(p.TopicID) == nil, Compaction: s.deps.Compactor.Report(p, t.Lag.Compaction),
			FailedCopies: min(t.Lag.FailedSegments, t.Lag.DeleteSegments), KeptBytes: max(0, t.Lag.DeleteBytes-t.Lag.FailedBytes),
		}
		if !t.Measured() {
			row.RemoteSegments = -1
			row.RemoteBytes = -1
			row.CopyLagSegments = -1
			row.CopyLagBytes = -1
			row.DeleteLagSegments = -1
			row.Reason = report.UnmeasuredReason
		}
		out = append(out, row)
	}
	slices.SortFunc(out, func(a, b tieringclient.PartitionStatus) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return out
}

// blockedDeletions reports for each kind of object whether this instance fails to delete it. A drill is meant to delete nothing.
func (s *Reporter) blockedDeletions() map[string]bool {
	if s.deps.View.Unconfirmed() {
		return nil
	}
	blocked := map[string]bool{"segments": s.deps.Ownership.WhyNotOwner() != ""}
	if w := s.deps.Points.Writer(); w != nil {
		blocked["points"] = strings.HasPrefix(w.State().Failure, report.CannotDelete)
	}
	if r := s.deps.Relay.Running(); r != nil {
		blocked["relay"] = r.State().Undeleted != ""
	}
	for _, t := range s.deps.Passes.All() {
		if t.Lag.DeleteFailure != "" {
			blocked["segments"] = true
		}
	}
	return blocked
}

// unreadable returns the segments and index objects whose last read failed, by partition.
func (s *Reporter) unreadable() map[kafka.TopicIDPartition][]tieringclient.UnreadableSegment {
	if s.deps.Store.Reader() == nil {
		return nil
	}
	out := map[kafka.TopicIDPartition][]tieringclient.UnreadableSegment{}
	for _, f := range s.deps.Store.Reader().Failures() {
		p := kafka.TopicIDPartition{TopicID: f.Segment.TopicID, Partition: f.Segment.Partition}
		out[p] = append(out[p], tieringclient.UnreadableSegment{
			Segment: f.Segment.ID.String(), StartOffset: f.Segment.BaseOffset, EndOffset: f.Segment.EndOffset,
			Reason: objectstore.KindName(f.Err), Failure: f.Err.Error(),
		})
	}
	for p, t := range s.deps.Passes.All() {
		if x := t.Lag.UnreadableIndex; x != nil {
			out[p] = append(out[p], tieringclient.UnreadableSegment{
				Segment: x.Index.Object.ID.String(), StartOffset: x.Index.StartOffset, EndOffset: x.Index.EndOffset,
				Reason: objectstore.KindName(x), Failure: x.Error(),
			})
		}
	}
	return out
}

// storeFailure returns why the object store cannot be used, or "".
func (s *Reporter) storeFailure() string {
	if err := s.deps.Ownership.StoreUnavailable(); err != nil {
		return err.Error()
	}
	return ""
}

// RemoteSizes lists the size of each partition's remote segments, including those that wait for deletion. With recovery points
// those wait for a day, so they are left out: deleting must free a tenant's room.
func (s *Reporter) RemoteSizes(add func(topic string, bytes int64)) (shards []int32) {
	return s.deps.Passes.Stored(func(topic string, counted *keeper.Lag) {
		if s.deps.Settings.KeepsPoints() {
			add(topic, counted.RemoteBytes)
		} else {
			add(topic, counted.SizeBytes)
		}
	})
}
