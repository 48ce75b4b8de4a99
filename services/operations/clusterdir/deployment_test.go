package clusterdir

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/operations/clusterdir/plan"
)

var upgrade = plan.Wishes{Package: packageOf(thisVersion)}

func moveController(m *machines) {
	m.edit(`\[storaged`, "[controllerd, storaged")
	m.edit(`(m4\n.*\n.*\[)controllerd, `, "$1")
}

func addDisk(m *machines) {
	m.edit("host: m2", "host: m2\n    settings: {log.dirs: '/var/lib/chancery/data/storaged/, /mnt/b'}")
}

func join(m *machines) { m.edit("host: m2", "host: m2\n    joined: true") }

// onceJoined makes a change after m2 has been joined.
func onceJoined(change func(*machines)) func(*machines) {
	return func(m *machines) {
		join(m)
		m.deploy(plan.Request{}, plan.Wishes{})
		change(m)
	}
}

// separateWith gives a joined m2 other services.
func separateWith(services string) func(*machines) {
	return onceJoined(func(m *machines) { m.edit(`    joined: true\n(.*\n.*)\[.*`, "${1}["+services+"]") })
}

const allOfM2 = "storaged, coordinatord, gateway, tiering"

// jobs are those of the manual. The folder has controllers on m1, m3 and m4, and the other services on all four machines.
var jobs = []struct {
	name, version string
	prepare       func(*machines)
	wishes        plan.Wishes
	// steps are the beginnings of some lines, in their order.
	steps    string
	restarts int
}{
	{
		"a setting", thisVersion, func(m *machines) { m.edit("30d", "40d") }, plan.Wishes{},
		"Check|Copy|Restart controllerd on m3|Restart controllerd on m1|Restart storaged|Restart gateway", 19,
	},
	{
		"a machine more", thisVersion, func(m *machines) { m.edit("machines:\n", addMachine) }, upgrade,
		"Check|Install the package on m5|Copy|Start storaged and gateway on m5|Reload|Let the clients", 0,
	},
	{
		"a machine less", thisVersion, func(m *machines) { m.edit(machineWithoutController, "") }, plan.Wishes{},
		"Reload|Drain storaged on m2|Stop storaged on m2|Stop gateway on m2|Unregister storaged on m2|Let the clients", 0,
	},
	{
		"a moved controller", thisVersion, moveController, plan.Wishes{},
		"Make controllerd on m2 a voter|Restart gateway on m4|Remove controllerd on m4 from|Stop controllerd on m4", 16,
	},
	{
		"a dead machine, at another address", thisVersion, func(m *machines) {
			m.die("m3")
			m.edit("m3", "m5")
		}, plan.Wishes{Package: upgrade.Package, Gone: []string{"m3"}},
		"Start storaged.* on m5|Remove controllerd on m3 from|Make controllerd on m5|Reload|Keep the lost data of storaged on m3|Drain storaged on m3|Restart|Unregister storaged on m3", 12,
	},
	{
		"a dead machine, at its address", thisVersion, func(m *machines) {
			m.die("m3")
			clear(m.site.Unreachable)
		}, plan.Wishes{Package: upgrade.Package, Gone: []string{"m3"}},
		"Install the package on m3|Start storaged.* on m3|Make controllerd on m3|Keep the lost data of storaged on m3", 0,
	},
	{
		"a disk more", thisVersion, addDisk, plan.Wishes{},
		"Give the new data directories on m2 |Copy the changed files to m2$|Restart storaged on m2", 1,
	},
	{
		"one new disk of two", thisVersion, func(m *machines) {
			addDisk(m)
			m.deploy(plan.Request{}, plan.Wishes{})
			m.setDir("m2", plan.Directory{Path: "/mnt/b"})
		}, plan.Wishes{Gone: []string{"m2"}},
		"Give the new data directories on m2 |Restart storaged on m2|Keep the lost data of storaged on m2", 1,
	},
	{
		"the PROXY protocol", thisVersion, func(m *machines) { m.edit("$", "  proxy.protocol.sources: 10.0.0.9\n") }, plan.Wishes{},
		"Copy|Restart gateway on m1, and change its line|Restart gateway on m4, and change its line|Let the clients", 4,
	},
	{
		"an upgrade with a new key", lastVersion, func(m *machines) { m.edit("$", "  cluster.name: staging\n") }, upgrade,
		"Check|Back up|Install|Restart controllerd|Restart gateway on m4|Copy|Restart gateway on m1", 23,
	},
	{"a rollback", thisVersion, func(*machines) {}, plan.Wishes{Package: packageOf(lastVersion)}, "Check|Back up|Install|Restart", 19},
	{"a machine is joined", thisVersion, join, plan.Wishes{}, "Copy the changed files to m2$|Restart storaged and gateway on m2", 1},
	{
		"a machine is joined, whose gateway has stopped", thisVersion, func(m *machines) {
			join(m)
			delete(m.site.Units, "m2/gateway.properties")
		}, plan.Wishes{}, "Restart storaged and gateway on m2", 1,
	},
	{
		"a joined node that cannot start", thisVersion, onceJoined(func(m *machines) {
			m.change("m2/storaged.properties", func(u *plan.Unit) { u.Health = plan.Unready })
			m.edit("$", "  num.replica.fetchers: 2\n")
		}), plan.Wishes{}, "Restart storaged and gateway on m2|Restart storaged on m1", 4,
	},
	{"an upgrade that joins", lastVersion, join, upgrade, "Install|Restart storaged on m2|Restart gateway on m2|Copy|Restart storaged and gateway on m2", 20},
	{"a machine is separated", thisVersion, separateWith(allOfM2), plan.Wishes{}, "Restart storaged and gateway on m2", 1},
	{"a rollback that separates", thisVersion, separateWith(allOfM2), plan.Wishes{Package: packageOf(lastVersion)}, "Restart storaged and gateway on m2", 18},
	{
		"a joined gateway leaves", thisVersion, separateWith("storaged, coordinatord, tiering"), plan.Wishes{},
		"Reload|Restart storaged on m2|Stop gateway on m2", 1,
	},
	{
		"a joined node leaves", thisVersion, separateWith("coordinatord, gateway, tiering"), plan.Wishes{},
		"Drain storaged on m2|Stop storaged on m2|Start gateway on m2", 0,
	},
	{
		"a joined machine less", thisVersion, onceJoined(func(m *machines) { m.edit(machineWithoutController+".*\n", "") }), plan.Wishes{},
		"Reload|Drain storaged on m2|Stop storaged on m2|Stop gateway on m2", 0,
	},
	{
		"a joined machine more", thisVersion, func(m *machines) { m.edit("machines:\n", strings.Replace(addMachine, "}", ", joined: yes}", 1)) }, upgrade,
		"Start storaged and gateway on m5|Reload", 0,
	},
	{
		"the PROXY protocol, with a joined machine", thisVersion, onceJoined(func(m *machines) { m.edit("$", "  proxy.protocol.sources: 10.0.0.9\n") }), plan.Wishes{},
		"Restart storaged and gateway on m2, and change its line|Restart gateway on m4, and change its line", 4,
	},
}

