package report

import (
	"net/url"

	"chancery.example/chancery.git/services/extensions/topicpolicy"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// The admin port takes the queries of some reports as the parameters of a URL.

const tenantParameter, fromParameter, toParameter, ruleParameter = "tenant", "from", "to", "rule"

// AdminQuerier is a query that the admin port takes.
type AdminQuerier interface {
	Querier
	Parameters() url.Values
}

// Parameters implements AdminQuerier.
func (q TenantQuery) Parameters() url.Values { return url.Values{tenantParameter: {q.TenantName}} }

// ParseTenantQuery reverses Parameters.
func ParseTenantQuery(v url.Values) (TenantQuery, error) {
	return TenantQuery{TenantName: v.Get(tenantParameter)}, nil
}

// Parameters implements AdminQuerier. The admin port has no InUse.
func (q UsageQuery) Parameters() url.Values { return url.Values{tenantParameter: {q.TenantName}} }

// ParseUsageQuery reverses Parameters.
func ParseUsageQuery(v url.Values) (UsageQuery, error) {
	return UsageQuery{TenantName: v.Get(tenantParameter)}, nil
}

// Parameters implements AdminQuerier.
func (q BillQuery) Parameters() url.Values {
	return url.Values{tenantParameter: {q.TenantName}, fromParameter: {q.From}, toParameter: {q.To}}
}

// ParseBillQuery reverses Parameters.
func ParseBillQuery(v url.Values) (BillQuery, error) {
	return BillQuery{TenantName: v.Get(tenantParameter), From: v.Get(fromParameter), To: v.Get(toParameter)}, nil
}

// Parameters implements AdminQuerier.
func (q ViolationsQuery) Parameters() url.Values {
	v := url.Values{tenantParameter: {q.TenantName}}
	if q.Rule != nil {
		v.Set(ruleParameter, q.Rule.Encode())
	}
	return v
}

// ParseViolationsQuery reverses Parameters.
func ParseViolationsQuery(v url.Values) (ViolationsQuery, error) {
	q := ViolationsQuery{TenantName: v.Get(tenantParameter)}
	if text := v.Get(ruleParameter); text != "" {
		rule, err := topicpolicy.Decode(text)
		if err != nil {
			return q, errcode.InvalidRequest.Errorf("%v", err)
		}
		q.Rule = &rule.Rule
	}
	return q, nil
}
