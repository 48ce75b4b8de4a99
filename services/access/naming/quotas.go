package naming

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/quota/clientquota"
)

// This file resolves tenants' names in AlterClientQuotas and DescribeClientQuotas. An entity is whom a quota is for: a user, a client id,
// both, or an address. It appears here in three forms:
//   - Written is what the client has sent, such as user=@acme/alice.
//   - Meant is the entity with resolved names, which replaces the written one in the request: user=_t4k3x9q-alice for the operator, and
//     user=alice for a client of acme.
//   - Stored is the entity's key in the image, which has the tenant's prefix whoever the client is.
//
// Gateways find a tenant's quota only if its user and its client id, where it has them, both have the tenant's prefix. The bare prefix
// stands for the default. So the operator's entities are also completed: user=@acme/alice with client-id=app gets the prefix on app too.
// An entity that lacks such a prefix is incomplete.

// storedEntity returns the key under which the image has an entity of this client. For a tenant's client, it adds the tenant's prefix to
// each name, and turns the default (a nil name) into the bare prefix.
func (s *Scope) storedEntity(e tenantname.Entity) metadata.QuotaEntity {
	part := func(kind string) metadata.QuotaName {
		switch name, isSet := e[kind]; {
		case !isSet:
			return metadata.QuotaName{}
		case name != nil:
			return clientquota.Named(s.prefix.Add(*name))
		case s.prefix != "":
			return clientquota.Named(string(s.prefix))
		}
		return clientquota.Default()
	}
	return metadata.QuotaEntity{User: part(tenantname.UserPart), ClientID: part(tenantname.ClientIDPart), IP: part("ip")}
}

func (s *Scope) hasQuotas(e tenantname.Entity) bool {
	return len(s.image.ClientQuota(s.storedEntity(e))) > 0
}

// entityToStore returns the meant entity for a quota that is being set. A quota for a new entity is refused if its user's name has two
// meanings. Only the operator's entities are completed, because all names of a tenant's client get the prefix anyway.
func (s *Scope) entityToStore(written tenantname.Entity) (tenantname.Entity, error) {
	meant, err := s.resolverFor(inQuotaUsers).Entity(written)
	if user := written[tenantname.UserPart]; err == nil && user != nil && !s.hasQuotas(written) {
		err = s.checkUnambiguous(inQuotaUsers, *user)
	}
	if err != nil || s.prefix != "" {
		return meant, err
	}
	return tenantname.CompleteEntity(meant)
}

// entityToFind returns the meant entity for a quota that is looked up or deleted. The operator's entities are normally completed. But an
// earlier release may have stored quotas under the incomplete entity. That entity is then returned, so that its quotas can be deleted.
func (s *Scope) entityToFind(written tenantname.Entity) tenantname.Entity {
	meant, _ := s.resolverFor(inQuotaUsers).Entity(written) // An entity that cannot be resolved matches nothing.
	if s.prefix == "" && !s.hasQuotas(meant) {
		meant, _ = tenantname.CompleteEntity(meant)
	}
	return meant
}

// alterQuotas replaces each written entity of the request with the meant one, and has the written ones put back into the response.
func (x *Exchange) alterQuotas(q *kmsg.AlterClientQuotasRequest) {
	// spelled has the written entity for each stored one, because the client looks for its results under the names that it has sent.
	spelled := map[metadata.QuotaEntity]tenantname.Entity{}
	for _, entry := range q.Entries {
		written := tenantname.Entity{}
		for _, part := range entry.Entity {
			written[part.Type] = part.Name
		}
		meant := x.entityToFind(written)
		// An entry that sets a value must resolve without an error. One that only removes values may name anything.
		if slices.ContainsFunc(entry.Ops, func(op kmsg.AlterClientQuotasRequestEntryOp) bool { return !op.Remove }) {
			var err error
			meant, err = x.entityToStore(written)
			x.refuse(err)
		}
		// Two ways to write one entity, such as @acme/alice and _t4k3x9q-alice, could not both be restored in the response.
		if other, seen := spelled[x.storedEntity(meant)]; seen && x.storedEntity(other) != x.storedEntity(written) {
			x.refuse(errcode.InvalidRequest.Errorf("An entity appears in two spellings; expected one in a request."))
		}
		spelled[x.storedEntity(meant)] = written
		for i, part := range entry.Entity {
			entry.Entity[i].Name = meant[part.Type]
		}
	}
	x.restore = func(resp kmsg.Response) {
		for _, entry := range resp.(*kmsg.AlterClientQuotasResponse).Entries {
			meant := tenantname.Entity{}
			for _, part := range entry.Entity {
				meant[part.Type] = part.Name
			}
			for i, part := range entry.Entity {
				if name, isSet := spelled[x.storedEntity(meant)][part.Type]; isSet {
					entry.Entity[i].Name = name
				}
			}
		}
	}
}

// describeQuotas resolves the names in the request's filter, and has the written ones put back into the response.
func (x *Exchange) describeQuotas(q *kmsg.DescribeClientQuotasRequest) {
	written := tenantname.Entity{}
	for _, c := range q.Components {
		// Only a component that asks for one name, or for the default, is a part of an entity. Those that match any name stay as they
		// are.
		if c.MatchType == matchTypeOf(c.Match) {
			written[c.EntityType] = c.Match
		}
	}
	meant := x.entityToFind(written)
	for i, c := range q.Components {
		if name, isSet := meant[c.EntityType]; isSet {
			q.Components[i].Match = name
			q.Components[i].MatchType = matchTypeOf(name)
		}
	}
	x.restore = func(resp kmsg.Response) {
		for _, entry := range resp.(*kmsg.DescribeClientQuotasResponse).Entries {
			for i, part := range entry.Entity {
				if name, isSet := written[part.Type]; isSet {
					entry.Entity[i].Name = name
				}
			}
		}
	}
}

// matchTypeOf returns the match type that asks for exactly this name, or for the default if the name is nil.
func matchTypeOf(name *string) kmsg.QuotasMatchType {
	if name == nil {
		return kmsg.QuotasMatchTypeDefault
	}
	return kmsg.QuotasMatchTypeExact
}