func TestJobsGoOnAfterEachStepNoRace(t *testing.T) {
	fresh := newFolder(t)
	for _, job := range jobs {
		t.Run(job.name, func(t *testing.T) {
			for taken, all := 0, 1; taken < all; taken++ {
				m := runningMachines(folder{t, maps.Clone(fresh.files), fresh.now}, job.version)
				job.prepare(m)
				first := m.begin(plan.Request{}, job.wishes).Steps
				all = len(first)
				steps := m.take(first[:taken], job.wishes) + m.deploy(plan.Request{}, job.wishes)
				m.want(steps, "(?ms)^"+strings.ReplaceAll(job.steps, "|", ".*^"))
				if got := strings.Count(steps, "Restart "); got != job.restarts {
					t.Errorf("interrupted after %d steps: got %d restarts, want %d:\n%s", taken, got, job.restarts, steps)
				}
				m.want(m.deploy(plan.Request{}, plan.Wishes{}), "^$")
				if t.Failed() {
					return
				}
			}
		})
	}
}

func TestARenewalRestartsNothingAndNeedsNotEveryMachine(t *testing.T) {
	m := runningMachines(newFolder(t), thisVersion)
	m.site.Unreachable["m3"] = "timed out"
	d := m.begin(plan.Request{Renew: true}, plan.Wishes{})
	m.want(m.take(d.Steps, plan.Wishes{}), "^Check.*\nNote generation 2 .* m1, m2, m4\nCopy the changed files to m1, m2, m4\nWait until.*\n$")
	m.want(errors.Join(d.Incomplete, errors.New("")).Error(), "m3 is left as it is")
	m.write(d.Finish...)
	clear(m.site.Unreachable)
	m.want(m.deploy(plan.Request{}, plan.Wishes{}), "^Check.*\nNote generation 2 .* on m3\nCopy the changed files to m3\nWait until.*\n$")
}

