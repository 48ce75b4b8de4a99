package syncer

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/mirroring/internal/plan"
)

// maxPromotionPoll is the longest pause between two looks at a source whose writers may stop at any moment.
const maxPromotionPoll = 250 * time.Millisecond

// promote looks once at the topics and the whole tenants that are being promoted, and seals those that are ready.
func (w *worker) promote(ctx context.Context, apart plan.Mirrors) {
	var waitsFor reasons
	ready, tenantWaits := w.readyTenants()
	if len(apart)+len(ready) > 0 {
		seen, err := w.observe(ctx, apart, ready)
		if err != nil {
			why := "the source, or a failover: " + err.Error()
			waitsFor = reasons{}.all(apart.Names(), why)
			for p := range ready {
				tenantWaits[p] = why
			}
		} else {
			w.sealTenants(ctx, ready, seen, tenantWaits)
			waitsFor = w.sealTopics(ctx, apart, seen.of(""))
		}
	}
	w.status.setWaits(mirror.Promoting, waitsFor)
	w.status.setTenantWaits(tenantWaits)
}

// sealTopics seals the topics that are ready, and returns what the others wait for.
func (w *worker) sealTopics(ctx context.Context, promoting plan.Mirrors, o *plan.Observation) reasons {
	v := w.promotions.Observe(promoting, o)
	waitsFor := reasons(v.WaitsFor)
	if len(v.Abort) > 0 && time.Now().After(w.nextAbort) {
		w.nextAbort, w.abortErr = time.Now().Add(time.Second), w.abortTransactions(ctx, v.Abort)
	}
	if w.abortErr != nil {
		for name := range byTopic(v.Abort) {
			waitsFor[name] += ", as the link cannot abort it: " + w.abortErr.Error()
		}
	}
	failures := w.commit(ctx, v.Final)
	maps.DeleteFunc(failures, func(_ plan.Group, err error) bool { return errors.Is(err, errMembers) })
	for g := range failures {
		for p := range v.Final[g] {
			if v.Seal[p.Topic].Local != nil {
				waitsFor[p.Topic] = "the final offsets of the group " + g.Name + " to be committed here: " + failures[g].Error()
				delete(v.Seal, p.Topic)
			}
		}
	}
	// The observation says nothing about a promotion that was taken back and begun again meanwhile.
	w.look()
	names := v.Seal.Where(func(m plan.Mirror) bool { return w.mirrors[w.link.Prefix.Cut(m.Local.Name)].Topic == m.Topic }).Names()
	changes := make([]mirror.Change, len(names))
	for i, name := range names {
		changes[i] = v.Seal[name].Seal(o.Topics[name])
	}
	refusals, err := w.home.change(ctx, changes)
	for i, name := range names {
		if err != nil {
			waitsFor[name] = "the controller: " + err.Error()
		} else if refusals[i] != nil {
			waitsFor[name] = "the controller: " + refusals[i].Error()
		}
	}
	return waitsFor
}

func (w *worker) observe(ctx context.Context, apart plan.Mirrors, tenants map[tenant.Prefix]*tenantPromotion) (*observations, error) {
	// Nothing is fenced before it is known that the link's source answers.
	if _, err := w.contact(ctx, []string{}); err != nil {
		return nil, err
	}
	o := &observations{Observation: plan.Observation{Fences: w.fence(ctx, apart)}}
	watched := maps.Clone(apart)
	for name, m := range w.mirrors.Running() {
		if tenants[w.link.TenantOf(name)] != nil {
			watched[name] = m
			o.Fences[name] = w.holding(byState)
		}
	}
	o.Began = time.Now()
	groups, err := w.readGroups(ctx, func(p tenant.Prefix) bool { return tenants[p] != nil })
	if err != nil {
		o.GroupsProblem = err.Error()
	}
	o.addGroups(w, groups)
	o.limits = w.sharedLimits(ctx, o.sharedOffsets())
	for p, limit := range o.limits {
		if limit == plan.UpToCopy {
			watched[p.Topic] = w.mirrors[p.Topic]
		}
	}
	o.Topics, err = w.contact(ctx, append([]string{}, watched.Names()...))
	if err != nil {
		return nil, err
	}
	partitions := w.intact(o.Topics).Partitions()
	var endsErr, stableErr error
	o.Ends, endsErr = w.remote.listOffsets(ctx, partitions, mirror.Latest, storage.ReadUncommitted)
	o.Stable, stableErr = w.remote.listOffsets(ctx, partitions, mirror.Latest, storage.ReadCommitted)
	o.EndsProblem = orNoAnswer(cmp.Or(endsErr, stableErr)).Error()
	o.Copied = w.home.logs(ctx, watched, (*storagev1.MirrorLog).GetHighWatermark)
	o.Ended = time.Now()
	return o, nil
}

