package status

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/rpc/reportrpc"
	"chancery.example/chancery.git/services/rpc/tieringclient"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/objectstore/stores"
	"chancery.example/chancery.git/tiering/internal/ownership"
	"chancery.example/chancery.git/tiering/internal/settings"
)

// Reports returns the instance's parts of reports.
func (s *Reporter) Reports() *reportrpc.Sources {
	sources := new(reportrpc.Sources)
	reportrpc.Provide(sources, report.Tiering, s.tierStates)
	reportrpc.Provide(sources, report.Stores, s.StoreState)
	reportrpc.Provide(sources, report.Relays, s.deps.Relay.States)
	reportrpc.Provide(sources, report.Recovery, s.deps.Points.State)
	reportrpc.Provide(sources, report.Restorable, s.restorable)
	reportrpc.Provide(sources, report.RestorePreview, s.deps.Points.RestorePreview)
	reportrpc.Provide(sources, report.InstanceLoads, s.instanceLoad)
	s.deps.CrossZone.Provide(sources)
	return sources
}

func (s *Reporter) tierStates(_ context.Context, q report.TopicsQuery) (out report.Result[report.TierState]) {
	selects := q.Selects(q.Topics)
	for _, p := range s.Partitions() {
		if !selects(p.Topic) {
			continue
		}
		row := report.TierState{
			TopicPartition: report.TopicPartition{Topic: p.Topic, Partition: p.Partition},
			RemoteSegments: p.RemoteSegments, RemoteBytes: p.RemoteBytes, CopyLagSegments: p.CopyLagSegments, CopyLagBytes: p.CopyLagBytes,
			Reason: p.Reason, DeleteLagSegments: p.DeleteLagSegments, UnreadableSegments: len(p.Unreadable), Failures: p.Failures,
			StoreUnavailable: p.StoreFailure != "", Failure: cmp.Or(p.StoreFailure, p.Failure, p.DeleteFailure), NotOwner: p.NotOwner,
			CannotDelete: p.DeleteFailure != "", LostOffsets: p.LostOffsets, Check: p.Check, OldestMs: p.OldestMs, LeftBehind: p.LeftBehind,
			TopicID: p.TopicID, Deleted: p.Deleted, FailedCopies: p.FailedCopies, KeptBytes: p.KeptBytes, Compaction: p.Compaction,
		}
		if row.Failure == "" && len(p.Unreadable) > 0 {
			row.Failure = p.Unreadable[0].Failure
		}
		out.Rows = append(out.Rows, row)
	}
	return out
}

func (s *Reporter) restorable(ctx context.Context, q report.TopicsQuery) report.Result[report.RestorableTopic] {
	lagOf := func(p kafka.TopicIDPartition) keeper.Lag { return s.deps.Passes.Of(p).Lag }
	return s.deps.Points.Restorable(ctx, q, lagOf)
}

func (s *Reporter) instanceLoad(context.Context, report.Query) report.Result[report.InstanceLoad] {
	return report.Result[report.InstanceLoad]{Rows: []report.InstanceLoad{{ID: s.deps.Settings.NodeID, CPU: s.deps.CPU.Recent()}}}
}

// StoreState is the source of report.Stores.
func (s *Reporter) StoreState(ctx context.Context, q report.HistoryQuery) report.Result[report.Store] {
	if !s.deps.Settings.Enabled {
		return report.Result[report.Store]{}
	}
	isDir := configdef.RemoteLogStorageManagerClassName.Of(s.deps.Settings.Node) == stores.Dir
	row := report.Store{Instance: s.deps.Settings.NodeID, IgnoresBucket: isDir && settings.NamesBucket(s.deps.Settings.Properties)}
	row.Unencrypted = s.deps.Store.Unencrypted()
	row.BlockedShards = s.deps.Ownership.BlockedShards()
	if s.deps.Store.IsOpen() {
		row.Location = s.deps.Store.Current().Location
	}
	if s.compacts() {
		drawbacks := s.deps.Store.Drawbacks(ctx)
		row.ColdClass = drawbacks.ColdClass
		row.LockDays = drawbacks.LockDays
	}
	if q.History {
		row.History = s.traffic.recent()
	}
	if err := s.deps.Store.Full(); err != nil {
		row.Full = err.Error()
	}
	if err := s.deps.Ownership.StoreUnavailable(); err != nil {
		row.Failure = err.Error()
		row.WrongStore = errors.Is(err, ownership.ErrWrongStore)
	}
	return report.Result[report.Store]{Rows: []report.Store{row}}
}

// compacts reports whether the instance has a compacted partition.
func (s *Reporter) compacts() bool {
	return slices.ContainsFunc(s.Partitions(), func(p tieringclient.PartitionStatus) bool { return p.Compaction.Enabled })
}