func TestARemovedMachineIsRememberedUntilItAnswers(t *testing.T) {
	m := runningMachines(newFolder(t), thisVersion)
	m.site.Unreachable["m2"] = "timed out"
	m.edit(machineWithoutController, "")
	if steps := m.deploy(plan.Request{}, plan.Wishes{}); regexp.MustCompile("Drain|Stop|Unregister").MatchString(steps) {
		t.Errorf("got %s, want nothing for a machine that is only unreachable", steps)
	}
	clear(m.site.Unreachable)
	m.want(m.deploy(plan.Request{}, plan.Wishes{}), "(?s)Drain storaged on m2.*Stop storaged on m2.*Unregister")
}

func TestRefusedDeployments(t *testing.T) {
	fresh := newFolder(t)
	for _, c := range []struct {
		says      string
		prepare   func(*machines)
		wishes    plan.Wishes
		allowedBy *plan.Wishes
	}{
		{"m1 belongs to another cluster", func(m *machines) { m.files = newFolder(t).files }, plan.Wishes{}, nil},
		{"m2 belongs to another cluster.*theirs", func(m *machines) { m.site.Dirs["m2"][0].ClusterID = "theirs" }, plan.Wishes{}, nil},
		{"has the data of node 9", func(m *machines) { m.site.Dirs["m2"][0].NodeID = "9" }, plan.Wishes{}, nil},
		{"not installed on m5", func(m *machines) { m.edit("machines:\n", addMachine) }, plan.Wishes{}, &upgrade},
		{"m2 has chancery 1.1.0 installed", func(m *machines) { m.site.Binaries["m2"] = *packageOf(lastVersion) }, plan.Wishes{}, &upgrade},
		{"cannot write the files of 1.3.0", func(*machines) {}, plan.Wishes{Package: packageOf("1.3.0")}, nil},
		{"1.0.0 is too old to take over", func(*machines) {}, plan.Wishes{Package: packageOf("1.0.0")}, nil},
		{"skip-releases", func(m *machines) { m.site.Binaries["m2"] = *packageOf("1.0.0") }, upgrade, nil},
		{"sets cluster.name", func(m *machines) { m.edit("$", "  cluster.name: x\n") }, plan.Wishes{Package: packageOf(lastVersion)}, nil},
		{"(?s)1.1.0 lacks.*m2 is joined", onceJoined(func(*machines) {}), plan.Wishes{Package: packageOf(lastVersion)}, nil},
		{"too few replicas.*fragile:0", onceJoined(func(m *machines) {
			m.site.Cluster.Partitions = []plan.Partition{{Name: "fragile:0", Replicas: []int32{2}, ISR: []int32{2}, MinISR: 2}}
			m.edit("$", "  connection.max.age.ms: 5m\n")
		}), plan.Wishes{}, &plan.Wishes{AcceptOutage: true}},
		{"acme is closed", func(m *machines) { m.site.Cluster.Newer = []string{"acme is closed"} }, plan.Wishes{Package: packageOf(lastVersion)}, nil},
		{"deletes data.*--shorten-retention", func(m *machines) {
			m.edit("30d", "1d")
			m.run(plan.Request{}) // init does not stand in for the confirmation.
		}, plan.Wishes{}, &plan.Wishes{ShortenRetention: true}},
		{"too few replicas.*fragile:0", func(m *machines) {
			m.site.Cluster.Partitions = []plan.Partition{{Name: "fragile:0", Replicas: []int32{2}, ISR: []int32{2}, MinISR: 2}}
		}, plan.Wishes{RestartAll: true}, &plan.Wishes{RestartAll: true, AcceptOutage: true}},
		{"one machine at a time", func(m *machines) {
			m.site.Balancers[balancer] = plan.Balancer{Config: "frontend shop\n", Running: true}
			m.edit("$", "  proxy.protocol.sources: 10.0.0.9\n")
		}, plan.Wishes{}, &plan.Wishes{AcceptOutage: true}},
		{"m3 has lost its data.*--gone m3", func(m *machines) {
			m.die("m3")
			clear(m.site.Unreachable)
		}, upgrade, &plan.Wishes{Package: upgrade.Package, Gone: []string{"m3"}}},
		{"m3 is gone, and no new machine answers", func(m *machines) { m.die("m3") }, plan.Wishes{Gone: []string{"m3"}}, nil},
		{"m2 is not gone", func(m *machines) {
			m.site.Unreachable["m2"] = "timed out"
			m.edit(machineWithoutController, "")
		}, plan.Wishes{Gone: []string{"m2"}}, nil},
		{"m9 is new in cluster.yaml, and cannot be reached", func(m *machines) {
			m.edit("m3", "m9")
			m.site.Unreachable["m9"] = "no route to host"
		}, plan.Wishes{}, nil},
		{"controllerd on m4 would be removed while controllerd on m2 cannot be reached", func(m *machines) {
			moveController(m)
			m.site.Unreachable["m2"] = "timed out"
		}, plan.Wishes{}, &plan.Wishes{AcceptOutage: true}},
		{"refuses the password.*secrets/admin.password", func(m *machines) {
			m.site.Cluster = nil
			m.site.RefusesLogin = true
		}, plan.Wishes{RestartAll: true}, nil},
		{"(?s)running storaged with the id 5.*newest copy", func(m *machines) {
			m.deployFromCopy(upgrade, func() { m.edit("machines:\n", addMachine) })
		}, plan.Wishes{}, nil},
		{"(?s)storaged on m1 would start without the data in /mnt/b.*newest copy", func(m *machines) {
			m.deployFromCopy(plan.Wishes{}, func() { m.edit("$", "  log.dirs: data/storaged,/mnt/b\n") })
		}, plan.Wishes{}, nil},
		{"(?s)bucket cannot change, because segments has.*newest copy", func(m *machines) {
			m.edit("bucket: segments", "bucket: mistyped")
			m.run(plan.Request{UnusedBucket: true})
		}, plan.Wishes{}, nil},
		{"(?s)recovery.key lacks the key.*newest copy", func(m *machines) {
			const file = "secrets/recovery.key"
			m.deployFromCopy(plan.Wishes{}, func() { m.files[file] = append([]byte(strings.Repeat("k", 40)+"\n"), m.files[file]...) })
		}, plan.Wishes{}, nil},
		{"no controller has", func(m *machines) {
			for _, host := range []string{"m1", "m3", "m4"} {
				m.setDir(host, plan.Directory{Path: "/var/lib/chancery/data/controllerd"})
			}
		}, plan.Wishes{Gone: []string{"m1", "m3", "m4"}}, nil},
	} {
		t.Run(c.says, func(t *testing.T) {
			m := runningMachines(folder{t, maps.Clone(fresh.files), fresh.now}, thisVersion)
			c.prepare(m)
			_, d, err := m.preview(plan.Request{}, c.wishes)
			if err == nil {
				err = d.Unconfirmed
			}
			if err == nil {
				t.Fatalf("got the steps %v, want a refusal", d.Steps)
			}
			m.want(err.Error(), c.says)
			if c.allowedBy != nil {
				m.deploy(plan.Request{}, *c.allowedBy)
			}
		})
	}
}

