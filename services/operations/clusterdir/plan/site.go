package plan

import (
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cluster/config"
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
	// Dirs has the data directories of the folder, and those of the machine's own files, by host.
	Dirs        map[string][]Directory
	Generations map[string]Generation
	// Networks are known only while some machine is new.
	Networks map[string]Network
	// Aliases are the hosts that are being removed, and are other names of machines that stay.
	Aliases   map[string]bool
	Balancers map[string]Balancer
	// Cluster is nil if no gateway has answered, and Silence is the reason.
	Cluster *Facts
	Silence string
	// RefusesLogin means that the reason is the folder's password.
	RefusesLogin bool
	// HostACLs describes the ACLs that depend on a client's address. It is complete only if KnowsACLs is set.
	HostACLs  []string
	KnowsACLs bool
	// Overrides are the dynamic configs, as far as the cluster has told them.
	Overrides []Override
	// LackingDirs are the storage nodes that run without one of their directories. They are known only if a machine is named as gone.
	LackingDirs []int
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
		Units: map[string]Unit{}, Dirs: map[string][]Directory{}, Generations: map[string]Generation{}, Networks: map[string]Network{},
		Aliases: map[string]bool{}, Balancers: map[string]Balancer{},
	}
}

// afterFreeing returns the site as it is once some machines are freed.
func (s *Site) afterFreeing(hosts []string) *Site {
	after := *s
	after.contents = contents{elsewhere(s.Settings, hosts), elsewhere(s.Sums, hosts)}
	after.Files = elsewhere(s.Files, hosts)
	after.Units = elsewhere(s.Units, hosts)
	after.Generations = elsewhere(s.Generations, hosts)
	after.Networks = maps.Clone(s.Networks)
	for _, host := range hosts {
		after.Networks[host] = Network{Hosts: s.Networks[host].Hosts, Systemd: s.Networks[host].Systemd} // Its services had the ports.
	}
	return &after
}

func elsewhere[M ~map[string]V, V any](byPath M, hosts []string) M {
	rest := maps.Clone(byPath)
	maps.DeleteFunc(rest, func(path string, _ V) bool { return slices.Contains(hosts, hostOf(path)) })
	return rest
}

func hostOf(path string) string {
	host, _, _ := strings.Cut(path, "/")
	return host
}

// dir returns a directory that is neither used nor writable, if nothing is known of it.
func (s *Site) dir(host, path string) Directory {
	dir, _ := lists.Find(s.Dirs[host], func(dir Directory) bool { return dir.Path == path })
	return dir
}

// ownDirs returns the data directories in the file that a machine has for a unit. The package's sample counts only if the unit is in use.
func (s *Site) ownDirs(p Process) []string {
	if !IsGenerated(s.Files[p.File()]) && !s.Units[p.File()].isInUse() {
		return nil
	}
	settings, _ := config.Lines(s.Files[p.File()]) // No process has started with a file that cannot be read.
	return dataDirs(p.Service, settings)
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
	// StartedWith has the checksums of the files that its process has read, by their paths on the machine; nil if it has not said.
	StartedWith map[string]string
	// CutOff says why a ready gateway does not answer through a load balancer, or a ready instance of tiering cannot use the store.
	CutOff string
	// RunsGateway means that a storage node's process runs the gateway too. IsInNode means that a gateway has no other process, so all
	// but Enabled is about that one.
	RunsGateway, IsInNode bool
}

func (u Unit) isInUse() bool { return u.Enabled || u.State != Down }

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

// A Candidate is a controller that waits to become a voter. A FormerVoter waits too, because it has lost its log. A process is Unready
// only if it says so, or if its machine refuses the connection. Any other failure leaves it Unknown.
const (
	Unready Health = iota
	Ready
	Candidate
	FormerVoter
	Unknown
)

// Directory is a data directory.
type Directory struct {
	Path string
	// IsWritable means that the service's user owns it, or could create it.
	IsWritable bool
	// IsUsed means that it has a meta.properties, from which the ids are.
	IsUsed            bool
	ClusterID, NodeID string
}

