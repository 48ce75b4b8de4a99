package tiering

import (
	"cmp"
	"context"
	"errors"

	"chancery.example/chancery.git/services/kafka/report"
	"chancery.example/chancery.git/services/lib/clustersettings"
	"chancery.example/chancery.git/services/lib/reportrpc"
	"chancery.example/chancery.git/tiering/internal/objectstore/stores"
	"chancery.example/chancery.git/tiering/internal/owner"
)

func (s *Server) reports() *reportrpc.Sources {
	sources := new(reportrpc.Sources)
	reportrpc.Provide(sources, report.Tiering, s.tierStates)
	reportrpc.Provide(sources, report.Stores, s.storeState)
	reportrpc.Provide(sources, report.Relays, s.relayStates)
	reportrpc.Provide(sources, report.Recovery, s.recoveryState)
	reportrpc.Provide(sources, report.Restorable, s.restorable)
	reportrpc.Provide(sources, report.RestorePreview, s.restorePreview)
	reportrpc.Provide(sources, report.InstanceLoads, s.instanceLoad)
	s.deps.CrossZone.Provide(sources)
	return sources
}

func (s *Server) tierStates(_ context.Context, q report.Query) (out report.Result[report.TierState]) {
	selects := q.Selects(q.Topics)
	for _, p := range s.Status() {
		if !selects(p.Topic) {
			continue
		}
		row := report.TierState{
			TopicPartition: report.TopicPartition{Topic: p.Topic, Partition: p.Partition},
			RemoteSegments: p.RemoteSegments, RemoteBytes: p.RemoteBytes, CopyLagSegments: p.CopyLagSegments, CopyLagBytes: p.CopyLagBytes,
			Reason: p.Reason, DeleteLagSegments: p.DeleteLagSegments, UnreadableSegments: len(p.Unreadable), Failures: p.Failures,
			StoreUnavailable: p.StoreFailure != "", Failure: cmp.Or(p.StoreFailure, p.Failure, p.DeleteFailure), NotOwner: p.NotOwner,
			CannotDelete: p.DeleteFailure != "", LostOffsets: p.LostOffsets, Check: p.Check, OldestMs: p.OldestMs,
		}
		if row.Failure == "" && len(p.Unreadable) > 0 {
			row.Failure = p.Unreadable[0].Failure
		}
		out.Rows = append(out.Rows, row)
	}
	return out
}

func (s *Server) instanceLoad(context.Context, report.Query) report.Result[report.InstanceLoad] {
	return report.Result[report.InstanceLoad]{Rows: []report.InstanceLoad{{ID: s.config.NodeID, CPU: s.deps.CPU.Recent()}}}
}

func (s *Server) storeState(_ context.Context, q report.Query) report.Result[report.Store] {
	if !s.settings.enabled {
		return report.Result[report.Store]{}
	}
	isDir := s.settings.node.String(stores.ClassNameConfig) == stores.Dir
	row := report.Store{Instance: s.config.NodeID, IgnoresBucket: isDir && NamesBucket(s.config.Properties)}
	row.Unconverted = !clustersettings.IsConverted(s.image.Load())
	row.BlockedShards = s.blockedShards()
	if s.opened.Load() {
		row.Location = s.location
	}
	if q.History {
		row.History = s.traffic.recent()
	}
	if err := s.storeFull(); err != nil {
		row.Full = err.Error()
	}
	if err := s.StoreUnavailable(); err != nil {
		row.Failure = err.Error()
		row.WrongStore = errors.Is(err, owner.ErrWrongStore)
	}
	return report.Result[report.Store]{Rows: []report.Store{row}}
}