func TestACLsForHostsKeepTheProxyProtocol(t *testing.T) {
	const line = "  proxy.protocol.sources: 10.0.0.9\n"
	f := newFolder(t)
	f.edit("$", line)
	m := runningMachines(f, thisVersion)
	m.edit(line, "")
	m.wantUnconfirmed(plan.Wishes{}, "^<nil>$")
	m.site.KnowsACLs = false
	m.wantUnconfirmed(plan.Wishes{}, "has not listed its ACLs.*--hide-clients")
	m.site.KnowsACLs = true
	m.site.HostACLs = []string{"deny everybody from 192.0.2.0/24"}
	m.wantUnconfirmed(plan.Wishes{AcceptOutage: true}, "gateway on m1, m2, m3, m4 .*1 ACL for a host.*192.0.2.0/24.*--hide-clients")
	m.deploy(plan.Request{}, plan.Wishes{HideClients: true})
	m.wantUnconfirmed(plan.Wishes{RestartAll: true}, "^<nil>$")
}

func TestTheConsolesGetTheProxyHeaderToo(t *testing.T) {
	f := newFolder(t)
	f.edit("$", "  proxy.protocol.sources: 10.0.0.9\n")
	m := runningMachines(f, thisVersion)
	m.want(m.site.Balancers[balancer].Config, `listen consoles-and-registries\n  bind .*\n(  server .* send-proxy-v2\n){4}\n`)
}

