package clusterdir

import (
	"errors"
	"maps"
	"regexp"
	"testing"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/operations/clusterdir/plan"
)

const (
	addGold = "pools: {gold: {address: gold.test}}\nmachines:\n" +
		"  - {host: g1, zone: a, pool: gold, services: [storaged, gateway]}\n" +
		"  - {host: g2, zone: b, pool: gold, services: [storaged, gateway, coordinatord]}\n" +
		"  - {host: g3, zone: c, pool: gold, services: [storaged]}\n"
	allOfGold = `(?m)^.*gold.*\n`
)

func machinesWithGold(f folder) (m *machines, steps string) {
	m = runningMachines(f, thisVersion)
	m.site.Balancers["gold.test"] = plan.Balancer{Config: "global\n", Running: true}
	m.edit("machines:\n", addGold)
	return m, m.deploy(plan.Request{}, upgrade)
}

func (m *machines) wantRefusedPreview(w plan.Wishes, pattern string) {
	m.Helper()
	_, d, err := m.preview(plan.Request{}, w)
	if err == nil {
		err = d.Unconfirmed
	}
	m.want(errors.Join(err, errors.New("")).Error(), pattern)
}

func (f folder) wantNo(text, pattern string) {
	f.Helper()
	if regexp.MustCompile(pattern).MatchString(text) {
		f.Errorf("got %s\nwant no %s", text, pattern)
	}
}

func TestAPoolComesGrowsAndGoesWithoutTheOthers(t *testing.T) {
	m, steps := machinesWithGold(newFolder(t))
	m.want(steps, "Start storaged on g1, g2, g3.*\nReload HAProxy on gold.test\nWait")
	m.wantNo(steps, "Restart|kafka.test")
	m.want(string(m.files["g1/gateway.properties"]), `(?s)advertised.listeners=SASL_SSL://gold.test:9097,TENANTS://gold.test:9098.*node.pool=gold\n`)
	m.want(string(m.files["g3/storaged.properties"]), `node.pool=gold\n`)
	m.wantNo(string(m.files["g2/coordinatord.properties"])+string(m.files["m1/gateway.properties"]), "gold")
	m.want(m.site.Balancers["gold.test"].Config, "server g1 g1\n  server g2 g2\n")
	m.wantNo(string(m.files["haproxy-gold.cfg"]), "server m")
	m.wantNo(string(m.files["haproxy.cfg"]), "server g")
	m.want(m.deploy(plan.Request{}, plan.Wishes{}), "^$")

	m.edit(`(g3.*storaged)`, "$1, gateway")
	d := m.begin(plan.Request{}, plan.Wishes{})
	for _, s := range d.Steps {
		if s.Kind == plan.Spread && len(s.Processes) != 3 {
			t.Errorf("got a spread of %v, want only the three gateways of the pool", s.Processes)
		}
	}
	m.want(m.take(d.Steps, plan.Wishes{}), "Start gateway on g3\nReload HAProxy on gold.test\nLet the clients.*\nWait")
	m.write(d.Finish...)

	m.edit(allOfGold, "")
	m.site.Cluster.Pools = []report.Pool{{Name: "gold", StorageTenants: []string{"acme"}, GatewayTenants: []string{"shop"}, InternalTopics: true}}
	m.wantRefusedPreview(plan.Wishes{}, "(?s)acme storage.pool=default.*internal.topics.pool.*shop gateway.pool=default")
	m.site.Cluster.Pools = []report.Pool{{Name: "gold"}}
	steps = m.deploy(plan.Request{}, plan.Wishes{})
	m.want(steps, "(?s)^Note [^\n]*\nDrain storaged on g1, g2, g3.*Stop gateway on g3.*Unregister storaged on g3")
	m.wantNo(steps, "Restart|Reload")
	m.wantNo(string(m.files["haproxy-gold.cfg"]), ".")
}

func TestMistakesInPoolsAreRefused(t *testing.T) {
	m, _ := machinesWithGold(newFolder(t))
	for _, c := range [][3]string{
		{"(g3.*)pool: gold, ", "$1", "storaged on g3 is in the pool gold, and cluster.yaml puts it into default"},
		{"(g3.*)gold", "${1}glod", `pools has no "glod"`},
		{"pools:.*", "", `pools has no "gold"`},
		{"gold", "glod", "gateway on g1 is in the pool gold, and cluster.yaml puts it into glod"},
		{"host: m2", "pool: gold\n    host: m2", "storaged on m2 is in the pool default"},
		{"pool: gold, ", "", "no machine has 'pool: gold'"},
		{"address: gold.test", "", `pool "gold": address ""`},
		{"gold.test", "Kafka.test", "both have Kafka.test"},
		{"gold.test", "gold.test, balancers: [kafka.test]", "both have kafka.test"},
		{"pools: {", "pools: {default: {}, ", "needs no entry"},
		{"gold", "Gold", "1 to 63 of a-z"},
		{`(g3.*)storaged`, "${1}coordinatord", "runs neither"},
		{"(host: m[12])", "pool: gold\n    $1", "storaged runs on 2 of the machines without a pool"},
		{"$", "  node.pool: gold\n", "node.pool cannot be set"},
	} {
		f := folder{t, maps.Clone(m.files), m.now}
		f.edit(c[0], c[1])
		f.wantRefusal(c[2])
	}
}

func TestTheMachinesKeepTheirPools(t *testing.T) {
	m, _ := machinesWithGold(newFolder(t))
	m.site.Settings["g3/storaged.properties"]["node.pool"] = "silver"
	m.wantRefusedPreview(plan.Wishes{}, "storaged on g3 is in the pool silver")
}

func TestARestartKeepsEachPoolAvailable(t *testing.T) {
	m, _ := machinesWithGold(newFolder(t))
	m.edit("$", "  proxy.protocol.sources: 10.0.0.9,10.0.0.10\n")
	m.want(m.deploy(plan.Request{}, plan.Wishes{}), "Restart gateway on g2, and change its line")
	m.want(m.site.Balancers["gold.test"].Config, "server g1 g1 send-proxy-v2\n  server g2 g2 send-proxy-v2\n")
	m.wantNo(m.site.Balancers[balancer].Config, "server g")

	m.edit("(g2.*)gateway, ", "$1")
	m.deploy(plan.Request{}, plan.Wishes{})
	m.wantRefusedPreview(plan.Wishes{RestartAll: true}, "gateway on g1 is stopped, because no other gateway of the pool gold is seen to serve")
}

func TestInitPrintsThePoolsSteps(t *testing.T) {
	f := newFolder(t)
	f.edit("machines:\n", addGold)
	steps := f.run(plan.Request{})
	f.want(steps, `ssh root@gold.test 'cat > /etc/haproxy/haproxy.cfg.* < haproxy-gold.cfg`)
	f.wantNo(steps, "systemctl restart|root@kafka.test|connections/spread")
}
