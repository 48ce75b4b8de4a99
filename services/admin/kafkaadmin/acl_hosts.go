package kafkaadmin

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/acl"
)

// ShowClients is the advice for a cluster whose load balancer hides the clients' addresses.
const ShowClients = "add proxy.protocol.sources with the load balancer's IP address to the settings in cluster.yaml, " +
	"and run 'chancery deploy --dir DIR --execute'"

// NamesHost reports whether the rule depends on a client's address.
func (r ACL) NamesHost() bool {
	if network, err := netip.ParsePrefix(r.Host); err == nil {
		return network.Bits() > 0
	}
	return r.Host != "" && r.Host != acl.Wildcard
}

// HostACLs returns the rules that depend on a client's address, the tenants' too. It is for the operator of Chancery.
func (a *Admin) HostACLs(ctx context.Context) ([]ACL, error) {
	own, err := a.ACLs(ctx)
	if errors.Is(err, kerr.SecurityDisabled) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	ofTenants, err := a.TenantACLs(ctx, "", ACL{})
	return lists.Filter(slices.Concat(own, ofTenants), ACL.NamesHost), err
}

// CheckHosts refuses rules for hosts where the gateways see only the address of their load balancer. A denial would stop nobody there,
// and a permission would be for nobody or for all.
func (a *Admin) CheckHosts(ctx context.Context, rules ...ACL) Objection {
	i := slices.IndexFunc(rules, ACL.NamesHost)
	if i < 0 {
		return Objection{}
	}
	ctx, cancel := context.WithTimeout(ctx, detailTimeout)
	defer cancel()
	hiding, err := report.HiddenClients.Get(ctx, a.client, report.Query{})
	switch {
	case errors.Is(err, report.ErrUnsupported):
	case err != nil:
		return Objection{Warning: fmt.Errorf("cannot tell whether the gateways see the clients' addresses, which an ACL for a host needs: %w", err)}
	case len(hiding.Rows) > 0:
		const text = "an ACL for the host %s would not hold, because the gateways see only the address of the load balancer: the operator must first %s"
		return Objection{Refusal: fmt.Errorf(text, rules[i].Host, ShowClients)}
	}
	return Objection{}
}
