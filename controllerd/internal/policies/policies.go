// Package policies stores the rules that topics must keep. Package rules enforces them.
//
// It is pure. A scope is the prefix of a tenant, or empty for the cluster.
package policies

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/access/naming"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/topicpolicy"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Logger receives events for operators; *slog.Logger implements it.
type Logger interface {
	Info(msg string, args ...any)
}

// Table keeps the rules that it has compiled.
type Table struct{ compiled topicpolicy.Cache }

// New returns an empty table.
func New() *Table { return &Table{compiled: topicpolicy.Cache{}} }

// Of returns the rules of a scope, in a list of the caller's own.
func (all *Table) Of(image *metadata.Image, scope tenant.Prefix) []*topicpolicy.Compiled {
	return all.compiled.Rules(metadata.Policy(image, scope))
}

// Change sets or removes one rule; see topicpolicy.Request.
func (all *Table) Change(image *metadata.Image, r *kmsg.IncrementalAlterConfigsRequestResource, logger Logger) ([]metarecord.Record, error) {
	scope, whose, err := scopeOf(image, r.ResourceName)
	if err != nil {
		return nil, err
	}
	subject, text, err := topicpolicy.ParseRequest(r)
	if err != nil {
		return nil, err
	}
	if isRemoval := text == ""; isRemoval {
		if metadata.Policy(image, scope)[subject] == "" {
			return nil, errcode.ResourceNotFound.Errorf("%s has no rule for %.100q", whose, subject)
		}
		logger.Info("changing a topic policy", "of", whose, "subject", subject, "rule", "none")
		return []metarecord.Record{metadata.PolicyRecord(scope, subject, nil)}, nil
	}
	rule, err := topicpolicy.Decode(text)
	if err != nil {
		return nil, errcode.InvalidConfig.Errorf("%v", err)
	}
	if err := naming.CheckPolicy(rule.Rule, all.Of(image, scope)); err != nil {
		return nil, err
	}
	logger.Info("changing a topic policy", "of", whose, "subject", rule.Subject, "rule", rule.Encode())
	return []metarecord.Record{metadata.PolicyRecord(scope, rule.Subject, new(rule.Encode()))}, nil
}

// scopeOf returns the scope of a tenant's name, or the cluster's for the empty name, and what messages call it.
func scopeOf(image *metadata.Image, tenantName string) (scope tenant.Prefix, whose string, _ error) {
	if tenantName == "" {
		return "", "the cluster", nil
	}
	t := image.Tenants().Named(tenantName)
	if t == nil {
		return "", "", errcode.ResourceNotFound.Errorf("there is no tenant %.100q", tenantName)
	}
	return t.Prefix, "tenant " + t.Name, nil
}

// ForNewTenant returns the records of the rules that a tenant starts with.
func ForNewTenant(p tenant.Prefix) (records []metarecord.Record) {
	for _, rule := range topicpolicy.ForNewTenants() {
		records = append(records, metadata.PolicyRecord(p, rule.Subject, new(rule.Encode())))
	}
	return records
}
