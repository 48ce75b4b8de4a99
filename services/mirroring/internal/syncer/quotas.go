package syncer

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/mirroring/internal/plan"
)

// quotas returns the source's quotas. Kafka answers from 2.6 on.
func (r remote) quotas(ctx context.Context) (map[plan.Quota]float64, error) {
	req := kmsg.NewPtrDescribeClientQuotasRequest()
	tenant.AskForAll(&req.UnknownTags)
	resp, err := req.RequestWith(ctx, r)
	if err != nil {
		return nil, err
	}
	quotas := map[plan.Quota]float64{}
	for _, e := range resp.Entries {
		var parts []metarecord.QuotaEntity
		for _, part := range e.Entity {
			parts = append(parts, metarecord.QuotaEntity{Type: part.Type, Name: part.Name})
		}
		entity, err := metadata.QuotaEntityOf(parts)
		if err != nil {
			continue // It is of a type that only the source knows.
		}
		for _, v := range e.Values {
			quotas[plan.Quota{Entity: entity, Key: v.Key}] = v.Value
		}
	}
	return quotas, refusal(resp.ErrorCode, resp.ErrorMessage)
}

func (f *accessFollower) followQuotas(ctx context.Context) (plan.LedgerPlan, error) {
	var source map[plan.Quota]float64
	var err error
	if f.reads(f.link.Quotas) {
		source, err = f.remote.quotas(ctx)
		if err != nil {
			return unreadable(err), nil
		}
	}
	access, err := f.planInput(ctx, f.link.Quotas)
	if err != nil {
		return plan.LedgerPlan{}, err
	}
	p := access.Quotas(source)
	if err := f.home.remember(ctx, f.link, p.StoreBefore); err != nil {
		return p.LedgerPlan, err
	}
	// A request may name an entity only once, and one key that is refused would take the others with it.
	byKey := map[string][]plan.Quota{}
	for _, q := range slices.Concat(slices.Collect(maps.Keys(p.Set)), p.Remove) {
		byKey[q.Key] = append(byKey[q.Key], q)
	}
	for _, quotas := range byKey {
		for some := range slices.Chunk(quotas, itemsPerRequest) {
			if err := f.alterQuotas(ctx, &p, some); err != nil {
				return p.LedgerPlan, err
			}
		}
	}
	return p.LedgerPlan, f.home.remember(ctx, f.link, p.StoreAfter)
}

// alterQuotas carries out a part of a plan, and notes in it what is refused.
func (f *accessFollower) alterQuotas(ctx context.Context, p *plan.QuotaPlan, quotas []plan.Quota) error {
	req := &kmsg.AlterClientQuotasRequest{Version: quotasVersion, ValidateOnly: f.home.dry}
	for _, q := range quotas {
		value, set := p.Set[q]
		entry := kmsg.AlterClientQuotasRequestEntry{Ops: []kmsg.AlterClientQuotasRequestEntryOp{{Key: q.Key, Value: value, Remove: !set}}}
		for _, part := range q.Entity.Parts() {
			entry.Entity = append(entry.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: part.Type, Name: part.Name})
		}
		req.Entries = append(req.Entries, entry)
	}
	resp, err := askController[*kmsg.AlterClientQuotasResponse](ctx, f.home, req)
	if err != nil {
		return err
	}
	if len(resp.Entries) != len(quotas) {
		return fmt.Errorf("the controller has answered for %d of %d quotas", len(resp.Entries), len(quotas))
	}
	for i, e := range resp.Entries {
		if refused := refusal(e.ErrorCode, e.ErrorMessage); refused != nil {
			p.Skipped[f.link.Prefix.CutFromText(quotas[i].String())] = errcode.Text(refused)
			delete(p.StoreAfter, quotas[i].LedgerKey())
		}
	}
	return nil
}
