package rules

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/internal/tenantlimit"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

func (w *world) limitedTenant(limits map[string]string) tenant.Prefix {
	w.t.Helper()
	records, err := w.m.tenants().Records("acme", tenant.Create, limits)
	if err != nil {
		w.t.Fatal(err)
	}
	w.apply(Decision{Records: records})
	return w.m.image.Tenants().Named("acme").Prefix
}

func TestEntriesOfOneRequestShareALimit(t *testing.T) {
	w := newWorld(t, nil)
	p := w.limitedTenant(map[string]string{"max.users": "2"})
	upsert := func(mechanism int8, names ...string) (codes []string) {
		req := &kmsg.AlterUserSCRAMCredentialsRequest{}
		for _, name := range names {
			req.Upsertions = append(req.Upsertions, kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
				Name: name, Mechanism: mechanism, Iterations: 4096, SaltedPassword: []byte("x"),
			})
		}
		for _, r := range w.apply(w.decideFor(req, "User:admin")).(*kmsg.AlterUserSCRAMCredentialsResponse).Results {
			codes = append(codes, errcode.Code(r.ErrorCode).Name())
		}
		return codes
	}
	for mechanism := range int8(2) {
		got := fmt.Sprint(upsert(mechanism+1, p.Add("a"), p.Add("b"), p.Add("c"), "operator"))
		if want := "[NONE NONE POLICY_VIOLATION NONE]"; got != want {
			t.Errorf("mechanism %d: got %s, want %s", mechanism+1, got, want)
		}
	}
}

func TestTokensWithinATenantsLimits(t *testing.T) {
	w := newWorld(t, map[string]string{"delegation.token.secret.key": "secret"})
	owner := w.limitedTenant(map[string]string{"max.tokens": "1", "max.metadata.bytes": "1000"}).AddToPrincipal("User:a")
	for _, c := range []struct {
		renewer string
		want    errcode.Code
	}{{strings.Repeat("x", 2000), errcode.PolicyViolation}, {"b", errcode.None}, {"b", errcode.PolicyViolation}} {
		req := &kmsg.CreateDelegationTokenRequest{Renewers: []kmsg.CreateDelegationTokenRequestRenewer{{PrincipalType: "User", PrincipalName: c.renewer}}}
		if got := errcode.Code(w.apply(w.decideFor(req, owner)).(*kmsg.CreateDelegationTokenResponse).ErrorCode); got != c.want {
			t.Errorf("renewer %.10s: got %s, want %s", c.renewer, got.Name(), c.want.Name())
		}
	}
}

func TestTopicConfigsCountAsMetadataBytes(t *testing.T) {
	w := newWorld(t, nil)
	w.up(1)
	p := w.limitedTenant(map[string]string{"max.metadata.bytes": "1000"})
	const key = "leader.replication.throttled.replicas"
	long := strings.Repeat("0:1,", 300) + "0:1"
	if got := w.create(newTopic(p.Add("large"), 1, 1, key, long))[0]; errcode.Code(got.ErrorCode) != errcode.PolicyViolation {
		t.Errorf("a topic with a large config: got %+v, want POLICY_VIOLATION", got)
	}
	w.mustCreate(newTopic(p.Add("small"), 1, 1))
	req := &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: p.Add("small"),
		Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: key, Value: &long}},
	}}}
	if got := w.apply(w.m.alterConfigs(request{}, req)).(*kmsg.AlterConfigsResponse).Resources[0]; errcode.Code(got.ErrorCode) != errcode.PolicyViolation {
		t.Errorf("a large config for an existing topic: got %+v, want POLICY_VIOLATION", got)
	}
}

func TestRewritingLargeEntriesIsLimited(t *testing.T) {
	w := newWorld(t, nil)
	p := w.limitedTenant(map[string]string{"max.metadata.bytes": "100000"})
	timeoutMs := 50_000
	rewrite := func(group string) errcode.Code {
		timeoutMs++
		d, _ := w.m.Handle(&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: p.Add(group),
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "consumer.session.timeout.ms", Value: new(fmt.Sprint(timeoutMs))}},
		}}}, Caller{Principal: "User:a"})
		return errcode.Code(w.apply(d).(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode)
	}
	long := strings.Repeat("x", 30_000)
	accepted := 0
	for accepted < 100 && rewrite(long) == errcode.None {
		accepted++
	}
	if small := rewrite("short"); accepted != 7 || small != errcode.None {
		t.Errorf("got %d large writes and %s for a small one, want 7 and NONE", accepted, small.Name())
	}
	w.advance(tenantlimit.RewriteTime)
	if rewrite(long) != errcode.None {
		t.Errorf("a large write is still refused after %s", tenantlimit.RewriteTime)
	}
}
