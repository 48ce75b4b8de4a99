package clusterdir

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/services/operations/clusterdir/plan"
)

const (
	lastVersion = "1.1.0"
	thisVersion = "1.2.0"
	balancer    = "kafka.test"
)

// machines play the steps of a deployment, and fail on one that would do harm.
type machines struct {
	folder
	site *plan.Site
	// holding has the storage nodes that have replicas.
	holding map[int]bool
	clock   time.Time
}

const joinKey = "gateway.config.file"

// lacksKey pretends that cluster.name is new too, because not every release adds a key that the operator can set.
func lacksKey(version, key string) bool {
	return version == lastVersion && (key == "cluster.name" || key == joinKey)
}

func packageOf(version string) *plan.Binary { return &plan.Binary{Version: version, Sum: version} }

// bareMachines have a folder, and nothing installed but HAProxy.
func bareMachines(f folder) *machines {
	m := &machines{folder: f, site: plan.NewSite(), holding: map[int]bool{}, clock: f.now}
	m.site.Balancers[balancer] = plan.Balancer{Config: "global\n", Running: true}
	m.site.KnowsACLs = true
	m.site.Cluster = &plan.Facts{Nodes: map[int]plan.Member{}, Voters: map[int]plan.Member{}}
	return m
}

func runningMachines(f folder, version string) *machines {
	m := bareMachines(f)
	m.deploy(plan.Request{}, plan.Wishes{Package: packageOf(version)})
	return m
}

func (m *machines) preview(r plan.Request, w plan.Wishes) (*plan.Plan, *plan.Deployment, error) {
	m.Helper()
	r.Deploys = true
	w.Version = thisVersion
	w.LacksKey = lacksKey
	p, err := m.plan(r)
	must(m.T, err)
	m.lookAtDirs(p)
	r.StartOver = p.StartsOver(m.site, w)
	if r.StartOver {
		p, err = m.plan(r)
		must(m.T, err)
	}
	d, err := p.Deploy(m.site, w)
	return p, d, err
}

// lookAtDirs adds the directories that nothing has used. The service can create those below its working directory.
func (m *machines) lookAtDirs(p *plan.Plan) {
	survey := p.Survey()
	for host := range survey.Hosts {
		for _, path := range survey.DirsOn(host, m.site) {
			if !slices.ContainsFunc(m.site.Dirs[host], func(dir plan.Directory) bool { return dir.Path == path }) {
				m.setDir(host, plan.Directory{Path: path, IsWritable: strings.HasPrefix(path, "/var/lib/chancery/")})
			}
		}
	}
}

// begin returns a deployment whose steps may be taken.
func (m *machines) begin(r plan.Request, w plan.Wishes) *plan.Deployment {
	m.Helper()
	p, d, err := m.preview(r, w)
	must(m.T, err)
	must(m.T, d.Unconfirmed)
	m.write(append(p.Writes, d.Begin...)...)
	return d
}

// deploy returns the steps that it has taken, a line each.
func (m *machines) deploy(r plan.Request, w plan.Wishes) string {
	m.Helper()
	d := m.begin(r, w)
	taken := m.take(d.Steps, w)
	m.write(d.Finish...)
	return taken
}

// deployFromCopy makes a change with another copy of the folder, which leaves this one stale.
func (m *machines) deployFromCopy(w plan.Wishes, change func()) {
	m.Helper()
	stale := maps.Clone(m.files)
	change()
	m.deploy(plan.Request{}, w)
	m.files = stale
}

func (m *machines) take(steps []plan.Step, w plan.Wishes) string {
	m.Helper()
	var taken strings.Builder
	for _, s := range steps {
		taken.WriteString(s.String() + "\n")
		m.clock = m.clock.Add(time.Second)
		for _, host := range s.Hosts {
			m.changeHost(s, host, w)
		}
		for _, p := range s.Processes {
			m.stopGatewayIn(p, s)
			m.changeProcess(s.Kind, p)
		}
		if s.Kind == plan.Copy {
			m.checkKeys(s)
		}
	}
	return taken.String()
}

func (m *machines) changeHost(s plan.Step, host string, w plan.Wishes) {
	switch s.Kind {
	case plan.Copy:
		for file, data := range s.Files {
			m.site.AddFile(file, data, m.clock, true)
			if plan.IsGenerated(data) {
				var err error
				m.site.Settings[file], err = config.Lines(data)
				must(m.T, err)
			}
		}
	case plan.Mark:
		m.site.Generations[host] = s.Generation
	case plan.Own:
		for _, path := range s.Paths[host] {
			m.setDir(host, plan.Directory{Path: path, IsWritable: true})
		}
	case plan.Discard:
		for _, name := range s.Paths[host] {
			m.removeFile(host + "/" + name)
		}
	case plan.Free:
		m.removeFile(host + "/certs/ca.pem")
		delete(m.site.Generations, host)
	case plan.Install:
		m.site.Binaries[host] = *w.Package
		for _, p := range plan.Units(host) {
			if unit, exists := m.site.Units[p.File()]; exists {
				unit.Replaced = true
				m.site.Units[p.File()] = unit
			}
		}
	case plan.Reload, plan.Switch:
		m.site.Balancers[host] = plan.Balancer{Config: s.Config, Running: true, Unfinished: s.Spreads}
	case plan.Spread:
		m.site.Balancers[host] = plan.Balancer{Config: m.site.Balancers[host].Config, Running: true}
	default:
	}
}