func TestSomebodyElsesLoadBalancerIsLeftAlone(t *testing.T) {
	m := bareMachines(newFolder(t))
	theirs := plan.Balancer{Config: "frontend shop\n", Running: true}
	m.site.Balancers[balancer] = theirs
	d := m.begin(plan.Request{}, upgrade)
	m.take(d.Steps, upgrade)
	if got := m.site.Balancers[balancer]; got != theirs {
		t.Errorf("got %+v, want %+v", got, theirs)
	}
	m.want(strings.Join(d.Notes, "\n"), "(?s)left alone.*9097.* to m1, m2, m3, m4")
}

func TestOurOwnLoadBalancerIsMissedIfItDoesNotAnswer(t *testing.T) {
	m := runningMachines(newFolder(t), thisVersion)
	m.edit("machines:\n", addMachine)
	m.want(strings.Join(m.begin(plan.Request{}, upgrade).Changes, "\n"), `replace haproxy.cfg \(kafka.test\)`)
	clear(m.site.Balancers)
	m.site.Unreachable[balancer] = "timed out"
	m.want(fmt.Sprint(m.begin(plan.Request{}, upgrade).Incomplete), "load balancer kafka.test is left as it is.*timed out")
	m.edit("machines:\n", "balancers: []\nmachines:\n")
	must(t, m.begin(plan.Request{}, upgrade).Incomplete)
}

func TestASilentClusterIsNotTakenForOneInSync(t *testing.T) {
	m := runningMachines(newFolder(t), thisVersion)
	m.site.Cluster = nil
	m.want(m.deploy(plan.Request{}, plan.Wishes{}), "^Wait until all processes are ready and in sync\n$")
}

func TestADrainIsJudgedAtOnceUnlessANodeIsToCome(t *testing.T) {
	m := runningMachines(newFolder(t), thisVersion)
	m.edit(machineWithoutController, "")
	m.want(fmt.Sprint(m.begin(plan.Request{}, upgrade).PrecheckedDrain), `^\[storaged on m2\]$`)
	m.edit("machines:\n", addMachine)
	m.want(fmt.Sprint(m.begin(plan.Request{}, upgrade).PrecheckedDrain), `^\[\]$`)
}

func TestWhatAStopCosts(t *testing.T) {
	m := runningMachines(newFolder(t), thisVersion)
	d := m.begin(plan.Request{}, plan.Wishes{})
	for _, c := range []struct {
		service, unready string
		isr              []int32
		says             string
	}{
		{"controllerd", "", nil, "^$"},
		{"controllerd", "m3", nil, "only 1 of 3 controllers"},
		{"controllerd", "m1 m3", nil, "^$"}, // It serves nobody itself.
		{"gateway", "m2 m3", nil, "^$"},
		{"gateway", "m2 m3 m4", nil, "no other gateway"},
		{"storaged", "", []int32{1, 2, 3}, "^$"},
		{"storaged", "", []int32{1, 2}, "too few replicas.*orders:0"},
		{"storaged", "", []int32{2, 3}, "^$"},
		{"storaged", "m2", []int32{1, 2, 3}, "too few replicas.*orders:0"}, // It has only just died.
	} {
		now := plan.Present{Health: map[string]plan.Health{}, Cluster: m.site.Cluster}
		now.Cluster.Partitions = []plan.Partition{{Name: "orders:0", Replicas: []int32{1, 2, 3}, ISR: c.isr, MinISR: 2}}
		peers := d.Peers(c.service)
		for _, p := range peers {
			if !strings.Contains(c.unready, p.Host) {
				now.Health[p.File()] = plan.Ready
			}
		}
		present, least := d.Cost(plan.Step{Kind: plan.Restart, Processes: peers[:1]}, peers[0], now)
		m.want(present.Text, c.says)
		if least.Size != 0 {
			t.Errorf("%+v: got the lasting outage %q, want none", c, least.Text)
		}
	}
}

