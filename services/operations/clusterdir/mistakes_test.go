package clusterdir

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/services/operations/clusterdir/plan"
)

// wantRefused matches why a run would not begin.
func (m *machines) wantRefused(w plan.Wishes, pattern string) {
	m.Helper()
	_, d, err := m.preview(plan.Request{}, w)
	if err == nil {
		err = d.Unconfirmed
	}
	m.want(fmt.Sprint(err), pattern)
}

func TestAnOlderCopyOfTheFolderChangesNothing(t *testing.T) {
	m := runningMachines(newFolder(t), thisVersion)
	older := maps.Clone(m.files)
	m.edit("30d", "40d")
	m.deploy(plan.Request{}, plan.Wishes{})
	m.want(m.deploy(plan.Request{}, plan.Wishes{RestartAll: true}), "^Restart") // No file changes, so the generation stays.
	newer := m.files

	m.files = maps.Clone(older)
	m.wantRefused(plan.Wishes{}, "files of generation 2, and this folder only knows generation 1.*--accept-old-folder")
	m.edit("30d", "40d")
	m.want(m.deploy(plan.Request{}, plan.Wishes{}), "^$") // The same edit leads to the same files.

	m.files = older
	m.edit("30d", "50d")
	m.wantRefused(plan.Wishes{}, "another copy of the folder")
	m.want(m.deploy(plan.Request{}, plan.Wishes{AcceptOldFolder: true}), "Note generation 3")
	m.want(m.deploy(plan.Request{}, plan.Wishes{}), "^$")
	m.files = newer
	m.wantRefused(plan.Wishes{ShortenRetention: true}, "files of generation 3")
}

func TestAnOlderCopyUndoesTheOthersCredentialsToo(t *testing.T) {
	m := runningMachines(newFolder(t), thisVersion)
	m.edit(`(host: m2\n.*\n.*\[)`, "${1}mirroring, ")
	m.deploy(plan.Request{}, plan.Wishes{})
	m.deployFromCopy(plan.Wishes{}, func() { m.files["credentials/east.properties"] = []byte("secret") })
	d := m.begin(plan.Request{}, plan.Wishes{AcceptOldFolder: true})
	m.want(strings.Join(d.Changes, "\n"), `^remove credentials/east.properties \(m2\)$`)
	m.take(d.Steps[:1], plan.Wishes{}) // The machines get the generation, and the run is interrupted.
	m.want(m.deploy(plan.Request{}, plan.Wishes{}), "^Delete the removed credentials on m2")
}

func TestCopiesThatChangeSeparatelyAreToldApart(t *testing.T) {
	m := runningMachines(newFolder(t), thisVersion)
	other := maps.Clone(m.files)
	m.edit("30d", "40d")
	m.begin(plan.Request{}, plan.Wishes{}) // It is interrupted before its first step.
	m.files, other = other, m.files
	m.edit("30d", "35d")
	m.deploy(plan.Request{}, plan.Wishes{})
	m.files = other
	m.wantRefused(plan.Wishes{}, "another generation 2 .* changed separately")
}

func TestAFolderOfTheLastReleaseBeginsTheGenerations(t *testing.T) {
	m := runningMachines(releasedFolder(t, "testdata/1.1.tar.gz"), lastVersion)
	clear(m.site.Generations)
	delete(m.files, "secrets/generations.json")
	m.want(m.deploy(plan.Request{}, upgrade), "Note generation 1")
}

func TestALineThatADynamicConfigOverrides(t *testing.T) {
	const day = 24 * time.Hour
	retention := func(node int, d time.Duration) plan.Override {
		return plan.Override{Node: node, Key: "log.retention.ms", Value: fmt.Sprint(d.Milliseconds())}
	}
	for _, c := range []struct {
		override       plan.Override
		line           string
		refusal, notes string
	}{
		{retention(0, 3*day), "log.retention.ms: 40d", `configs set cluster log.retention.ms=3456000000", which deletes nothing`, "^$"},
		{retention(2, 90*day), "log.retention.hours: 960", `configs set node 2 log.retention.ms=3456000000", which deletes data`, "^$"},
		{retention(0, 40*day), "log.retention.ms: 40d", "^<nil>$", "^$"},
		{retention(0, 3*day), "log.retention.ms: 720h", "^<nil>$", `configs delete cluster log.retention.ms", which deletes nothing`},
		{retention(0, 90*day), "log.retention.ms: 30d", "^<nil>$", `configs delete cluster log.retention.ms", which deletes data`},
		{plan.Override{Key: "min.insync.replicas", Value: "2"}, "min.insync.replicas: 3", "configs set cluster min.insync.replicas=3", "^$"},
		{plan.Override{Key: "min.insync.replicas", Value: "3"}, "log.retention.ms: 40d", "^<nil>$", "^$"},
	} {
		m := runningMachines(newFolder(t), thisVersion)
		m.site.Overrides = []plan.Override{c.override}
		m.edit("log.retention.ms: 30d", c.line)
		_, d, err := m.preview(plan.Request{}, plan.Wishes{})
		must(t, err)
		m.want(fmt.Sprint(d.Unconfirmed), c.refusal)
		m.want(strings.Join(slices.DeleteFunc(d.Notes, func(note string) bool { return !strings.Contains(note, "dynamic") }), "\n"), c.notes)
	}
}

