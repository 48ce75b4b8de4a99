package handler

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// DescribeClientQuotas lists the quotas in the metadata log. kafka-configs.sh calls it before it describes SCRAM users.

func (h *Handlers) describeClientQuotas(_ context.Context, r *Request, q *kmsg.DescribeClientQuotasRequest) (kmsg.Response, error) {
	if err := checkQuotaFilter(q); err != nil {
		return api.ErrorResponse(q, err), nil
	}
	resp := &kmsg.DescribeClientQuotasResponse{ErrorMessage: new(""), Entries: []kmsg.DescribeClientQuotasResponseEntry{}}
	listsAll := tenant.ListsAll(r.Conn.Tenant, &q.UnknownTags) || slices.ContainsFunc(q.Components, namesTenant)
	for entity, quotas := range h.Image().ClientQuotas() {
		if t := r.Conn.Tenant; !t.Owns(entity.User.Name) && !t.Owns(entity.ClientID.Name) {
			continue
		}
		if owner := cmp.Or(tenant.PrefixOf(entity.User.Name), tenant.PrefixOf(entity.ClientID.Name)); owner != "" && !listsAll {
			continue
		}
		parts := quotaParts(entity)
		maps.DeleteFunc(parts, func(_ string, name metadata.QuotaName) bool { return !name.Set })
		if !matchesQuotaFilter(q, parts) {
			continue
		}
		var entry kmsg.DescribeClientQuotasResponseEntry
		for _, kind := range slices.Sorted(maps.Keys(parts)) {
			part := kmsg.DescribeClientQuotasResponseEntryEntity{Type: kind}
			if !parts[kind].Default {
				part.Name = new(parts[kind].Name)
			}
			entry.Entity = append(entry.Entity, part)
		}
		for _, key := range slices.Sorted(maps.Keys(quotas)) {
			entry.Values = append(entry.Values, kmsg.DescribeClientQuotasResponseEntryValue{Key: key, Value: quotas[key]})
		}
		resp.Entries = append(resp.Entries, entry)
	}
	return resp, nil
}

// namesTenant reports whether a part of a filter asks for a tenant's user or client id.
func namesTenant(c kmsg.DescribeClientQuotasRequestComponent) bool {
	return c.Match != nil && tenant.PrefixOf(*c.Match) != ""
}

func quotaParts(e metadata.QuotaEntity) map[string]metadata.QuotaName {
	return map[string]metadata.QuotaName{"user": e.User, "client-id": e.ClientID, "ip": e.IP}
}

func checkQuotaFilter(q *kmsg.DescribeClientQuotasRequest) error {
	seen := map[string]bool{}
	for _, c := range q.Components {
		switch _, known := quotaParts(metadata.QuotaEntity{})[c.EntityType]; {
		case c.EntityType == "":
			return errcode.InvalidRequest.Errorf("Invalid empty entity type.")
		case seen[c.EntityType]:
			return errcode.InvalidRequest.Errorf("Entity type %s cannot appear more than once in the filter.", c.EntityType)
		case !known:
			return errcode.UnsupportedVersion.Errorf("Unsupported entity type %.100s", c.EntityType)
		case c.MatchType < kmsg.QuotasMatchTypeExact || c.MatchType > kmsg.QuotasMatchTypeAny:
			return errcode.InvalidRequest.Errorf("Unknown match type %d", c.MatchType)
		case (c.MatchType == kmsg.QuotasMatchTypeExact) != (c.Match != nil):
			return errcode.InvalidRequest.Errorf("An exact match needs a name, and other match types take none.")
		}
		seen[c.EntityType] = true
	}
	if seen["ip"] && len(seen) > 1 {
		return errcode.InvalidRequest.Errorf("An ip filter cannot be combined with a user or client-id filter.")
	}
	return nil
}

func matchesQuotaFilter(q *kmsg.DescribeClientQuotasRequest, parts map[string]metadata.QuotaName) bool {
	for _, c := range q.Components {
		part, ok := parts[c.EntityType]
		if !ok || c.MatchType == kmsg.QuotasMatchTypeDefault && !part.Default || c.Match != nil && (part.Default || part.Name != *c.Match) {
			return false
		}
	}
	return !q.Strict || len(parts) == len(q.Components)
}
