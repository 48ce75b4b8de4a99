package diagnose

import (
	"strings"
	"testing"
	"time"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/tenant"
)

func TestFindingsShowTenantsNames(t *testing.T) {
	tenants := tenantname.NewTenants(func() map[string]tenant.Prefix { return map[string]tenant.Prefix{"acme": "_t0aaaaa-"} })
	got := judge(&facts{Options: Options{Tenants: tenants}, damages: []report.Damage{{TopicPartition: topicPartition{Topic: "_t0aaaaa-orders"}}}})
	if len(got) != 1 || !strings.HasPrefix(got[0].Proof[0], "@acme/orders:0") || got[0].Topics[0] != "_t0aaaaa-orders" {
		t.Errorf("got %+v, want the shown name in the proof, and the stored one among the topics", got)
	}
}

func TestAFindingBelongsToItsTenant(t *testing.T) {
	now := time.Now()
	throttle := func(entity string) report.Throttle { return report.Throttle{Entity: entity, LastThrottled: now} }
	for _, c := range []struct {
		asked Options
		want  int
	}{
		{Options{}, 4},
		{Options{Topics: []string{"_t0aaaaa-orders"}}, 3},
		{Options{Groups: []string{"_t0aaaaa-billing"}}, 3},
		{Options{Topics: []string{"_t0bbbbb-orders"}}, 0},
		{Options{Topics: []string{"orders"}}, 1},
	} {
		got := judge(&facts{
			Options: c.asked, now: now, prefixes: map[string]tenant.Prefix{"acme": "_t0aaaaa-", "globex": "_t0bbbbb-"},
			tenantUsage: []report.Usage{{Tenant: "acme", Key: "max.topics", Used: 1, Limit: 1}},
			throttles:   []report.Throttle{throttle("tenant=acme"), throttle(`user="_t0aaaaa-shop"`), throttle("user=<default>")},
		})
		if len(got) != c.want {
			t.Errorf("%+v: got %+v, want %d findings", c.asked, got, c.want)
		}
	}
}

func TestALimitsFindingSaysWhatClientsSee(t *testing.T) {
	for key, want := range map[string]string{"max.connections": "connections are closed", "max.topics": "POLICY_VIOLATION"} {
		got := judge(&facts{tenantUsage: []report.Usage{{Tenant: "acme", Key: key, Used: 9, Limit: 9}}})
		if len(got) != 1 || !strings.Contains(got[0].Cause, want) {
			t.Errorf("%s: got %+v, want one finding with %q", key, got, want)
		}
	}
}
