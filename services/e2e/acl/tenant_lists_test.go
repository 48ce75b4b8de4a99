package acl

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

// listsPassword reports whether a user is in the answer to a request for some users, or for all.
func (c *secured) listsPassword(on api.Listeners, user string, asked ...string) bool {
	req := new(kmsg.DescribeUserSCRAMCredentialsRequest)
	for _, name := range asked {
		req.Users = append(req.Users, kmsg.DescribeUserSCRAMCredentialsRequestUser{Name: name})
	}
	results := c.ask(on, superUser, req).(*kmsg.DescribeUserSCRAMCredentialsResponse).Results
	return slices.ContainsFunc(results, func(r kmsg.DescribeUserSCRAMCredentialsResponseResult) bool {
		return r.User == user && len(r.CredentialInfos) > 0
	})
}

// listsQuota reports whether a user is in the answer to a filter.
func (c *secured) listsQuota(user string, filter ...kmsg.DescribeClientQuotasRequestComponent) bool {
	entries := c.must(superUser, &kmsg.DescribeClientQuotasRequest{Components: filter}).(*kmsg.DescribeClientQuotasResponse).Entries
	return slices.ContainsFunc(entries, func(e kmsg.DescribeClientQuotasResponseEntry) bool { return *e.Entity[0].Name == user })
}

// Strimzi's User Operator deletes the password and the quotas of every user in these lists whom it does not manage.
func TestTheOperatorsListsLeaveOutTenantsUsersInCI(t *testing.T) {
	slots.Parallel(t)
	c := start(t, nil)
	acme, prefix := c.tenant("acme")
	stored := prefix + "shop"
	for _, in := range []*secured{acme, c} {
		in.must(superUser, passwordFor("shop", password))
		in.must(superUser, latest(kmsg.AlterClientQuotas).with(values{"Type": "user", "Name": "shop", "Key": "producer_byte_rate", "Value": 1}).request(names{}))
	}
	anyUser := kmsg.DescribeClientQuotasRequestComponent{EntityType: "user", MatchType: kmsg.QuotasMatchTypeAny}
	wait.For(t, "the operator's own user to be listed", func() bool {
		return c.listsQuota("shop", anyUser) && c.listsPassword(api.Broker, "shop") && c.listsPassword(api.Controller, "shop")
	})

	for _, on := range []api.Listeners{api.Broker, api.Controller} {
		if c.listsPassword(on, stored) {
			t.Errorf("listener %v: the list of all passwords has the tenant's user, want it left out", on)
		}
	}
	if c.listsQuota(stored) || c.listsQuota(stored, anyUser) {
		t.Error("a list of all quotas has the tenant's user, want it left out")
	}
	for _, name := range []string{stored, "@acme/shop"} {
		if !c.listsPassword(api.Broker, name, name) || !c.listsQuota(name, kmsg.DescribeClientQuotasRequestComponent{EntityType: "user", Match: &name}) {
			t.Errorf("a request for %s lacks its password or its quota, want both", name)
		}
	}
	if !acme.listsPassword(api.Broker, "shop") || !acme.listsQuota("shop", anyUser) {
		t.Error("the tenant's own lists lack its user, want it in both")
	}

	admin := kafkaadmin.New(c.client(superUser))
	credentials, err := admin.Credentials(wait.Context(t))
	testkit.Must(t, err)
	if !slices.ContainsFunc(credentials, func(c kafkaadmin.Credential) bool { return c.User == stored }) {
		t.Errorf("the commands get the credentials %v, want those of %s too", credentials, stored)
	}
	quotas, err := admin.Quotas(wait.Context(t), nil)
	testkit.Must(t, err)
	if !slices.ContainsFunc(quotas, func(q kafkaadmin.Quota) bool { return *q.Entity["user"] == stored }) {
		t.Errorf("the commands get the quotas %v, want those of %s too", quotas, stored)
	}
}