// Balancer is a host that may run the cluster's HAProxy.
type Balancer struct {
	// Config is empty if HAProxy is not installed.
	Config           string
	Running, Enabled bool
	// Failure says how its HAProxy was seen not to serve a gateway that is ready.
	Failure string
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
	// Joined means that a step runs this gateway in its storage node's process.
	Joined bool `json:"-"`
}

func (p Process) String() string { return p.Service + " on " + p.Host }

// File is the path of its settings.
func (p Process) File() string { return p.Host + "/" + p.Service + ".properties" }

// Unit is the name for systemd of the process that runs it.
func (p Process) Unit() string {
	if p.Joined {
		return nodeOn(p.Host).OwnUnit()
	}
	return p.OwnUnit()
}

// OwnUnit is the unit that runs it alone.
func (p Process) OwnUnit() string { return "chancery@" + p.Service }

// UnitsOf returns those that run some processes of one machine.
func UnitsOf(processes []Process) (units []string) {
	for _, p := range processes {
		if !slices.Contains(units, p.Unit()) {
			units = append(units, p.Unit())
		}
	}
	return units
}

// AdminAddress is that of its admin port.
func (p Process) AdminAddress() string { return hostPort(p.Host, serviceOf(p.Service).adminPort) }

func idText(p Process) string { return strconv.Itoa(p.ID) }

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
func dataDirs(service string, settings Settings) []string {
	keys := map[string][]string{storaged: {"log.dirs"}, controllerd: {"metadata.log.dir"}, wholeCluster: dataDirKeys}[service]
	return lists.Flat(keys, func(key string) []string { return absolute(settings[key]) })
}

// absolute gives each directory of a list its one spelling.
func absolute(list string) []string {
	return lists.Map(configdef.SplitList(list), func(dir string) string {
		if path.IsAbs(dir) {
			return path.Clean(dir)
		}
		return path.Join(workingDir, dir)
	})
}

// Survey says what to look at.
type Survey struct {
	// Hosts has the files in InstallDir, for each machine that is wanted or is being removed.
	Hosts map[string][]string
	// Processes are all that should run, or that are being removed.
	Processes []Process
	Balancers []string
	// Staying are the hosts of ClusterFile.
	Staying []string

	planner *planner
}

// identityFiles show whose a machine is, and what it runs.
func identityFiles() []string {
	return append(lists.Map(Units(""), func(p Process) string { return path.Base(p.File()) }), trustStore)
}

// Units returns a process for each unit that a machine may have.
func Units(host string) []Process {
	all := []Process{{Host: host, Service: wholeCluster}}
	for _, s := range services {
		all = append(all, Process{Host: host, Service: s.name})
	}
	return all
}

// These are the services whose processes can be ready, and cut off all the same.
const (
	Tiering = tiering
	Gateway = gateway
)

// wholeCluster is the service of `chancery all`.
const wholeCluster = "all"

// Survey returns what Deploy must know of the machines.
func (p *Plan) Survey() Survey {
	next := p.planner.next
	s := Survey{Hosts: map[string][]string{}, Processes: slices.Concat(next.members(), next.Leaving), Staying: next.Cluster.hosts(), planner: p.planner}
	s.Balancers = lists.Flat(next.Cluster.entrances(), entrance.balancers)
	for _, process := range s.Processes {
		s.Hosts[process.Host] = append(s.Hosts[process.Host], append(process.OwnFiles(), identityFiles()...)...)
	}
	for _, file := range append(sortedKeys(p.Generated), next.Retired...) {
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
		isInNode := s.place(p).Joined
		site.Units[p.File()] = Unit{
			Enabled: !isInNode, State: Running, Health: Ready, Since: time.Unix(0, 0), RunsGateway: p.IsNode() && s.joins(p.Host), IsInNode: isInNode,
		}
		for _, dir := range p.Dirs {
			site.Dirs[p.Host] = append(site.Dirs[p.Host], Directory{Path: dir, IsUsed: true})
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
