package rehearsal

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/s3"
	"chancery.example/chancery.git/services/testkit/site"
)

// The load balancers of the primary, of its second pool and of the standby.
const (
	east = "east.example.com"
	gold = "gold.example.com"
	west = "west.example.com"
)

// The ports of `chancery init`.
const (
	initOperatorPort       = ":9097"
	initTenantPort         = ":9098"
	initTenantRegistryPort = ":9682"
)

const jobsPage = "docs/production/jobs.md"

func goldMachines() []string { return []string{"10.0.0.7", "10.0.0.8", "10.0.0.9"} }

func westMachines() []string { return []string{"10.0.0.31", "10.0.0.32", "10.0.0.33"} }

// deployed is the part in which `chancery deploy` runs a primary and a standby on machines, with the manual's commands.
// The primary's folder is called cluster, and the standby's west.
type deployed struct {
	*rehearsal
	site *site.Site
}

func playDeployed(base *rehearsal) {
	r := &deployed{rehearsal: base}
	defer r.conclude()
	if !r.step("the last release is deployed with its tenants, and a standby of this one", r.setUp) {
		return
	}
	r.startApplications()
	if !r.playJobs() {
		return
	}
	r.judgeAll("")
	if chosen(failoverName) && !r.playFailover() {
		return
	}
	if chosen(restoreName) && r.step("the standby is lost", r.loseStandby) {
		r.playRestores(r)
	}
}

func (r *deployed) playJobs() (passed bool) {
	defer r.timePauses()()
	return r.step("the cluster is upgraded", r.upgrade) &&
		r.step(tierTablesStep, r.tierTables) &&
		r.step(shareStep, r.shareTopic) &&
		r.step("a pool is added", r.addPool) &&
		r.step("the standby copies all tenants", r.setUpStandby) &&
		r.step("a dead machine is replaced", r.replaceMachine) &&
		r.step("the shop moves to the pool", r.moveShop)
}

// judgeAll also checks what the primary has beside the results.
func (r *deployed) judgeAll(when string) {
	r.judge(exact + when)
	r.check("tenants and ACLs hold"+when, r.checkIsolation)
	r.checkPrimary(when)
}

func (r *deployed) checkPrimary(when string) {
	var tables sync.WaitGroup
	r.checkTables(&tables, when)
	r.check("the shop is in its pool"+when, r.checkPool)
	if a, runs := running[*archive](r.rehearsal); runs {
		r.check(tieredCheck+when, a.checkTiered)
	}
	tables.Wait()
}

