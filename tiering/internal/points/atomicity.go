package points

import (
	"fmt"
	"slices"

	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// A point is atomic if it has each transaction wholly or not at all, and no group's offset beyond the records. Trouble during the cut,
// such as a partition without a leader, is a doubt. A point with doubts is still written, and names the newest earlier point that had
// none. This file keeps that record for the cluster and for each tenant.

// Atomicity says whether a point is atomic for some of its topics.
type Atomicity struct {
	// Doubt says why it is not. Atomic is the newest point that is, which may be this one.
	Doubt  string `json:"doubt,omitempty"`
	Atomic ID     `json:"atomic,omitempty"`
}

// TenantAtomicity has a point's atomicity for each tenant. A tenant's transactions and groups reach only its own topics, so what
// another tenant lacks cannot tear them. The topics outside all tenants count as one tenant with the empty prefix.
type TenantAtomicity struct {
	ByPrefix map[tenant.Prefix]Atomicity `json:"by_prefix,omitempty"`
	Others   Atomicity                   `json:"others"`
}

func (t TenantAtomicity) of(prefix tenant.Prefix) Atomicity {
	if own, ok := t.ByPrefix[prefix]; ok {
		return own
	}
	return t.Others
}

// atomicity returns the point's atomicity for the whole cluster.
func (p *Point) atomicity() Atomicity { return Atomicity{Doubt: p.Doubt, Atomic: p.Atomic} }

func (p *Point) tenantAtomicity() TenantAtomicity {
	if p.Tenants == nil {
		return TenantAtomicity{Others: p.atomicity()}
	}
	return *p.Tenants
}

// atomicityFor returns the point's atomicity for a topic's tenant.
func (p *Point) atomicityFor(topic string) Atomicity {
	return p.tenantAtomicity().of(tenant.PrefixOf(topic))
}

// lastAtomic returns the newest atomic point of the cluster and of each tenant.
func (p *Point) lastAtomic() []ID {
	tenants := p.tenantAtomicity()
	ids := []ID{p.Atomic, tenants.Others.Atomic}
	for _, own := range tenants.ByPrefix {
		ids = append(ids, own.Atomic)
	}
	return ids
}

// doubt is a reason why a point is not atomic. It concerns all tenants if the topic is empty or internal.
type doubt struct {
	topic  string
	reason string
}

// judge sets the point's atomicity from its doubts. A tenant that no doubt concerns gets this point as its newest atomic one. Any other
// tenant keeps the one that it had in the parent.
func (p *Point) judge(parent *Point, doubts []doubt) {
	atomicityOf := func(reasons []string, before Atomicity) Atomicity {
		switch len(reasons) {
		case 0:
			return Atomicity{Atomic: p.ID}
		case 1:
			return Atomicity{Doubt: reasons[0], Atomic: before.Atomic}
		}
		return Atomicity{Doubt: fmt.Sprintf("%s (and %d more)", reasons[0], len(reasons)-1), Atomic: before.Atomic}
	}

	var all, common []string
	own := map[tenant.Prefix][]string{}
	for _, d := range doubts {
		all = append(all, d.reason)
		if d.topic == "" || internaltopic.Is(d.topic) {
			common = append(common, d.reason)
			continue
		}
		prefix := tenant.PrefixOf(d.topic)
		own[prefix] = append(own[prefix], d.reason)
	}
	cluster := atomicityOf(all, parent.atomicity())
	p.Doubt = cluster.Doubt
	p.Atomic = cluster.Atomic
	if len(all) == 0 {
		return
	}

	before := parent.tenantAtomicity()
	p.Tenants = &TenantAtomicity{ByPrefix: map[tenant.Prefix]Atomicity{}, Others: atomicityOf(common, before.Others)}
	if len(common) > 0 {
		// A tenant that was behind the others stays behind them, even if its own trouble is over.
		for prefix, earlier := range before.ByPrefix {
			p.Tenants.ByPrefix[prefix] = atomicityOf(common, earlier)
		}
	}
	for prefix, reasons := range own {
		p.Tenants.ByPrefix[prefix] = atomicityOf(slices.Concat(reasons, common), before.of(prefix))
	}
}