func TestAMachinesLineNeedsOnlyItsNodesConfig(t *testing.T) {
	const key = "log.scrub.bytes.per.second"
	m := runningMachines(newFolder(t), thisVersion)
	m.edit("host: m2", "host: m2\n    settings: {"+key+": 2000}")
	m.site.Overrides = []plan.Override{{Key: key, Value: "1000"}}
	m.wantRefused(plan.Wishes{}, "configs set node 2 "+key+"=2000")
	m.site.Overrides = append(m.site.Overrides, plan.Override{Node: 2, Key: key, Value: "2000"})
	m.wantRefused(plan.Wishes{}, "^<nil>$")
}

// failedStart has machines whose controllers have started, and have never found each other.
func failedStart(t *testing.T) *machines {
	m := bareMachines(newFolder(t))
	m.site.Cluster = nil
	steps := m.begin(plan.Request{}, upgrade).Steps
	start := slices.IndexFunc(steps, func(s plan.Step) bool { return s.Kind == plan.Start })
	m.take(steps[:start], upgrade)
	for _, p := range steps[start].Processes {
		m.site.Units[p.File()] = plan.Unit{Enabled: true, State: plan.Running}
	}
	return m
}

func TestAFirstStartThatNeverHadAQuorumCanBeCorrected(t *testing.T) {
	for name, c := range map[string]struct {
		correct func(*machines)
		freed   string
	}{
		"in the same folder": {func(m *machines) { m.edit("host: m3", "host: m5") }, "m1, m3, m4"},
		"in a new folder":    {func(m *machines) { m.files = newFolder(t).files }, "m1, m3, m4"},
		"with a typing error": {func(m *machines) {
			m.edit("host: m3", "host: m5")
			delete(m.site.Binaries, "m3")
			m.site.Unreachable["m3"] = "no such host"
		}, "m1, m4"},
	} {
		t.Run(name, func(t *testing.T) {
			m := failedStart(t)
			c.correct(m)
			d := m.begin(plan.Request{}, upgrade)
			m.site.Cluster = bareMachines(m.folder).site.Cluster
			steps := m.take(d.Steps, upgrade)
			m.write(d.Finish...)
			m.want(steps, "(?s)Stop all services on "+c.freed+" for good.*Start controllerd on m1, m., m4\n")
			m.want(m.deploy(plan.Request{}, plan.Wishes{}), "^$")
		})
	}
}

func TestOnlyEvidenceFreesAMachineUnasked(t *testing.T) {
	for name, doubt := range map[string]func(*machines){
		"a disk may not be mounted": func(m *machines) { m.setDir("m3", plan.Directory{Path: "/var/lib/chancery/data/controllerd"}) },
		"one controller had a quorum": func(m *machines) {
			m.setDir("m3", plan.Directory{Path: "/var/lib/chancery/data/controllerd", IsUsed: true, ClusterID: "theirs"})
		},
		"a gateway keeps no data": func(m *machines) { m.site.Units["m2/gateway.properties"] = plan.Unit{Enabled: true} },
		"a machine is away":       func(m *machines) { m.site.Unreachable["m3"] = "timed out" },
	} {
		t.Run(name, func(t *testing.T) {
			m := failedStart(t)
			m.files = newFolder(t).files
			doubt(m)
			m.wantRefused(upgrade, "m1 belongs to another cluster.*--free m1")
		})
	}
}

func TestAFreedClusterCanBeginAgain(t *testing.T) {
	m := runningMachines(newFolder(t), thisVersion)
	moveController(m)
	m.deploy(plan.Request{}, plan.Wishes{})
	p, _, err := m.preview(plan.Request{}, plan.Wishes{})
	must(t, err)
	d, err := p.Free(p.SurveyOf([]string{plan.AllMachines}), m.site, plan.Wishes{})
	must(t, err)
	m.want(fmt.Sprint(d.Unconfirmed), "a running cluster may lose controllerd on m1.*--accept-outage")
	m.take(d.Steps, plan.Wishes{})
	m.write(d.Finish...)
	m.site.Cluster = nil
	m.edit("$", "  log.dirs: /mnt/other\n")
	m.want(fmt.Sprint(m.begin(plan.Request{}, plan.Wishes{}).Steps), "Start controllerd on m1, m2, m3 ")
}

