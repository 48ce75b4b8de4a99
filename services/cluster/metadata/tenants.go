package metadata

import (
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/topicpolicy"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// TenantConfigs returns a tenant's keys and values as the operator has given them, which must not be changed. Tenants has them parsed.
func TenantConfigs(image Reader, name string) map[string]string {
	return image.Config(ResourceTenant, name)
}

// TenantConfigRecord sets one of TenantConfigs, or removes it for nil.
func TenantConfigRecord(name, key string, value *string) metarecord.Record {
	return ResourceTenant.record(name, key, value)
}

// Policy returns the rules of a tenant's topics, or of all topics for the empty prefix.
func Policy(image Reader, scope tenant.Prefix) topicpolicy.Stored {
	return image.Config(ResourcePolicy, topicpolicy.Resource(scope))
}

// PolicyRecord stores the encoded rule for a subject, or removes it for nil.
func PolicyRecord(scope tenant.Prefix, subject string, rule *string) metarecord.Record {
	return ResourcePolicy.record(topicpolicy.Resource(scope), subject, rule)
}

// BelongsTo reports whether the resource goes when a tenant is deleted. A topic's configs go with their topic.
func (r ConfigResource) BelongsTo(t *tenant.Tenant) bool {
	switch r.Type {
	case ResourceGroup, ResourceClientMetrics, ResourceShares:
		return t.Prefix.Owns(r.Name)
	case ResourceTenant:
		return r.Name == t.Name
	case ResourcePolicy:
		return r.Name == topicpolicy.Resource(t.Prefix)
	case ResourcePast:
		return r.Name == pastOf(t.Prefix)
	case ResourceMirror:
		return r.Name == mirror.TenantResource(t.Prefix) || r.Name == mirror.TrialResource(t.Prefix)
	default:
		return false
	}
}
