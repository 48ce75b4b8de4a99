package diagnose

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
)

// fitForProduction has three processes of each kind. The gateways come first, and then the nodes and the controllers.
func fitForProduction() *facts {
	f := &facts{now: time.Unix(1e9, 0), usesTiering: true}
	nextYear := report.Validity{CertificateExpiry: f.now.AddDate(1, 0, 0)}
	for _, kind := range []string{gatewayKind, report.NodeKind, report.ControllerKind, coordinatorKind, tieringKind} {
		f.services = append(f.services, report.Service{Kind: kind, KeepsPoints: kind == tieringKind})
		for id := range int32(3) {
			p := report.Process{Kind: kind, ID: id, Described: true, EnforcesACLs: kind == gatewayKind}
			p.Setup = report.Setup{Version: "1.0.0", Zone: fmt.Sprint(id), Validity: nextYear}
			if kind == gatewayKind {
				p.Listeners = []report.ListenerSetup{
					{Name: "PUBLIC", Address: "kafka:9092", Validity: nextYear, Authenticates: true},
					{Name: "LOCAL", Address: "localhost:9093", IsOwn: true, IsLocal: true},
				}
			}
			f.processes = append(f.processes, p)
		}
	}
	partition := kafkaadmin.Partition{Leader: 1, Replicas: []int32{0, 1, 2}, ISR: []int32{0, 1, 2}}
	f.topics = []kafkaadmin.Topic{{Name: "orders", ReplicationFactor: 3, Partitions: []kafkaadmin.Partition{partition}}}
	f.settings = []report.Setting{{Name: "default.replication.factor", Value: "3"}, {Name: "min.insync.replicas", Value: "2"}}
	f.tenantUsage = []report.Usage{{Tenant: "acme", Key: "max.connections", Limit: 10}, {Tenant: "acme", Key: "request.rate"}}
	f.recovery = []report.RecoveryState{{IntervalMs: 60_000, Newest: f.now, NewestAtomic: f.now}}
	return f
}

func TestTheChecklist(t *testing.T) {
	for name, c := range map[string]struct {
		change            func(*facts)
		plain, production string
	}{
		"nothing wrong":             {func(*facts) {}, "", ""},
		"two replicas":              {func(f *facts) { f.topics[0].ReplicationFactor = 2 }, "", "warning few-replicas"},
		"one replica by default":    {func(f *facts) { f.settings[0].Value = "1" }, "", "warning few-replicas"},
		"a low minimum":             {func(f *facts) { f.settings[1].Value = "1" }, "", "warning low-min-isr"},
		"one gateway":               {func(f *facts) { f.processes = f.processes[2:] }, "", "warning few-processes"},
		"a node without a zone":     {func(f *facts) { f.processes[3].Zone = "" }, "", "warning few-zones"},
		"two controllers in a zone": {func(f *facts) { f.processes[6].Zone = "1" }, "", "warning few-zones"},
		"plaintext":                 {func(f *facts) { f.processes[3].PlaintextAddress = "a:1" }, "info open-port", "warning open-port"},
		"no logins":                 {func(f *facts) { f.processes[0].Listeners[0].Authenticates = false }, "", "warning open-listener"},
		"no TLS":                    {func(f *facts) { f.processes[0].Listeners[0].CertificateExpiry = time.Time{} }, "", "warning open-listener"},
		"no authorizer":             {func(f *facts) { f.processes[0].EnforcesACLs = false }, "", "warning open-access"},
		"an anonymous super user":   {func(f *facts) { f.processes[0].TrustsAnonymous = true }, "", "warning open-access"},
		"an ACL for a hidden host":  {func(f *facts) { f.aclsBehindBalancer = []kafkaadmin.ACL{{Host: "10.0.0.0/8"}} }, "warning hidden-clients", "warning hidden-clients"},
		"no recovery points":        {func(f *facts) { f.services[4].KeepsPoints = false }, "", "warning no-recovery-points"},
		"an unlimited tenant":       {func(f *facts) { f.tenantUsage[0].Limit = 0 }, "", "warning tenant-unlimited"},
		"an older node":             {func(f *facts) { f.processes[3].Version = "" }, "", "warning mixed-versions"},
		"a zone's load balancer":    {func(f *facts) { f.processes[0].Listeners[0].Address = "kafka-a:9092" }, "", ""},
		"beside the load balancer": {func(f *facts) {
			f.processes[0].Listeners[0].Address = "10.0.0.4:9092"
			f.processes[0].Listeners[0].IsOwn = true
		}, "warning bypasses-balancer", "warning bypasses-balancer"},
	} {
		for production, want := range map[bool]string{false: c.plain, true: c.production} {
			f := fitForProduction()
			f.Production = production
			c.change(f)
			got := strings.Join(lists.Map(judge(f), func(x Finding) string { return string(x.Severity) + " " + x.Check }), ", ")
			if got != want {
				t.Errorf("%s, for production %t: got %q, want %q", name, production, got, want)
			}
		}
	}
}
