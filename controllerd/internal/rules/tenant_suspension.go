package rules

import (
	"slices"
	"strconv"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// suspenders are the services that enforce a suspension.
func suspenders() []metadata.ServiceKind {
	return []metadata.ServiceKind{metadata.Gateway, metadata.Coordinator}
}

// changeSuspension checks a tenant's new suspension, and returns the record of its end.
func (m *Manager) changeSuspension(t *tenant.Tenant) ([]metarecord.Record, error) {
	var was tenant.Suspension
	if old := m.image.Tenants().Named(t.Name); old != nil {
		was = old.Suspension
	}
	switch t.Suspension {
	case was:
		return nil, nil
	case "":
		return []metarecord.Record{pastRecord(t.Prefix, metadata.ResumedKey, new(strconv.FormatInt(m.now.UnixMilli(), 10)))}, nil
	default:
		return nil, metadata.RequireAll(m.image, metadata.SuspendsTenants, "enforce a suspension", suspenders()...)
	}
}

func pastRecord(p tenant.Prefix, key string, value *string) metarecord.Record {
	return &metarecord.ConfigRecord{ResourceType: int8(metadata.ResourcePast), ResourceName: metadata.PastOf(p), Name: key, Value: value}
}

// checkHeedsSuspensions keeps out an instance that would serve a suspended tenant, or let its offsets expire.
func (m *Manager) checkHeedsSuspensions(r *metarecord.RegisterServiceRecord) error {
	s := metadata.Service{Kind: metadata.ServiceKind(r.Kind)}
	for _, e := range r.EndPoints {
		s.Endpoints = append(s.Endpoints, metadata.Endpoint{Name: e.Name})
	}
	if !slices.Contains(suspenders(), s.Kind) || s.Supports(metadata.SuspendsTenants) {
		return nil
	}
	for _, t := range m.image.Tenants().All() {
		if t.Suspension != "" {
			return errcode.PolicyViolation.Errorf("%s %d is too old to enforce the suspension of tenant %s; upgrade it, or resume the tenant",
				s.Kind, r.ID, t.Name)
		}
	}
	return nil
}
