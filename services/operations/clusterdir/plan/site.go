package plan

import (
	"path"
	"slices"
	"strings"
	"time"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/nodepool"
)

// Site is what the machines have. `chancery deploy` looks, and `chancery init` assumes that the steps of its last run were taken.
// A path is that of the folder, such as HOST/gateway.properties, and a process goes by the path of its file.
type Site struct {
	contents
	// Files has the contents themselves, and Written the second of their last change, by the machine's clock.
	Files   Files
	Written map[string]time.Time
	// Unreachable has the reason for each host that did not answer. Nothing else is known of such a host.
	Unreachable map[string]string
	// Binaries are the installed ones, by host.
	Binaries map[string]Binary
	Units    map[string]Unit
	// Data is what the directories of a process say of themselves. One that was never used is left out.
	Data      map[string][]Directory
	Balancers map[string]Balancer
	// Cluster is nil if no gateway has answered, and Silence is the reason.
	Cluster *Facts
	Silence string
	// RefusesLogin means that the reason is the folder's password.
	RefusesLogin bool
	// HostACLs describes the ACLs that depend on a client's address. It is complete only if KnowsACLs is set.
	HostACLs  []string
	KnowsACLs bool
}

// contents are the checksums of files, and the settings of those that have any.
type contents struct {
	Settings map[string]Settings `json:"settings"`
	Sums     map[string]string   `json:"sums"`
}

// NewSite returns machines that have nothing.
func NewSite() *Site {
	return &Site{
		contents: contents{Settings: map[string]Settings{}, Sums: map[string]string{}},
		Files:    Files{}, Written: map[string]time.Time{}, Unreachable: map[string]string{}, Binaries: map[string]Binary{},
		Units: map[string]Unit{}, Data: map[string][]Directory{}, Balancers: map[string]Balancer{},
	}
}

// AddFile notes a machine's file. One that others can read, or the service cannot, counts as different from any that is wanted.
func (s *Site) AddFile(path string, data []byte, written time.Time, isPrivate bool) {
	s.Files[path] = data
	s.Written[path] = written
	s.Sums[path] = sum(data)
	if !isPrivate {
		s.Sums[path] = "exposed"
	}
}

// Binary is a build of chancery.
type Binary struct{ Version, Sum string }

// Unit is a service under systemd.
type Unit struct {
	Enabled bool
	State   UnitState
	// Since is the second at which its process began, by the machine's clock.
	Since time.Time
	// Version is that of the process. Replaced means that another binary is installed by now.
	Version  string
	Replaced bool
	Health   Health
}

// UnitState says whether a unit has a process.
type UnitState int

// A process that is Starting has never been ready, so it serves nobody.
const (
	Down UnitState = iota
	Starting
	Running
)

// Health is the answer of a process's admin port.
type Health int

// A Candidate is a controller that waits to become a voter. A FormerVoter waits too, because it has lost its log.
const (
	Unready Health = iota
	Ready
	Candidate
	FormerVoter
)

// Directory is the meta.properties of a data directory.
type Directory struct {
	Path, ClusterID, NodeID string
}

// Balancer is a host that may run the cluster's HAProxy.
type Balancer struct {
	// Config is empty if HAProxy is not installed.
	Config  string
	Running bool
	// Unfinished means that a run has begun to replace the file, and has not spread the connections yet.
	Unfinished bool
}

// Facts are what the cluster says of itself.
type Facts struct {
	Nodes, Voters map[int]Member
	Partitions    []Partition
	Pools         []report.Pool
	// Versions are those of all processes that the controller knows, also of those that are down.
	Versions []string
	// Newer describes each use of a feature that the release to be installed lacks.
	Newer []string
}

// Member is a storage node or a voter.
type Member struct {
	Live bool
	// Leads is for voters, and DrainedByDeploy for storage nodes.
	Leads, DrainedByDeploy bool
}

// Partition is where a partition's replicas are.
type Partition struct {
	Name          string
	Replicas, ISR []int32
	MinISR        int
}

// Process is a service on a machine, with what is needed to stop it after it has left ClusterFile.
type Process struct {
	Host    string `json:"host"`
	Service string `json:"service"`
	// Pool is for storage nodes and gateways.
	Pool nodepool.Name `json:"pool,omitempty"`
	// ID and Dirs are for controllers and storage nodes.
	ID   int      `json:"id,omitempty"`
	Dirs []string `json:"dirs,omitempty"`
	// Emptied means that the operator has vouched for its removal, so it does not get its id back if it returns.
	Emptied bool `json:"emptied,omitempty"`
}

