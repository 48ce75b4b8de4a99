package acl

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

func TestQuotaAndTenantReportsAreConfined(t *testing.T) {
	slots.Parallel(t)
	c := start(t, map[string][]entry{"nobody": nil})
	views := map[string]*secured{"operator": c}
	prefixes := []string{}
	for _, name := range tenantNames {
		in, prefix := c.tenant(name)
		views[name] = in
		prefixes = append(prefixes, prefix)
		c.changeTenant(name + "/alter?request.rate=100000")
	}
	for name, in := range views {
		_, err := kadm.NewClient(in.client(superUser)).AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{
			{Entity: kadm.ClientQuotaEntity{{Type: "client-id"}}, Ops: []kadm.AlterClientQuotaOp{{Key: "controller_mutation_rate", Value: 100}}},
			{Entity: kadm.ClientQuotaEntity{{Type: "user"}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1e9}}},
		})
		testkit.Must(c.t, err)
		_, err = kadm.NewClient(in.client(superUser, kgo.ClientID(name+"-app"))).CreateTopic(t.Context(), 2, 1, nil, "orders")
		testkit.Must(c.t, err)
	}
	ask := func(client *kgo.Client, name string, q anyQuery) ([]byte, error) {
		q.Proposal = &report.Proposal{DefaultClientID: true, Quota: "request_percentage", Value: 1}
		result, err := report.Kind[anyQuery, json.RawMessage](name).Get(t.Context(), client, q)
		return fmt.Appendf(nil, "%s", result.Rows), err
	}
	operator := c.client(superUser)
	acme := views["acme"].client(superUser)
	nobody := views["acme"].client("nobody")
	for _, name := range []string{"throttles", "quota-history", "tenants", "tenant-usage", "bill"} {
		wait.For(c.t, "both tenants in the operator's "+name, func() bool {
			body, err := ask(operator, name, anyQuery{})
			testkit.Must(c.t, err)
			// The operator's default does not apply in tenants.
			return name == "quota-history" || bytes.Contains(body, []byte("acme")) && bytes.Contains(body, []byte("globex"))
		})
		body, err := ask(acme, name, anyQuery{})
		c.lacks(name, body, append(prefixes, "globex", "operator", "super.users")...)
		if !bytes.Contains(body, []byte("acme")) {
			t.Errorf("%s in a tenant: got %s and %v, want its own rows", name, body, err)
		}
		body, _ = ask(acme, name, anyQuery{TenantName: "globex", User: prefixes[1] + superUser})
		c.lacks(name, body, "globex")
		if _, err := ask(nobody, name, anyQuery{User: superUser}); errcode.Of(err) != errcode.ClusterAuthorizationFailed {
			t.Errorf("%s without rights: got %v, want CLUSTER_AUTHORIZATION_FAILED", name, err)
		}
	}
	own, err := report.Throttles.Get(t.Context(), nobody, report.ThrottlesQuery{})
	var got []string
	for _, row := range own.Rows {
		got = append(got, row.Clients+" on "+row.Entity)
	}
	slices.Sort(got)
	if want := []string{"tenant=acme on tenant=acme", `user="nobody" on user=<default>`}; !slices.Equal(got, want) {
		t.Errorf("a user without rights got %q and %v, want %q", got, err, want)
	}
	wait.For(c.t, "a mutation rate", func() bool {
		result, err := report.Throttles.Get(t.Context(), acme, report.ThrottlesQuery{ClientID: "acme-app"})
		testkit.Must(c.t, err)
		return slices.ContainsFunc(result.Rows, func(r report.Throttle) bool { return r.Quota == "controller_mutation_rate" && r.ClusterRate > 0 })
	})
}

func TestOnlyOperatorsChangeTenants(t *testing.T) {
	slots.Parallel(t)
	alter := right{acl.Alter, acl.Cluster}
	configs := right{acl.AlterConfigs, acl.Cluster}
	allow := func(rights ...right) []entry { return entries(kmsg.ACLPermissionTypeAllow, "", rights...) }
	c := start(t, map[string][]entry{"alter": allow(alter), "configs": allow(configs), "both": allow(alter, configs)})
	acme, _ := c.tenant("acme")
	for _, step := range []struct {
		in           *secured
		user         string
		validateOnly bool
		want         errcode.Code
	}{
		{c, "alter", false, errcode.ClusterAuthorizationFailed},
		{c, "configs", false, errcode.ClusterAuthorizationFailed},
		{acme, superUser, false, errcode.ClusterAuthorizationFailed},
		{c, "both", true, errcode.InvalidRequest},
		{c, "both", false, errcode.None},
		{c, "both", false, errcode.DuplicateResource},
	} {
		q := &kmsg.IncrementalAlterConfigsRequest{Version: 1, ValidateOnly: step.validateOnly, Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: 127, ResourceName: "initech", Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "action", Value: new("create")}},
		}}}
		if got := errcode.Code(step.in.ask(api.Broker, step.user, q).(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode); got != step.want {
			t.Errorf("user %s: got %s, want %s", step.user, got.Name(), step.want.Name())
		}
	}
}

// anyQuery has the fields of several reports, each of which ignores those of the others.
type anyQuery struct {
	User       string           `json:"user,omitempty"`
	TenantName string           `json:"tenant_name,omitempty"`
	Proposal   *report.Proposal `json:"proposal,omitempty"`
	report.Query
}