func TestALostFolderIsRebuiltFromTheMachines(t *testing.T) {
	m := runningMachines(newFolder(t), thisVersion)
	m.edit("machines:\n", addMachine) // The ids no longer follow the file's order.
	m.deploy(plan.Request{}, upgrade)
	lost := m.files
	m.files = plan.Files{plan.ClusterFile: lost[plan.ClusterFile]}
	draft, err := m.plan(plan.Request{Deploys: true})
	must(t, err)
	adopted, err := plan.Adopt(draft, m.site)
	must(t, err)
	maps.Copy(m.files, adopted)
	d := m.begin(plan.Request{}, plan.Wishes{})
	m.want(strings.Join(d.Changes, "\n"), "^replace certs/ca.pem [^\n]*$")
	for _, name := range []string{"secrets/recovery.key", "secrets/admin.password", "secrets/console.key", "m5/storaged.properties"} {
		m.want(string(m.files[name]), "^"+regexp.QuoteMeta(string(lost[name]))+"$")
	}
}

func TestEachMachineWithMirroringGetsTheCredentialsOfLinks(t *testing.T) {
	m := runningMachines(newFolder(t), thisVersion)
	m.edit(`(host: m2\n.*\n.*\[)`, "${1}mirroring, ")
	wantOn := func(host, password string) {
		t.Helper()
		for _, other := range []string{"m1", host} {
			got := string(m.site.Files[other+"/credentials/east.properties"])
			if (got == password) != (other == host) {
				t.Errorf("%s has the credentials %q, want %q only on %s", other, got, password, host)
			}
		}
	}
	m.files["credentials/east.properties"] = []byte("first")
	m.deploy(plan.Request{}, plan.Wishes{})
	wantOn("m2", "first")

	m.files["credentials/east.properties"] = []byte("second")
	if taken := m.deploy(plan.Request{}, plan.Wishes{}); strings.Contains(taken, "Restart") {
		t.Errorf("a changed password takes the steps %s, want no restart", taken)
	}
	wantOn("m2", "second")

	m.die("m2")
	m.edit("m2", "m5")
	m.deploy(plan.Request{}, plan.Wishes{Package: upgrade.Package, Gone: []string{"m2"}})
	wantOn("m5", "second")

	delete(m.files, "credentials/east.properties")
	m.run(plan.Request{}) // init does not make deploy forget it.
	m.site.AddFile("m5/credentials/own.properties", []byte("put there by hand"), m.clock, true)
	m.deploy(plan.Request{}, plan.Wishes{})
	if m.site.Files["m5/credentials/east.properties"] != nil || m.site.Files["m5/credentials/own.properties"] == nil {
		t.Errorf("the machines have %v, want only the credentials that were put there by hand", slices.Sorted(maps.Keys(m.site.Files)))
	}
}

func TestARestoreChecksItsPointUntilAControllerHasBegun(t *testing.T) {
	f := newFolder(t)
	f.edit("$", "  recovery.restore.nodes: 4")
	m := bareMachines(f)
	const check = "Check the recovery point on m1"
	for _, c := range []struct {
		upTo plan.Kind
		due  bool
	}{{plan.Copy, true}, {plan.PreviewRestore, true}, {plan.Start, false}} {
		d := m.begin(plan.Request{}, upgrade)
		m.take(d.Steps[:1+slices.IndexFunc(d.Steps, func(s plan.Step) bool { return s.Kind == c.upTo })], upgrade)
		next := m.begin(plan.Request{}, upgrade).Steps
		if got := next[0].String() == check; got != c.due {
			t.Errorf("got the steps %v, want %q first: %t", next, check, c.due)
		}
	}
}
