package kafkaadmin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/units"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// QuotaEntity maps "user", "client-id" or "ip" to a name, or to nil for the default.
type QuotaEntity map[string]*string

// String returns a form such as "user=alice client-id=<default>".
func (e QuotaEntity) String() string { return e.Show(nil) }

// Show is String with the names that people read.
func (e QuotaEntity) Show(t *tenantname.Tenants) string {
	var parts []string
	for _, kind := range slices.Backward(sortedKeys(e)) {
		parts = append(parts, kind+"="+tenantname.Name(*cmp.Or(e[kind], new("<default>"))).Show(t))
	}
	return strings.Join(parts, " ")
}

// Resolved returns an entity that somebody has written in the form in which it applies.
func (e QuotaEntity) Resolved(resolve tenantname.Func) (QuotaEntity, error) {
	meant, err := resolve.Entity(e)
	if err != nil {
		return e, err
	}
	return tenantname.CompleteEntity(meant)
}

// QuotaKeys lists the limits that an entity can have.
func QuotaKeys() []string {
	return []string{"producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate", "connection_creation_rate"}
}

// ParseQuota reads the value of a quota. A rate of bytes may have a unit.
func ParseQuota(key, text string) (float64, error) {
	number := strings.TrimSuffix(strings.TrimSpace(text), "/s")
	if strings.HasSuffix(key, "percentage") {
		number = strings.TrimSuffix(strings.TrimSpace(text), "%")
	}
	value, err := strconv.ParseFloat(units.Ungroup(number), 64)
	if err != nil && units.Of(key) == units.BytesPerSecond {
		rate, err := ParseRate(strings.TrimSpace(text))
		if err != nil {
			return 0, fmt.Errorf("%s is %.100q: %w", key, text, err)
		}
		return float64(rate), nil
	}
	if err != nil || math.IsNaN(value) || math.IsInf(value, 0) {
		return 0, fmt.Errorf("%s is %.100q: expected a number above 0", key, text)
	}
	return value, nil
}

// Quota is one limit of an entity.
type Quota struct {
	Entity QuotaEntity `json:"entity"`
	Key    string      `json:"key"`
	Value  float64     `json:"value"`
}

// Quotas returns the quotas whose entities include all parts of the filter, which may be nil. The operator gets those of tenants too.
func (a *Admin) Quotas(ctx context.Context, filter QuotaEntity) (all []Quota, err error) {
	sent, err := a.escape(ctx).Entity(filter)
	if err != nil {
		return nil, err
	}
	req := kmsg.NewPtrDescribeClientQuotasRequest()
	tenant.AskForAll(&req.UnknownTags)
	for kind, name := range sent {
		c := kmsg.DescribeClientQuotasRequestComponent{EntityType: kind, Match: name}
		if name == nil {
			c.MatchType = kmsg.QuotasMatchTypeDefault
		}
		req.Components = append(req.Components, c)
	}
	resp, err := req.RequestWith(ctx, a.client)
	if err == nil {
		err = codeError(resp.ErrorCode, resp.ErrorMessage)
	}
	if err != nil {
		return nil, err
	}
	for _, d := range resp.Entries {
		entity := lists.Index(d.Entity, func(c kmsg.DescribeClientQuotasResponseEntryEntity) (string, *string) { return c.Type, c.Name })
		maps.Copy(entity, filter) // The response repeats what was sent.
		for _, v := range d.Values {
			all = append(all, Quota{entity, v.Key, v.Value})
		}
	}
	order := func(q Quota) string { return q.Entity.String() + "\x00" + q.Key }
	slices.SortStableFunc(all, func(a, b Quota) int { return cmp.Compare(order(a), order(b)) })
	return all, nil
}

// AlterQuotas sets an entity's quotas by key; a nil value deletes one.
func (a *Admin) AlterQuotas(ctx context.Context, entity QuotaEntity, values map[string]*float64, validateOnly bool) error {
	send := a.kadm.AlterClientQuotas
	if validateOnly {
		send = a.kadm.ValidateAlterClientQuotas
	}
	sent, err := a.escape(ctx).Entity(entity)
	if err != nil {
		return err
	}
	var entry kadm.AlterClientQuotaEntry
	for kind, name := range sent {
		entry.Entity = append(entry.Entity, kadm.ClientQuotaEntityComponent{Type: kind, Name: name})
	}
	for key, value := range values {
		entry.Ops = append(entry.Ops, kadm.AlterClientQuotaOp{Key: key, Value: deref(value), Remove: value == nil})
	}
	results, err := send(ctx, []kadm.AlterClientQuotaEntry{entry})
	for _, r := range results {
		if err == nil {
			err = withMessage(r.Err, r.ErrMessage)
		}
	}
	return err
}
