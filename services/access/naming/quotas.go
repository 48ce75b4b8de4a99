package naming

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/quota/clientquota"
)

// storedEntity returns a client's entity as the image has it.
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

// entityToStore resolves the entity of a quota that is being set.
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

// entityToFind resolves the entity of a quota that is looked up or deleted. The operator's entities are normally completed with
// tenantname.CompleteEntity. But if an earlier release has stored quotas under the incomplete entity, that one is meant, so that it can be deleted.
func (s *Scope) entityToFind(written tenantname.Entity) tenantname.Entity {
	meant, _ := s.resolverFor(inQuotaUsers).Entity(written) // An entity that cannot be resolved matches nothing.
	if s.prefix == "" && !s.hasQuotas(meant) {
		meant, _ = tenantname.CompleteEntity(meant)
	}
	return meant
}

func (x *Exchange) alterQuotas(q *kmsg.AlterClientQuotasRequest) {
	spelled := map[metadata.QuotaEntity]tenantname.Entity{}
	for _, entry := range q.Entries {
		written := tenantname.Entity{}
		for _, part := range entry.Entity {
			written[part.Type] = part.Name
		}
		meant := x.entityToFind(written)
		if slices.ContainsFunc(entry.Ops, func(op kmsg.AlterClientQuotasRequestEntryOp) bool { return !op.Remove }) {
			var err error
			meant, err = x.entityToStore(written)
			x.refuse(err)
		}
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

func (x *Exchange) describeQuotas(q *kmsg.DescribeClientQuotasRequest) {
	written := tenantname.Entity{}
	for _, c := range q.Components {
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

func matchTypeOf(name *string) kmsg.QuotasMatchType {
	if name == nil {
		return kmsg.QuotasMatchTypeDefault
	}
	return kmsg.QuotasMatchTypeExact
}