func TestANodeThatWasGivenUpHoldsUpNoJob(t *testing.T) {
	m := runningMachines(newFolder(t), lastVersion)
	m.die("m2")
	m.edit(machineWithoutController, "")
	d := m.begin(plan.Request{}, plan.Wishes{Gone: []string{"m2"}})
	m.want(strings.Join(d.Notes, "\n"), "release 1.1 cannot keep the lost data of storaged on m2")
	m.take(d.Steps, plan.Wishes{})
	m.write(d.Finish...)
	m.site.Cluster.Nodes[2] = plan.Member{Live: true}
	m.want(strings.Join(m.begin(plan.Request{Renew: true}, plan.Wishes{}).Notes, "\n"), "storaged on m2 was given up, and has registered again")
}

func TestOnlyTheOperatorGivesADirectoryAway(t *testing.T) {
	m := runningMachines(newFolder(t), thisVersion)
	addDisk(m)
	m.deploy(plan.Request{}, plan.Wishes{})
	m.setDir("m2", plan.Directory{Path: "/mnt/b"}) // Its disk is not mounted.
	if steps := fmt.Sprint(m.begin(plan.Request{}, plan.Wishes{RestartAll: true}).Steps); strings.Contains(steps, "Give the new") {
		t.Errorf("got %s, want the owner to stay", steps)
	}
	steps := m.begin(plan.Request{}, plan.Wishes{Gone: []string{"m2"}}).Steps
	m.want(fmt.Sprint(steps[0].Paths), `^map\[m2:\[/mnt/b\]\]$`)
}

func TestANewMachineIsCheckedFirst(t *testing.T) {
	listeners := func(addresses ...string) (n plan.Network) {
		for _, address := range addresses {
			n.Listeners = append(n.Listeners, netip.MustParseAddrPort(address))
		}
		return n
	}
	for says, network := range map[string]plan.Network{
		"cannot listen on that address":        {Hosts: map[string]plan.Reach{"10.0.0.5": plan.Remote}},
		"cannot resolve the name m1":           {Hosts: map[string]plan.Reach{"m1": plan.NoRecord}},
		"has systemd 219":                      {Systemd: 219},
		"gateway .* the port of 0.0.0.0:9310":  listeners("0.0.0.0:9310"),
		"storaged .* port of 127.0.0.1:9641, ": listeners("127.0.0.1:9641"),
		"^<nil>$":                              listeners("0.0.0.0:22", "127.0.0.1:9091", "0.0.0.0:9090", "0.0.0.0:9350"),
	} {
		m := runningMachines(newFolder(t), thisVersion)
		m.edit("machines:\n", strings.Replace(addMachine, "m5", "10.0.0.5", 1))
		m.site.Networks["10.0.0.5"] = network
		m.site.Networks["m1"] = listeners("0.0.0.0:9091")
		m.wantRefused(upgrade, says)
	}
}

func TestASampleFileOfHAProxyIsUnusedUnlessItRunsOrIsEnabled(t *testing.T) {
	for _, isEnabled := range []bool{false, true} {
		m := bareMachines(newFolder(t))
		m.site.Balancers[balancer] = plan.Balancer{Config: "frontend main\n", Enabled: isEnabled}
		if steps := m.deploy(plan.Request{}, upgrade); strings.Contains(steps, "Reload") == isEnabled {
			t.Errorf("with enabled=%t, got %s", isEnabled, steps)
		}
	}
}

func TestOnlyOtherContentsRestartAProcess(t *testing.T) {
	const file, path = "m1/gateway.properties", "/etc/chancery/gateway.properties"
	for _, c := range []struct {
		startedWith string
		restarts    bool
	}{{"the file", false}, {"other contents", true}, {"", true}} {
		m := runningMachines(newFolder(t), thisVersion)
		m.site.AddFile(file, m.files[file], m.clock.Add(time.Hour), false)
		m.change(file, func(u *plan.Unit) {
			u.StartedWith = map[string]map[string]string{"the file": {path: config.Sum(m.files[file])}, "other contents": {path: "other"}}[c.startedWith]
		})
		if steps := m.deploy(plan.Request{}, plan.Wishes{}); strings.Contains(steps, "Restart") != c.restarts {
			t.Errorf("a process that has started with %q gets %s", c.startedWith, steps)
		}
	}
}

func TestControllersThatAreNotSeenRestartOneAtATime(t *testing.T) {
	for health, want := range map[plan.Health]string{plan.Unready: "Start controllerd on m1, m3, m4", plan.Unknown: "Restart controllerd on m3"} {
		m := runningMachines(newFolder(t), thisVersion)
		for _, host := range []string{"m1", "m3", "m4"} {
			m.change(host+"/controllerd.properties", func(u *plan.Unit) { u.Health = health })
		}
		m.want(m.begin(plan.Request{}, plan.Wishes{RestartAll: true}).Steps[0].String(), "^"+want+"$")
	}
}