func (m *machines) changeProcess(kind plan.Kind, p plan.Process) {
	cluster := m.site.Cluster
	switch kind {
	case plan.Start, plan.Restart, plan.Switch, plan.Join:
		m.start(p)
	case plan.Free:
		m.wipe(p)
	case plan.Drain:
		delete(m.holding, p.ID)
	case plan.RemoveVoter:
		delete(cluster.Voters, p.ID)
	case plan.Remove, plan.Unregister:
		if _, votes := cluster.Voters[p.ID]; p.IsController() && votes || p.IsNode() && m.holding[p.ID] {
			m.Fatalf("%s is removed while the cluster needs it", p)
		}
		m.wipe(p)
		if kind == plan.Unregister {
			delete(cluster.Nodes, p.ID)
		}
	default:
	}
}

// stopGatewayIn ends the gateway in a node's process, if a step stops that. The step must know of it, or it lacks the gateway's guards.
func (m *machines) stopGatewayIn(p plan.Process, s plan.Step) {
	gateway := p.Host + "/gateway.properties"
	stops := slices.Contains([]plan.Kind{plan.Restart, plan.Switch, plan.Remove}, s.Kind)
	if p.Joined && (stops || s.Kind == plan.Start) && !slices.ContainsFunc(s.Processes, plan.Process.IsNode) {
		m.Fatalf("%s restarts a node without its guards", s)
	}
	if !stops || !p.IsNode() || !m.site.Units[gateway].IsInNode {
		return
	}
	if !slices.ContainsFunc(s.Stopped(), plan.Process.IsGateway) {
		m.Fatalf("%s stops a gateway without its guards", s)
	}
	delete(m.site.Units, gateway)
}

func (m *machines) start(p plan.Process) {
	if p.IsGateway() && p.Joined != m.site.Units[p.Host+"/storaged.properties"].RunsGateway {
		m.Fatalf("%s is started in %s, but its node does not agree", p, p.Unit())
	}
	if p.Joined {
		delete(m.site.Units, p.File())
		m.site.NoteJoined(p.Host)
		m.change(p.File(), func(u *plan.Unit) { u.Health = plan.Ready })
		return
	}
	m.site.Units[p.File()] = plan.Unit{
		Enabled: true, State: plan.Running, Health: plan.Ready, Since: m.clock, Version: m.site.Binaries[p.Host].Version,
		RunsGateway: m.site.Settings[p.File()][joinKey] != "",
	}
	for _, dir := range p.Dirs {
		m.setDir(p.Host, plan.Directory{Path: dir, IsWritable: true, IsUsed: true, ClusterID: "ours", NodeID: strconv.Itoa(p.ID)})
	}
	switch {
	case p.IsController():
		m.site.Cluster.Voters[p.ID] = plan.Member{Live: true, Leads: p.ID == 1}
	case p.IsNode():
		m.site.Cluster.Nodes[p.ID] = plan.Member{Live: true}
		m.holding[p.ID] = true
	}
}

// wipe leaves the cluster's memory of a process.
func (m *machines) wipe(p plan.Process) {
	delete(m.site.Units, p.File())
	for _, dir := range p.Dirs {
		m.setDir(p.Host, plan.Directory{Path: dir, IsWritable: true})
	}
	for _, name := range p.OwnFiles() {
		m.removeFile(p.Host + "/" + name)
	}
}

func (m *machines) removeFile(file string) {
	delete(m.site.Files, file)
	delete(m.site.Sums, file)
	delete(m.site.Settings, file)
}

func (m *machines) setDir(host string, dir plan.Directory) {
	others := slices.DeleteFunc(m.site.Dirs[host], func(other plan.Directory) bool { return other.Path == dir.Path })
	m.site.Dirs[host] = append(others, dir)
}

// change edits what is known of a process's unit.
func (m *machines) change(file string, edit func(*plan.Unit)) {
	unit := m.site.Units[file]
	edit(&unit)
	m.site.Units[file] = unit
}

// die takes a machine's disks with it. It does not answer until the test says so.
func (m *machines) die(host string) {
	for _, p := range plan.Units(host) {
		id, _ := strconv.Atoi(m.site.Settings[p.File()]["node.id"])
		switch {
		case id > 0 && p.IsController():
			m.site.Cluster.Voters[id] = plan.Member{}
		case id > 0 && p.IsNode():
			m.site.Cluster.Nodes[id] = plan.Member{}
		}
		m.wipe(p)
	}
	delete(m.site.Binaries, host)
	delete(m.site.Dirs, host)
	delete(m.site.Generations, host)
	for file := range m.site.Sums {
		if strings.HasPrefix(file, host+"/") {
			m.removeFile(file)
		}
	}
	m.site.Unreachable[host] = "no route to host"
}

// checkKeys wants that no file has a key while a process runs, or could come back after a crash, that refuses it.
func (m *machines) checkKeys(after plan.Step) {
	var versions []string
	for file, unit := range m.site.Units {
		host, _, _ := strings.Cut(file, "/")
		versions = append(versions, unit.Version, m.site.Binaries[host].Version)
	}
	versions = lists.Distinct(versions)
	for file := range after.Files {
		for key := range m.site.Settings[file] {
			if slices.ContainsFunc(versions, func(version string) bool { return lacksKey(version, key) }) {
				m.Fatalf("%s: %s gets %s, which one of %v lacks", after, file, key, versions)
			}
		}
	}
}
