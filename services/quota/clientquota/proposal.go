package clientquota

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// SlotLength is the resolution of a History.
const SlotLength = 10 * time.Second

// Proposal is a quota that is not set yet, with stored names.
type Proposal struct {
	Entity metadata.QuotaEntity
	Quota  string
	Value  float64
}

// Propose validates the proposal of a client in a tenant, or in none.
func Propose(p *report.Proposal, in tenant.Prefix) (Proposal, error) {
	if p == nil || p.User == nil && p.ClientID == nil && !p.DefaultUser && !p.DefaultClientID {
		return Proposal{}, errcode.InvalidRequest.Errorf("A dry run needs a quota for a user or a client id.")
	}
	part := func(name *string, isDefault bool) metadata.QuotaName {
		switch {
		case name != nil:
			return Named(in.Add(*name))
		case isDefault && in != "":
			return Named(string(in))
		}
		return metadata.QuotaName{Set: isDefault, Default: isDefault}
	}
	out := Proposal{metadata.QuotaEntity{User: part(p.User, p.DefaultUser), ClientID: part(p.ClientID, p.DefaultClientID)}, p.Quota, p.Value}
	return out, out.Check()
}

// Check reports whether the proposal can have a dry run.
func (p Proposal) Check() error {
	if keys := []string{ProducerByteRate, ConsumerByteRate, RequestPercentage}; !slices.Contains(keys, p.Quota) {
		return errcode.InvalidRequest.Errorf("Usage is not recorded for %.100q; expected one of %s.", p.Quota, strings.Join(keys, ", "))
	}
	return Check(p.Entity, p.Quota, p.Value)
}

// MergeThrottles sorts the rows of several gateways, and sums their mutation rates, which the allocator does not see.
func MergeThrottles(rows []report.Throttle) {
	sums := map[string]float64{}
	for _, t := range rows {
		if t.Quota == ControllerMutationRate {
			sums[t.Clients] += t.Rate
		}
	}
	for i, t := range rows {
		if t.Quota == ControllerMutationRate {
			rows[i].ClusterRate = sums[t.Clients]
		}
	}
	slices.SortStableFunc(rows, func(a, b report.Throttle) int {
		return cmp.Or(b.LastThrottled.Compare(a.LastThrottled), cmp.Compare(a.Clients, b.Clients), cmp.Compare(a.Quota, b.Quota))
	})
}