func TestOnlyAListedOutageIsAccepted(t *testing.T) {
	m := runningMachines(newFolder(t), thisVersion)
	fragile := plan.Partition{Name: "fragile:0", Replicas: []int32{1}, ISR: []int32{1}, MinISR: 2}
	m.site.Cluster.Partitions = []plan.Partition{fragile}
	d := m.begin(plan.Request{}, plan.Wishes{RestartAll: true, AcceptOutage: true})
	m.want(strings.Join(d.Outages, "\n"), "^without storaged on m1, too few .*fragile:0$")
	accepts := func(service string, change func(*plan.Present)) bool {
		now := plan.Present{Health: map[string]plan.Health{}, Cluster: new(*m.site.Cluster)}
		for _, p := range d.Peers(service) {
			now.Health[p.File()] = plan.Ready
		}
		change(&now)
		outage, _ := d.Cost(plan.Step{Kind: plan.Restart, Processes: d.Peers(service)[:1]}, d.Peers(service)[0], now)
		return outage.Size > 0 && d.Accepts(d.Peers(service)[0], outage)
	}
	got := []bool{
		accepts("storaged", func(*plan.Present) {}),
		accepts("storaged", func(now *plan.Present) {
			now.Cluster.Partitions = []plan.Partition{fragile, {Name: "orders:0", Replicas: []int32{1, 2, 3}, ISR: []int32{1, 2}, MinISR: 2}}
		}),
		accepts("storaged", func(now *plan.Present) { now.Cluster = nil }),
		accepts("controllerd", func(now *plan.Present) { now.Health["m3/controllerd.properties"] = plan.Unready }),
	}
	if want := []bool{true, false, false, false}; !slices.Equal(got, want) {
		t.Errorf("the listed partition, another one, a silent cluster and the quorum are accepted: %v, want %v", got, want)
	}

	m.die("m3")
	m.site.Cluster = nil
	d = m.begin(plan.Request{}, plan.Wishes{RestartAll: true, AcceptOutage: true})
	m.want(strings.Join(d.Outages, "\n"), "(?s)unknown whether partitions need storaged on m1.*without controllerd on m1, only 1 of 3")
}

func TestSlipsAreRefusedInNewLines(t *testing.T) {
	for line, says := range map[string]string{
		"log.dirs: data/storaged /b":                              "separate directories with commas",
		"log.dirs: data/storaged,~/b":                             "no home directory",
		"log.dirs: data/storaged,/var/lib/chancery/data/storaged": "one directory twice",
		"rsm.config.access.key: $${SECRET}":                       "variable that nothing replaces",
		"rsm.config.access.key: $${vault:key}":                    "variable that nothing replaces",
		"cluster.name: “production”":                              "typographic quote",
		"cluster.name: a\n\tcluster.id: b":                        "not valid YAML.*spaces, not tabs",
		"cluster.name: a\nmachnes: []":                            `unknown key "machnes", did you mean machines`,
	} {
		f := newFolder(t)
		f.edit("$", "  "+line+"\n")
		f.wantRefusal(says)
	}
	f := newFolder(t)
	f.edit("zone: c", "zone: B")
	f.wantRefusal(`zones "b" and "B" would count as two`)

	// A cluster that runs with such lines stays manageable.
	const state = "secrets/state.json"
	f.edit("hush", "$${HUSH}")
	f.files[state] = []byte(strings.NewReplacer(`"zone": "c"`, `"zone": "B"`, "hush", "${HUSH}").Replace(string(f.files[state])))
	f.run(plan.Request{})
}

func TestEachStorageNodeHasAPort(t *testing.T) {
	f := newFolder(t)
	grow := func(from, to int) {
		for n := from; n <= to; n++ {
			f.edit("machines:\n", fmt.Sprintf("machines:\n  - {host: n%d, zone: a, services: [storaged]}\n", n))
		}
	}
	wantPorts := func(last int) {
		t.Helper()
		f.want(string(f.files["m1/gateway.properties"]), fmt.Sprintf("9300-93%d,TENANTS.*9400-94%[1]d", last))
		f.want(string(f.files["haproxy.cfg"]), fmt.Sprintf("9300-93%d,.*9400-94%[1]d", last))
	}
	grow(5, 50)
	f.run(plan.Request{})
	wantPorts(49)
	grow(51, 51)
	f.want(f.run(plan.Request{}), "more than 50 storage nodes, broker.ports")
	f.edit(".*host: n5,.*\n", "")
	f.run(plan.Request{Drained: []string{"n5"}})
	wantPorts(99)
	grow(52, 102)
	f.wantRefusal("101 machines, but the gateways have only 100 ports")
}
