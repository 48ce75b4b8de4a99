package syncer

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/mirroring/internal/plan"
)

// ender opens sealed topics for writes, confirms cuts and drives trials. It has a goroutine of its own and never calls the source, so a failover
// waits for nothing there.
type ender struct {
	home   home
	link   *mirror.Link
	logger *slog.Logger
	status *status
}

func (e ender) run(ctx context.Context, wake signal) {
	var since time.Time
	for pause := time.Hour; wake.wait(ctx, pause); {
		mirrors := plan.MirrorsOf(e.home.Metadata.Image(), e.link)
		waitsFor := e.finish(ctx, mirrors.In(mirror.Sealed))
		e.status.setWaits(mirror.Sealed, waitsFor)
		confirmed := e.confirmCuts(ctx, mirrors.Running())
		trialWaits := e.advanceTrials(ctx)
		e.status.setTrialWaits(trialWaits)
		if confirmed && len(waitsFor)+len(trialWaits) == 0 {
			since = time.Time{}
			pause = time.Hour
			continue
		}
		if since.IsZero() {
			since = time.Now()
		}
		pause = pollAfter(since, time.Second)
	}
}

// confirmCuts lets truncated partitions copy again, once no group is beyond the cut: it would skip the records that replace the
// dropped ones. It reports whether nothing is left to do.
func (e ender) confirmCuts(ctx context.Context, mirrors plan.Mirrors) bool {
	cuts := offsets{}
	cut := plan.Mirrors{}
	for name, m := range mirrors {
		for n, p := range m.Partitions {
			if p.CutOffset != nil {
				cuts[kafka.TopicPartition{Topic: name, Partition: n}] = *p.CutOffset
				cut[name] = m
			}
		}
	}
	pending := len(cuts)
	if pending == 0 {
		return true
	}
	ends := e.home.logs(ctx, cut, (*storagev1.MirrorLog).GetEndOffset)
	maps.DeleteFunc(cuts, func(p kafka.TopicPartition, at int64) bool {
		end, known := ends[p]
		m := cut[p.Topic]
		replicas := m.Local.Partitions[p.Partition]
		isCut := known && end <= at
		awaitsReplicas := m.Partitions[p.Partition].Recopy && len(replicas.ISR) < len(replicas.Replicas)
		return !isCut || awaitsReplicas
	})
	if len(cuts) == 0 || e.home.clamp(ctx, cuts, true) != nil {
		return false
	}
	var changes []mirror.Change
	for name, numbers := range byTopic(slices.Collect(maps.Keys(cuts))) {
		c := cut[name].Change(mirror.ConfirmCut)
		for _, n := range numbers {
			c.Partitions = append(c.Partitions, mirror.PartitionChange{Number: n, Partition: mirror.Partition{CutOffset: cut[name].Partitions[n].CutOffset}})
		}
		changes = append(changes, c)
	}
	return e.home.changeAll(ctx, changes...) == nil && len(cuts) == pending
}

// finish opens sealed topics for writes. It has their leaders abort the open transactions, moves groups' offsets back to the ends of the logs,
// and gives those ends to the controller. It returns what each topic that is still sealed waits for.
func (e ender) finish(ctx context.Context, sealed plan.Mirrors) reasons {
	waitsFor := reasons{}
	if len(sealed) == 0 {
		return waitsFor
	}
	ends, failures := e.home.endMirrors(ctx, sealed)
	for name, err := range failures {
		waitsFor[name] = "its leaders to end the open transactions and replicate the log: " + err.Error()
		delete(sealed, name)
	}
	starts := e.home.logs(ctx, sealed, (*storagev1.MirrorLog).GetStartOffset)
	names := sealed.Names()
	limits := offsets{}
	changes := make([]mirror.Change, len(names))
	for i, name := range names {
		changes[i] = sealed[name].Change(mirror.Finish)
		for _, p := range plan.PartitionsOf(name, 0, len(sealed[name].Local.Partitions)) {
			end := endOf(ends[p])
			if start, known := starts[p]; known {
				end.Start = &start
			}
			changes[i].Partitions = append(changes[i].Partitions, mirror.PartitionChange{Number: p.Partition, Partition: mirror.Partition{End: end}})
			limits[p] = max(end.Offset, 0)
		}
	}
	if len(names) == 0 {
		return waitsFor
	}
	if err := e.home.clamp(ctx, limits, false); err != nil {
		return waitsFor.all(names, "the group offsets here to be checked against the log's end: "+err.Error())
	}
	refusals, err := e.home.change(ctx, changes)
	if err != nil {
		return waitsFor.all(names, "the controller: "+err.Error())
	}
	for i, name := range names {
		if refusals[i] != nil {
			waitsFor[name] = "the controller: " + refusals[i].Error()
		} else {
			e.logger.Info("a mirror has ended", "topic", changes[i].Topic, "failover", sealed[name].Failover)
		}
	}
	return waitsFor
}

func endOf(e *storagev1.MirrorEnd) *mirror.End {
	end := &mirror.End{Offset: e.GetOffset(), Epoch: e.GetEpoch(), AbortedCount: len(e.GetAborted())}
	for _, t := range e.GetAborted()[:min(end.AbortedCount, mirror.MaxAborted)] {
		end.Aborted = append(end.Aborted, mirror.Transaction{ProducerID: t.GetProducerId(), FirstOffset: t.GetFirstOffset()})
	}
	return end
}
