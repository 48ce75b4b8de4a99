package kafkaadmin

import (
	"context"
	"errors"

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
	parts := map[tenant.Prefix]map[string]mirror.Change{}
	for _, c := range tenants {
		c.Topics = map[string]mirror.Change{}
		parts[c.Tenant] = c.Topics
		all = append(all, c)
	}
	for _, c := range changes {
		if topics := parts[tenant.PrefixOf(c.Topic)]; topics != nil {
			topics[c.Topic] = c
		} else {
			all = append(all, c)
		}
	}
	return all
}