func (p Process) String() string { return p.Service + " on " + p.Host }

// File is the path of its settings.
func (p Process) File() string { return p.Host + "/" + p.Service + ".properties" }

// Unit is its name for systemd.
func (p Process) Unit() string { return "chancery@" + p.Service }

// AdminAddress is that of its admin port.
func (p Process) AdminAddress() string {
	i := slices.IndexFunc(services, func(s service) bool { return s.name == p.Service })
	return hostPort(p.Host, services[i].adminPort)
}

// IsController and the next two tell the services apart that need steps of their own.
func (p Process) IsController() bool { return p.Service == controllerd }

// IsNode reports whether it is a storage node.
func (p Process) IsNode() bool { return p.Service == storaged }

// IsGateway reports whether it is a gateway.
func (p Process) IsGateway() bool { return p.Service == gateway }

// OwnFiles are the files in InstallDir that only this process uses.
func (p Process) OwnFiles() []string {
	files := []string{path.Base(p.File()), keyStoreOf(p.Service)}
	switch p.Service {
	case controllerd:
		return append(files, usersFile, recoveryKeyName)
	case gateway:
		return append(files, listenerKeyStore)
	}
	return files
}

// workingDir is that of the packaged unit.
const workingDir = "/var/lib/chancery"

// dataDirs returns the absolute paths in which a service keeps its data.
func dataDirs(service string, settings Settings) (dirs []string) {
	key := map[string]string{storaged: "log.dirs", controllerd: "metadata.log.dir"}[service]
	for _, dir := range configdef.SplitList(settings[key]) {
		if !path.IsAbs(dir) {
			dir = path.Join(workingDir, dir)
		}
		dirs = append(dirs, path.Clean(dir))
	}
	return dirs
}

// Survey says what to look at.
type Survey struct {
	// Hosts has the files in InstallDir, for each machine that is wanted or is being removed.
	Hosts map[string][]string
	// Processes are all that should run, or that are being removed.
	Processes []Process
	Balancers []string
}

// Units returns a process for each unit that a machine may have.
func Units(host string) []Process {
	all := []Process{{Host: host, Service: wholeCluster}}
	for _, s := range services {
		all = append(all, Process{Host: host, Service: s.name})
	}
	return all
}

// Tiering is the service that uses the bucket.
const Tiering = tiering

// wholeCluster is the service of `chancery all`.
const wholeCluster = "all"

// Survey returns what Deploy must know of the machines.
func (p *Plan) Survey() Survey {
	next := p.planner.next
	s := Survey{Hosts: map[string][]string{}, Processes: slices.Concat(next.members(), next.Leaving)}
	s.Balancers = lists.Flat(next.Cluster.entrances(), entrance.balancers)
	for _, process := range s.Processes {
		s.Hosts[process.Host] = append(s.Hosts[process.Host], append(process.OwnFiles(), trustStore)...)
	}
	for file := range p.Generated {
		if host, name, _ := strings.Cut(file, "/"); s.Hosts[host] != nil {
			s.Hosts[host] = append(s.Hosts[host], name)
		}
	}
	for host, names := range s.Hosts {
		s.Hosts[host] = slices.Compact(slices.Sorted(slices.Values(names)))
	}
	return s
}

// assumedSite is that of machines on which all steps up to a state were taken.
func (s *state) assumedSite(next *state) *Site {
	site := NewSite()
	site.contents = s.contents
	for _, p := range s.members() {
		site.Units[p.File()] = Unit{Enabled: true, State: Running, Health: Ready, Since: time.Unix(0, 0)}
		for _, dir := range p.Dirs {
			site.Data[p.File()] = append(site.Data[p.File()], Directory{Path: dir})
		}
	}
	for _, e := range next.Cluster.entrances() {
		before := s.Sums[e.file()]
		for _, host := range e.balancers() {
			site.Balancers[host] = Balancer{Running: before != "", Unfinished: before != next.Sums[e.file()], Config: string(next.haproxy(e, nil))}
		}
	}
	return site
}