// shell runs lines of the operator, keeps their output in a log, and returns that of the last.
func (r *deployed) shell(t testing.TB, lines ...string) (out string) {
	for _, line := range lines {
		p := r.site.For(t).Background("command", line)
		select {
		case <-p.Done:
		case <-time.After(chosenScale().patience):
			p.KillGroup()
		}
		out = r.site.For(t).Read(p.Log)
		log, err := os.OpenFile(filepath.Join(r.logs, "operator.log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
		testkit.Must(t, err)
		_, err = fmt.Fprintf(log, "%s $ %s\n%s", time.Now().Format(time.TimeOnly), line, out)
		testkit.Must(t, errors.Join(err, log.Close()))
		if p.Err != nil {
			t.Fatalf("%s: %v: %s", line, p.Err, out[max(0, len(out)-1000):])
		}
	}
	return out
}

// manual returns the commands under a heading, with this site's addresses.
func manual(t testing.TB, page, heading string) []string {
	addresses := strings.NewReplacer("east:9097", east+initOperatorPort, "west:9097", west+initOperatorPort)
	return lists.Map(testkit.ManualCommands(t, page, heading), addresses.Replace)
}

// edit replaces the first occurrence of a text in a folder's cluster.yaml, whose comments it drops.
func (r *deployed) edit(t testing.TB, dir, from, to string) {
	file := dir + "/cluster.yaml"
	text := r.site.For(t).Run("grep -v '^#' " + file)
	if !strings.Contains(text, from) {
		t.Fatalf("%s lacks %q: %s", file, from, text)
	}
	r.site.For(t).Write(file, strings.Replace(text, from, to, 1))
}

func (r *deployed) addMachines(t testing.TB, hosts ...string) {
	for _, host := range hosts {
		r.site.For(t).AddMachine(host)
	}
}

func (r *deployed) eastHosts() []string {
	return lists.Filter(r.site.Hosts(), func(host string) bool { return host != west && !slices.Contains(westMachines(), host) })
}

func (r *deployed) setUp(t testing.TB) {
	dir := filepath.Join(r.data, "site")
	testkit.Must(t, os.Mkdir(dir, 0o755))
	r.site = site.New(t, site.Options{
		Dir: dir, Package: *packageFlag, LastPackage: *lastPackageFlag,
		Balancers: map[string]string{east: "10.0.0.10", gold: "10.0.0.20", west: "10.0.0.30"},
	}).For(r.t)
	store := s3.Garage{Host: site.OperatorIP}.Start(t)
	r.initialize(t, "cluster", east, []string{"10.0.0.1", "10.0.0.2", "10.0.0.3"}, store)
	r.initialize(t, "west", west, westMachines(), store)
	r.edit(t, "west", "tiering", "tiering, mirroring")
	r.shell(t,
		"chancery deploy --dir cluster --package chancery-previous.deb --execute",
		"mkdir west/credentials && cp cluster/admin.properties west/credentials/east.properties",
		"chancery deploy --dir west --package chancery.deb --execute",
		"chancery contexts set west --dir west",
		"chancery contexts set east --dir cluster --use",
		"cat cluster/secrets/ca.pem west/secrets/ca.pem >both-cas.pem",
	)
	caFile := filepath.Join(dir, "both-cas.pem")
	operators := &entrance{machine: r.machine, bootstrap: east + initOperatorPort, caFile: caFile}
	r.operator = operators.login(t, operator)
	r.tenants = &entrance{machine: r.machine, caFile: caFile}
	r.sendTenantsTo(t, east)
	r.setUpApplications(t, archiveSize{partitions: 48, bytes: 512 << 20, rate: 2 << 20})
}

func (r *deployed) sendTenantsTo(t testing.TB, host string) {
	r.tenants.moveTo(t, host+initTenantPort, host+initTenantRegistryPort)
}

// initialize makes a cluster's machines and its folder.
func (r *deployed) initialize(t testing.TB, dir, address string, machines []string, store map[string]string) {
	r.addMachines(t, append(machines, address)...)
	flags := fmt.Sprintf("--dir %s --machines %s --address %s --zones a,b,c --bucket %s --region %s --endpoint %s",
		dir, strings.Join(machines, ","), address, store["bucket"], store["region"], store["endpoint"])
	r.shell(t,
		fmt.Sprintf("mkdir -p %[1]s/secrets && echo %s >%[1]s/secrets/admin.password", dir, password),
		strings.Join([]string{
			"chancery init " + flags, "rsm.config.access.key=" + store["access.key"], "rsm.config.secret.key=" + store["secret.key"], "rsm.config.prefix=" + dir,
			"shutdown.delay.ms=6000",
			// All nodes share one disk, which no move can relieve.
			"balancer.disk.high.percent=100", "balancer.disk.low.percent=100", "balancer.disk.forecast.ms=0",
		}, " --set "),
	)
}

func (r *deployed) upgrade(t testing.TB) {
	r.shell(t, manual(t, "docs/production/upgrade.md", "Steps")...)
}

// addPool also adds the only instance of mirroring, to the machine that dies later. Its successor must get the credentials for the way back.
func (r *deployed) addPool(t testing.TB) {
	r.addMachines(t, append(goldMachines(), gold)...)
	var lines strings.Builder
	for i, host := range goldMachines() {
		fmt.Fprintf(&lines, "  - {host: %s, zone: %c, pool: gold, services: [storaged, gateway]}\n", host, 'a'+i)
	}
	r.edit(t, "cluster", "tiering", "tiering, mirroring")
	r.edit(t, "cluster", "\nsettings:\n", fmt.Sprintf("\n%spools: {gold: {address: %s}}\nsettings:\n", &lines, gold))
	r.shell(t, "mkdir cluster/credentials && cp west/admin.properties cluster/credentials/west.properties")
	r.shell(t, manual(t, jobsPage, "Add or remove a pool")...)
}

func (r *deployed) replaceMachine(t testing.TB) {
	const dead, successor = "10.0.0.1", "10.0.0.5"
	r.site.For(t).Destroy(dead)
	r.addMachines(t, successor)
	r.edit(t, "cluster", "host: "+dead, "host: "+successor)
	r.shell(t, strings.Replace(manual(t, jobsPage, "Replace a dead machine")[0], "10.0.0.2", dead, 1))
}

func (r *deployed) moveShop(t testing.TB) {
	for _, line := range manual(t, "docs/tasks/pools.md", "Give a tenant a pool") {
		r.shell(t, strings.Replace(line, "acme", r.shop.name, 1))
	}
	r.checkPool(t)
}

// checkPool waits until the shop's clients get the pool's address, and its replicas share no node with those of another tenant.
func (r *deployed) checkPool(t testing.TB) (summary string) {
	nodesOf := func(l login) (nodes []int32) {
		l.topics(t).EachPartition(func(p kadm.PartitionDetail) { nodes = append(nodes, p.Replicas...) })
		return slices.Compact(slices.Sorted(slices.Values(nodes)))
	}
	await(t, "the shop to be in its pool", func() error {
		admin := kadm.NewClient(r.shop.admin.client(t))
		defer admin.Close()
		brokers, err := admin.ListBrokers(t.Context())
		if err != nil || slices.ContainsFunc(brokers, func(b kadm.BrokerDetail) bool { return b.Host != gold }) {
			return errors.Join(err, fmt.Errorf("its brokers are %v", brokers))
		}
		own := nodesOf(r.shop.admin)
		others := nodesOf(r.media.admin)
		summary = fmt.Sprintf("it is on the nodes %v, and another tenant on %v", own, others)
		if len(own) == 0 || slices.ContainsFunc(own, func(node int32) bool { return slices.Contains(others, node) }) {
			return errors.New(summary)
		}
		return nil
	})
	return summary
}

// loseStandby leaves only the bucket for a primary that is lost too.
func (r *deployed) loseStandby(t testing.TB) {
	for _, host := range append(westMachines(), west) {
		r.site.For(t).Destroy(host)
	}
}

func (r *deployed) stopAll(testing.TB) {
	for _, host := range r.eastHosts() {
		r.site.CutPower(host)
	}
}

func (r *deployed) loseDisks(t testing.TB) {
	for _, host := range r.eastHosts() {
		r.site.For(t).Destroy(host)
		r.addMachines(t, host)
	}
}

// restore gives the new folder the old one's name, which the context and a later restore refer to.
func (r *deployed) restore(t testing.TB, point time.Time) {
	commands := manual(t, "docs/production/init.md", "Restore a lost cluster")
	last := len(commands) - 1
	r.shell(t, commands[:last]...)
	r.shell(t, "cp -a cluster/credentials restored", "sed -i /recovery.restore/d restored/cluster.yaml")
	r.edit(t, "restored", "\nsettings:\n", fmt.Sprintf("\nsettings:\n  recovery.restore.nodes: 6\n  recovery.restore.at: '%s'\n", point.UTC().Format(time.RFC3339Nano)))
	r.site.For(t).Want(r.shell(t, commands[last]), `(?s)Check the recovery point.*`+forbiddenTopic+`.*Start controllerd`)
	r.shell(t, "rm -r cluster", "mv restored cluster")
}

func (r *deployed) checkRestored() { r.checkPrimary(afterRestore) }

// conclude finds a crash by systemd's line for it, which a cut of the power does not leave.
func (r *deployed) conclude() {
	if r.site == nil {
		return
	}
	r.check(crashCheck, func(t testing.TB) string {
		r.site.For(t).SaveJournals(r.logs)
		r.site.For(t).Want(r.shell(t, "grep 'chancery@.*Main process exited' "+r.logs+"/10.* || [ $? = 1 ]"), "^$")
		return ""
	})
}