// abortTransactions ends the open transactions of fenced partitions as a restart of their producers would. Those can write nothing
// more there, and one that has moved cannot even abort, so the promotion would wait for transaction.timeout.ms.
func (w *worker) abortTransactions(ctx context.Context, partitions []kafka.TopicPartition) error {
	producers, err := w.remote.producers(ctx, partitions)
	list := kmsg.NewPtrListTransactionsRequest()
	list.StateFilters = []string{"Ongoing"}
	for _, p := range slices.Concat(slices.Collect(maps.Values(producers))...) {
		if p.CurrentTxnStartOffset >= 0 {
			list.ProducerIDFilters = append(list.ProducerIDFilters, p.ProducerID)
		}
	}
	if len(list.ProducerIDFilters) == 0 {
		return err
	}
	answers, listErr := askEach[*kmsg.ListTransactionsResponse](ctx, w.remote, list)
	for _, resp := range answers {
		for _, t := range resp.TransactionStates {
			req := kmsg.NewPtrInitProducerIDRequest()
			req.TransactionalID = &t.TransactionalID
			req.TransactionTimeoutMillis = 1000
			w.logger.Warn("aborting a transaction that is open at the fenced source", "transactional_id", t.TransactionalID)
			resp, initErr := req.RequestWith(ctx, w.remote)
			if initErr == nil && errcode.Code(resp.ErrorCode) != errcode.ConcurrentTransactions {
				initErr = refusal(resp.ErrorCode, nil)
			}
			err = cmp.Or(err, initErr)
		}
	}
	return cmp.Or(err, listErr)
}

// watchPromoted measures what the source has written to topics that were promoted lately.
func (w *worker) watchPromoted(ctx context.Context, topics sourceTopics) error {
	watched := w.mirrors.In(mirror.Promoted).Where(func(m plan.Mirror) bool {
		t, listed := topics[w.link.Prefix.Cut(m.Local.Name)]
		return listed && t.Code == errcode.None && t.ID == cmp.Or(m.SourceID, t.ID) && w.home.Clock.Now().Sub(time.UnixMilli(m.SinceMs)) < w.watch
	})
	var partitions []kafka.TopicPartition
	for name := range watched {
		partitions = append(partitions, plan.PartitionsOf(name, 0, len(topics[name].Epochs))...)
	}
	ends, err := w.remote.listOffsets(ctx, partitions, mirror.Latest, storage.ReadUncommitted)
	if err != nil {
		return err
	}
	growth := map[string]int64{}
	var grown []string
	for name, m := range watched {
		growth[name] = m.Growth(name, ends, len(topics[name].Epochs), nil)
		if growth[name] > 0 {
			grown = append(grown, name)
		}
	}
	if len(grown) > 0 {
		states, _, err := w.remote.mirrors(ctx, grown)
		if err != nil {
			return err
		}
		for _, name := range grown {
			growth[name] = watched[name].Growth(name, ends, len(topics[name].Epochs), states[name])
		}
	}
	w.status.setGrowth(growth)
	return nil
}
