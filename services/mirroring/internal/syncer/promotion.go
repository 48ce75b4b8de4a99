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

// promoter drives promotions up to their seal: it fences the source, waits until all records and offsets are here, and seals the topics.
// The ender then opens them.
type promoter struct {
	*linkView
	offsets    *offsetFollower
	promotions plan.Promotions
	// tenantPromotions has those of the last round.
	tenantPromotions map[tenant.Prefix]*tenantPromotion
	// fences has the promotions whose fence is settled.
	fences map[promotion]plan.Fence
	// nextAbort limits the attempts to abort transactions at the source, and abortErr is the outcome of the last one.
	nextAbort time.Time
	abortErr  error
}

// promote looks once at the topics and the whole tenants that are being promoted, and seals those that are ready.
func (pr *promoter) promote(ctx context.Context, apart plan.Mirrors) {
	var waitsFor reasons
	ready, tenantWaits := pr.readyTenants()
	if len(apart)+len(ready) > 0 {
		seen, err := pr.observe(ctx, apart, ready)
		if err != nil {
			why := "the source, or a failover: " + err.Error()
			waitsFor = reasons{}.all(apart.Names(), why)
			for p := range ready {
				tenantWaits[p] = why
			}
		} else {
			pr.sealTenants(ctx, ready, seen, tenantWaits)
			waitsFor = pr.sealTopics(ctx, apart, seen.of(""))
		}
	}
	pr.status.setWaits(mirror.Promoting, waitsFor)
	pr.status.setTenantWaits(tenantWaits)
}

// sealTopics seals the topics that are ready, and returns what the others wait for.
func (pr *promoter) sealTopics(ctx context.Context, promoting plan.Mirrors, o *plan.Observation) reasons {
	v := pr.promotions.Observe(promoting, o)
	waitsFor := reasons(v.WaitsFor)
	if len(v.Abort) > 0 && time.Now().After(pr.nextAbort) {
		pr.nextAbort, pr.abortErr = time.Now().Add(time.Second), pr.abortTransactions(ctx, v.Abort)
	}
	if pr.abortErr != nil {
		for name := range byTopic(v.Abort) {
			waitsFor[name] += ", as the link cannot abort it: " + pr.abortErr.Error()
		}
	}
	failures := pr.offsets.commit(ctx, v.Final)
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
	pr.refresh()
	names := v.Seal.Where(func(m plan.Mirror) bool { return pr.mirrors[pr.link.Prefix.Cut(m.Local.Name)].Topic == m.Topic }).Names()
	changes := make([]mirror.Change, len(names))
	for i, name := range names {
		changes[i] = v.Seal[name].Seal(o.Topics[name])
	}
	refusals, err := pr.home.change(ctx, changes)
	for i, name := range names {
		if err != nil {
			waitsFor[name] = "the controller: " + err.Error()
		} else if refusals[i] != nil {
			waitsFor[name] = "the controller: " + refusals[i].Error()
		}
	}
	return waitsFor
}

func (pr *promoter) observe(ctx context.Context, apart plan.Mirrors, tenants map[tenant.Prefix]*tenantPromotion) (*observations, error) {
	// Nothing is fenced before it is known that the link's source answers.
	if _, err := pr.contact(ctx, []string{}); err != nil {
		return nil, err
	}
	o := &observations{Observation: plan.Observation{Fences: pr.fence(ctx, apart)}}
	watched := maps.Clone(apart)
	for name, m := range pr.mirrors.Running() {
		if tenants[pr.link.TenantOf(name)] != nil {
			watched[name] = m
			o.Fences[name] = pr.holding(byState)
		}
	}
	o.Began = time.Now()
	groups, err := pr.offsets.readGroups(ctx, func(p tenant.Prefix) bool { return tenants[p] != nil })
	if err != nil {
		o.GroupsProblem = err.Error()
	}
	o.addGroups(pr.linkView, groups)
	o.limits = pr.offsets.sharedLimits(ctx, o.sharedOffsets())
	for p, limit := range o.limits {
		if limit == plan.UpToCopy {
			watched[p.Topic] = pr.mirrors[p.Topic]
		}
	}
	o.Topics, err = pr.contact(ctx, append([]string{}, watched.Names()...))
	if err != nil {
		return nil, err
	}
	partitions := pr.intact(o.Topics).Partitions()
	var endsErr, stableErr error
	o.Ends, endsErr = pr.remote.listOffsets(ctx, partitions, mirror.Latest, storage.ReadUncommitted)
	o.Stable, stableErr = pr.remote.listOffsets(ctx, partitions, mirror.Latest, storage.ReadCommitted)
	o.EndsProblem = orNoAnswer(cmp.Or(endsErr, stableErr)).Error()
	o.Copied = pr.home.logs(ctx, watched, (*storagev1.MirrorLog).GetHighWatermark)
	o.Ended = time.Now()
	return o, nil
}

// abortTransactions ends the open transactions of fenced partitions with InitProducerId, as a restart of their producers would. Those producers
// can write nothing more at the source, and one that has moved here cannot even abort, so the promotion would wait for transaction.timeout.ms.
// This needs Kafka 3.0, and Write on the transactional id.
func (pr *promoter) abortTransactions(ctx context.Context, partitions []kafka.TopicPartition) error {
	producers, err := pr.remote.producers(ctx, partitions)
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
	answers, listErr := askEach[*kmsg.ListTransactionsResponse](ctx, pr.remote, list)
	for _, resp := range answers {
		for _, t := range resp.TransactionStates {
			req := kmsg.NewPtrInitProducerIDRequest()
			req.TransactionalID = &t.TransactionalID
			req.TransactionTimeoutMillis = 1000
			pr.logger.Warn("aborting a transaction that is open at the fenced source", "transactional_id", t.TransactionalID)
			resp, initErr := req.RequestWith(ctx, pr.remote)
			if initErr == nil && errcode.Code(resp.ErrorCode) != errcode.ConcurrentTransactions {
				initErr = refusal(resp.ErrorCode, nil)
			}
			err = cmp.Or(err, initErr)
		}
	}
	return cmp.Or(err, listErr)
}

// watchPromoted measures what the source has written to the promoted topics. After mirroring.promotion.watch.ms that raises no alarm,
// since the source's topic may have a new use, but it still keeps the link from being deleted unawares.
func (pr *promoter) watchPromoted(ctx context.Context, topics sourceTopics) error {
	watched := pr.mirrors.In(mirror.Promoted).Where(func(m plan.Mirror) bool {
		t, listed := topics[pr.link.Prefix.Cut(m.Local.Name)]
		return listed && t.Code == errcode.None && t.ID == cmp.Or(m.SourceID, t.ID)
	})
	var partitions []kafka.TopicPartition
	for name := range watched {
		partitions = append(partitions, plan.PartitionsOf(name, 0, len(topics[name].Epochs))...)
	}
	ends, err := pr.remote.listOffsets(ctx, partitions, mirror.Latest, storage.ReadUncommitted)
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
		states, _, err := pr.remote.mirrors(ctx, grown)
		if err != nil {
			return err
		}
		for _, name := range grown {
			growth[name] = watched[name].Growth(name, ends, len(topics[name].Epochs), states[name])
		}
	}
	recent := maps.Clone(growth)
	maps.DeleteFunc(recent, func(name string, _ int64) bool {
		return pr.home.Clock.Now().Sub(time.UnixMilli(watched[name].SinceMs)) >= pr.watch
	})
	pr.status.setGrowth(recent, growth)
	return nil
}
