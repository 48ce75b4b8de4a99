package kafkaadmin

import (
	"cmp"
	"context"
	"errors"
	"time"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// MirroredTenants returns the tenants that a link copies or has copied, or for "" those of all links and the fenced ones. A name
// selects one. There are none for a client that is not the operator, and in Apache Kafka.
func (a *Admin) MirroredTenants(ctx context.Context, link, name string) ([]report.MirroredTenant, error) {
	result, err := report.MirroredTenants.Get(ctx, a.client, report.MirroredTenantsQuery{Link: link, TenantName: name})
	if errors.Is(err, report.ErrUnsupported) || errcode.Of(err) == errcode.ClusterAuthorizationFailed {
		return nil, nil
	}
	return result.Rows, err
}

// TenantPrefix returns the prefix of a tenant.
func (a *Admin) TenantPrefix(ctx context.Context, name string) (tenant.Prefix, error) {
	result, err := report.Tenants.Get(ctx, a.client, report.TenantQuery{TenantName: name})
	if err != nil {
		return "", err
	}
	for _, t := range result.Rows {
		if p := tenant.PrefixOf(t.Configs[tenant.PrefixKey]); t.Name == name && p != "" {
			return p, nil
		}
	}
	return "", errcode.ResourceNotFound.Errorf("there is no tenant %.100q, or only the operator may name it", name)
}

// WithTenants replaces the changes of the topics of whole tenants by one change of each tenant, which also one without topics gets.
func WithTenants(changes, tenants []mirror.Change) (all []mirror.Change) {
	wholes := map[tenant.Prefix]mirror.Change{}
	for _, c := range tenants {
		c.Topics = map[string]mirror.Change{}
		c.Dropped = map[string]mirror.Change{}
		wholes[c.Tenant] = c
		all = append(all, c)
	}
	for _, c := range changes {
		switch whole, isPart := wholes[tenant.PrefixOf(c.Topic)]; {
		case !isPart:
			all = append(all, c)
		case c.Action == mirror.Drop:
			whole.Dropped[c.Topic] = c
		default:
			whole.Topics[c.Topic] = c
		}
	}
	return all
}

// TenantRounds returns a round for each of the links that copy tenants. That of a link which does not answer says so, and has no age.
func (a *Admin) TenantRounds(ctx context.Context, links []report.MirrorLink) []report.Round {
	return lists.Pick(links, func(l report.MirrorLink) (report.Round, bool) {
		if !l.CopiesTenants() {
			return report.Round{}, false
		}
		rounds, err := a.LinkRounds(ctx, l.Name)
		if len(rounds) == 0 {
			return report.Round{Link: l.Name, AgeMs: -1, Error: cmp.Or(err, errors.New("the link was deleted")).Error()}, true
		}
		return rounds[0], true
	})
}

// Standbys is report.Standbys as of now.
func Standbys(rounds []report.Round, tenants []report.MirroredTenant, mirrors []Mirror) []report.Standby {
	return report.Standbys(rounds, tenants, lists.Map(mirrors, func(m Mirror) report.Mirror { return m.Mirror }), time.Now())
}
