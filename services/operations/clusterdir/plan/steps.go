package plan

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/kafka/nodepool"
)

// Kind is what a step does.
type Kind int

// The kinds of steps. Each can be repeated without harm, also after it was interrupted.
const (
	// Check lets the binary that will run judge the files, and changes nothing.
	Check Kind = iota
	Backup
	// Free stops all services of machines for good, and renames their data and their files aside.
	Free
	// Mark makes the machines remember a generation.
	Mark
	// Own gives new data directories to the service's user.
	Own
	Copy
	Install
	// PreviewRestore lets a controller's machine read the recovery point, because the restore itself does not look for remote segments.
	PreviewRestore
	// Start starts processes together, or restarts them if they serve nobody.
	Start
	// Enable makes running processes start at a boot.
	Enable
	// Await waits for processes that somebody else has started.
	Await
	// Join starts a controller with an empty directory, and makes it a voter.
	Join
	RemoveVoter
	Restart
	// Switch restarts a gateway, and changes its line in HAProxy while it is stopped.
	Switch
	Reload
	// Spread moves the connections away from HAProxy's former processes, which check no gateway's health.
	Spread
	// GiveUp keeps the directories that a storage node has lost from registering again.
	GiveUp
	Drain
	Undrain
	// Remove stops a process for good, and renames its data and its files aside.
	Remove
	Unregister
	// Discard deletes the credentials that have left the folder.
	Discard
	Elect
	Verify
)

// Step is one thing that remains to be done.
type Step struct {
	Kind      Kind
	Processes []Process
	// Ended has the gateway that stops with the node of a Restart or a Remove, if the step does not start it again.
	Ended []Process
	// Hosts are the load balancers of Switch, Reload and Spread, and otherwise machines.
	Hosts []string
	// Pool is that of those load balancers.
	Pool nodepool.Name
	// Files are those of Check and Copy.
	Files Files
	// Paths are the directories of Own, and the names in InstallDir of Discard, by host.
	Paths      map[string][]string
	Generation Generation
	// AllDirs means that GiveUp includes the directories with which the node is still registered.
	AllDirs bool
	// Config is HAProxy's file. Spreads means that its former processes may have clients, so that a Spread follows.
	Config  string
	Spreads bool
	// Replaces means that Join first removes the voter with the same id. Resets means that it first renames the data aside.
	Replaces, Resets bool
}

// Stopped returns all that a Restart, a Switch or a Remove stops.
func (s Step) Stopped() []Process { return slices.Concat(s.Processes, s.Ended) }

func (s Step) String() string {
	hosts := strings.Join(s.Hosts, ", ")
	// In the formats, [1] is the processes and [2] the hosts. A text that needs neither has %.0[1]s, which prints nothing, and keeps Sprintf
	// from complaining of unused arguments.
	text := [...]string{
		Check: "Check the files on %[2]s", Backup: "Back up the metadata%.0[1]s", Copy: "Copy the changed files to %[2]s",
		Install: "Install the package on %[2]s", PreviewRestore: "Check the recovery point on %[2]s",
		Free: "Stop all services on %[2]s for good, and keep what they have under another name",
		Mark: "Note generation " + strconv.Itoa(s.Generation.Number) + " of the files on %[2]s", Own: "Give the new data directories on %[2]s to the user chancery",
		GiveUp: "Keep the lost data of %[1]s from returning", Discard: "Delete the removed credentials on %[2]s",
		Start: "Start %[1]s", Enable: "Enable %[1]s", Await: "Wait for %[1]s",
		Join: "Make %[1]s a voter", RemoveVoter: "Remove %[1]s from the voters", Restart: "Restart %[1]s",
		Switch: "Restart %[1]s, and change its line in HAProxy", Reload: "Reload HAProxy on %[2]s",
		Spread: "Let the clients reconnect, one gateway after another%.0[1]s", Drain: "Drain %[1]s", Undrain: "End the drain of %[1]s",
		Remove: "Stop %[1]s for good, and keep what it has under another name", Unregister: "Unregister %[1]s",
		Elect: "Give the storage nodes their leaders back%.0[1]s", Verify: "Wait until all processes are ready and in sync%.0[1]s",
	}[s.Kind]
	return fmt.Sprintf(text, describe(s.Processes), hosts)
}

// describe names processes by service, as in "storaged and gateway on a, b; tiering on a".
func describe(processes []Process) string {
	var places []string
	names := map[string][]string{}
	for _, s := range services {
		hosts := strings.Join(lists.Pick(processes, func(p Process) (string, bool) { return p.Host, p.Service == s.name }), ", ")
		if hosts == "" {
			continue
		}
		if names[hosts] == nil {
			places = append(places, hosts)
		}
		names[hosts] = append(names[hosts], s.name)
	}
	return strings.Join(lists.Map(places, func(hosts string) string { return strings.Join(names[hosts], " and ") + " on " + hosts }), "; ")
}

// rollout compares a site with the state that is wanted.
type rollout struct {
	*planner
	Wishes
	site *Site
	// wanted are the processes of ClusterFile on machines that answer. leaving are the removed ones on machines that answer or are gone.
	wanted, leaving []Process
	// first and final are the files that the machines get before and after the restarts. During an upgrade, first lacks the keys that the old
	// release would refuse, and final adds them once no process runs that release.
	first, final fileSet
	// freeing takes the remains of a failed start away. The site is as it will be after that.
	freeing []Step
}

// fileSet is the generated files as one release can read them.
type fileSet struct {
	contents
	data Files
}

// steps is the one order of all changes. The rules behind it:
//   - What is down starts first, and dead machines are replaced, because each restart needs the redundancy.
//   - A process is removed last, when its replacement serves and nobody has its address any more.
//   - A first tiering instance starts after the restarts, because it needs controllers that know of the bucket.
func (r *rollout) steps() []Step {
	dead := lists.Filter(r.leaving, func(p Process) bool { return r.unit(p).State == Down })
	live := lists.Filter(r.leaving, func(p Process) bool { return r.unit(p).State != Down })
	steps := slices.Concat(
		r.preparations(),
		r.previewRestore(),
		r.starts(),
		each(RemoveVoter, lists.Filter(dead, r.mayVote)),
		r.joins(),
		r.reloads(),
		together(Undrain, lists.Filter(r.wanted, r.isDrainedByMistake)),
		r.giveUp(r.goneNodes()),
		together(Drain, lists.Filter(dead, r.mayHaveReplicas)),
		r.restarts(),
		together(Start, lists.Filter(r.wanted, r.startsLate)),
		r.newKeys(),
		r.giveUp(r.replacedNodes()),
		together(Drain, lists.Filter(live, r.mayHaveReplicas)),
		each(RemoveVoter, lists.Filter(live, r.mayVote)),
		lists.Flat(lists.Filter(r.leaving, r.hasRemains), r.removal),
		each(Unregister, lists.Filter(r.leaving, r.mayHaveReplicas)),
		r.discard(),
	)
	return slices.Concat(steps, r.conclusions(steps))
}

func together(kind Kind, processes []Process) []Step {
	if len(processes) == 0 {
		return nil
	}
	return []Step{{Kind: kind, Processes: processes}}
}

func each(kind Kind, processes []Process) []Step {
	return lists.Map(processes, func(p Process) Step { return Step{Kind: kind, Processes: []Process{p}} })
}

func hostsOf(processes []Process) []string {
	return lists.Distinct(lists.Map(processes, func(p Process) string { return p.Host }))
}

func (r *rollout) unit(p Process) Unit { return r.site.Units[p.File()] }

// preparations are the steps that restart nothing: the check, the backup, the files and the package. The files are copied before the package
// is installed, so that a process that crashes meanwhile finds keys that it knows.
func (r *rollout) preparations() (steps []Step) {
	installing := lists.Filter(hostsOf(r.wanted), r.needsPackage)
	copying := r.copy(r.site.contents, r.first)
	later := r.copy(r.first.contents, r.final)
	outdated := hostsOf(lists.Filter(r.wanted, func(p Process) bool { return r.unit(p).Replaced }))
	if hosts := lists.Distinct(slices.Concat(installing, copying.Hosts, later.Hosts, outdated)); len(hosts) > 0 {
		steps = append(steps, Step{Kind: Check, Hosts: hosts, Files: r.final.data})
	}
	if ready := r.readyControllers(); len(r.otherVersions()) > 0 && len(ready) > 0 {
		steps = append(steps, Step{Kind: Backup, Processes: ready})
	}
	steps = slices.Concat(steps, r.freeing, r.mark())
	// A machine without any package gets it before the files: the package creates the user who owns them, and if it came later, its own files
	// would land beside ours.
	bare := lists.Filter(installing, func(host string) bool { return r.site.Binaries[host].Version == "" })
	for _, s := range []Step{{Kind: Install, Hosts: bare}, r.own(), copying, {Kind: Install, Hosts: without(installing, bare)}} {
		if len(s.Hosts) > 0 {
			steps = append(steps, s)
		}
	}
	return steps
}

// previewRestore checks the recovery point of a cluster that is to be restored, as long as no controller runs or has data.
func (r *rollout) previewRestore() []Step {
	controllers := lists.Filter(r.wanted, Process.IsController)
	hasBegun := func(p Process) bool { return r.hasData(p) || r.unit(p).State != Down }
	if !r.next.Cluster.isRestored() || len(controllers) == 0 || r.hasRun() || slices.ContainsFunc(controllers, hasBegun) {
		return nil
	}
	return []Step{{Kind: PreviewRestore, Hosts: hostsOf(controllers[:1])}}
}

// PreviewRestoreCommand is what root runs for that step. The service's user may have the credentials for the store, and only
// the packages create its working directory before the first start.
const PreviewRestoreCommand = "runuser -u chancery -- env -C / chancery controllerd preview-restore --config " + InstallDir + "controllerd.properties"

func (r *rollout) needsPackage(host string) bool {
	return r.Package != nil && r.site.Binaries[host].Sum != r.Package.Sum
}

func (r *rollout) readyControllers() []Process {
	return lists.Filter(slices.Concat(r.wanted, r.leaving), func(p Process) bool { return p.IsController() && r.unit(p).Health == Ready })
}

func (r *rollout) copy(from contents, to fileSet) Step {
	s := Step{Kind: Copy, Files: Files{}}
	hosts := hostsOf(r.wanted)
	for _, file := range sortedKeys(to.data) {
		if host := hostOf(file); slices.Contains(hosts, host) && from.Sums[file] != to.Sums[file] {
			s.Files[file] = to.data[file]
			s.Hosts = append(s.Hosts, host)
		}
	}
	s.Hosts = slices.Compact(s.Hosts)
	return s
}

// retired returns the credentials that have left the folder, and that a machine of ours still has.
func (r *rollout) retired() []string {
	own := lists.Filter(r.next.Retired, func(file string) bool { return r.site.Sums[file] != "" })
	return lists.Filter(lists.Distinct(append(own, r.othersCredentials()...)), func(file string) bool {
		return r.answers(hostOf(file)) && !r.isGone(hostOf(file))
	})
}

func (r *rollout) discard() []Step {
	s := Step{Kind: Discard, Paths: map[string][]string{}}
	for _, file := range r.retired() {
		host, name, _ := strings.Cut(file, "/")
		s.Paths[host] = append(s.Paths[host], name)
	}
	s.Hosts = sortedKeys(s.Paths)
	if len(s.Hosts) == 0 {
		return nil
	}
	return []Step{s}
}

// readAtStart returns the names of the files that a process reads only when it starts. Key stores and recovery keys are not among them, because running
// processes reload those.
func (r *rollout) readAtStart(p Process) []string {
	settings := maps.Clone(r.next.Settings[p.File()])
	delete(settings, listenerKeyStoreKey)
	return append(settings.ownFiles(), p.Service+".properties", trustStore)
}

// isStale reports whether a process runs with another binary, other files, other disks or in another unit than it has after the preparations.
// If it has not said which files it has read, any change since its start counts, even that of an owner. That includes the second in which it
// began, so whoever copies files lets that second pass.
func (r *rollout) isStale(p Process) bool {
	unit := r.unit(p)
	differs := func(name string) bool {
		file := p.Host + "/" + name
		if read, isKnown := unit.StartedWith[InstallDir+name]; isKnown {
			return read != r.first.Sums[file]
		}
		return r.site.Sums[file] != r.first.Sums[file] || !r.site.Written[file].Before(unit.Since)
	}
	hasOtherBinary := unit.Replaced || r.needsPackage(p.Host)
	return r.isMisplaced(p) || unit.State != Down && (r.RestartAll || hasOtherBinary || r.runsWithoutDisk(p) || slices.ContainsFunc(r.readAtStart(p), differs))
}

// hasRun reports whether the cluster has ever had a quorum. A storage node writes to its directories only then.
func (r *rollout) hasRun() bool {
	return slices.ContainsFunc(slices.Concat(r.wanted, r.leaving), func(p Process) bool { return p.IsNode() && r.hasData(p) })
}

func (r *rollout) hasData(p Process) bool {
	return len(r.data(p)) > 0 || r.temporaryData(p) != ""
}

// mustJoin reports whether a controller lacks its place in an existing quorum: it says so itself, it was removed, or it has no data. The
// first voters of a new cluster have no data either, but found the quorum instead.
func (r *rollout) mustJoin(p Process) bool {
	if !p.IsController() {
		return false
	}
	unit := r.unit(p)
	isFounder := !r.hasRun() && slices.Contains(r.next.FirstVoters, r.next.voter(p))
	return unit.Health == Candidate || unit.Health == FormerVoter || r.wasRemoved(p) || (!r.hasData(p) && !isFounder)
}

// wasRemoved reports whether a controller has data from a quorum that has let it go. It would exit at once.
func (r *rollout) wasRemoved(p Process) bool {
	return r.unit(p).State == Down && r.hasData(p) && !r.mayVote(p)
}

// startsLate reports whether a process starts only after the restarts. A tiering instance does while any controller must restart, since that
// controller may not know of the bucket yet.
func (r *rollout) startsLate(p Process) bool {
	isStaleController := func(c Process) bool { return c.IsController() && r.isStale(c) }
	return p.Service == tiering && r.needsStart(p) && slices.ContainsFunc(r.wanted, isStaleController)
}

// needsStart is true for what is down, and for what must restart and serves nobody. Controllers that are seen to lack a quorum restart
// together, because none of them can become ready alone.
func (r *rollout) needsStart(p Process) bool {
	unit := r.unit(p)
	servesNobody := unit.State == Starting || (p.IsController() && unit.Health == Unready && len(r.readyControllers()) == 0)
	if p.Joined && !r.needsStart(nodeOn(p.Host)) { // Its start would be the restart of a node that serves.
		return false
	}
	return !r.mustJoin(p) && (unit.State == Down || (r.isStale(p) && servesNobody))
}

func (r *rollout) starts() []Step {
	starting := lists.Filter(r.wanted, func(p Process) bool { return r.needsStart(p) && !r.startsLate(p) })
	running := lists.Filter(r.wanted, func(p Process) bool { return !r.needsStart(p) && !r.mustJoin(p) })
	// Waiting comes before any restart, so a change that has kept one process from becoming ready reaches no second one.
	unready := lists.Filter(running, func(p Process) bool { return r.unit(p).Health != Ready && !r.isStale(p) && !r.AcceptOutage })
	// If HAProxy and a starting gateway disagree on the PROXY protocol, HAProxy is reloaded before the gateway starts.
	var reloads []Step
	if slices.ContainsFunc(starting, r.hasWrongLine) {
		reloads = r.reloads()
	}
	return slices.Concat(
		together(Enable, lists.Filter(running, func(p Process) bool { return !r.unit(p).Enabled && !p.Joined && !r.unit(p).IsInNode })),
		together(Start, lists.Filter(starting, Process.IsController)),
		reloads,
		together(Start, slices.DeleteFunc(starting, Process.IsController)),
		together(Await, unready),
	)
}

func (r *rollout) joins() []Step {
	return lists.Map(lists.Filter(r.wanted, r.mustJoin), func(p Process) Step {
		return Step{Kind: Join, Processes: []Process{p}, Replaces: slices.Contains(r.Gone, p.Host), Resets: r.wasRemoved(p)}
	})
}

// restarts restarts processes one at a time, in the order of their services, which begins with the controllers. The active controller is the
// last of those, so that leadership changes only once. What is cut off or unready is the first of its service, because the change may be its repair.
// A gateway whose line in HAProxy must change gets a Switch instead.
func (r *rollout) restarts() []Step {
	processes := lists.Filter(r.wanted, func(p Process) bool {
		return r.isStale(p) && !r.needsStart(p) && !r.mustJoin(p) && !r.runsInLeavingNode(p)
	})
	steps := r.restartsOf(processes, r.first.contents)
	rank := func(s Step) int {
		switch {
		case slices.ContainsFunc(s.Processes, func(p Process) bool { return r.unit(p).CutOff != "" || r.unit(p).Health == Unready }):
			return -1
		case r.isActiveController(s.Processes[0]):
			return 1
		}
		return 0
	}
	order := func(s Step) int { return slices.Index(services, serviceOf(s.Processes[0].Service)) }
	slices.SortStableFunc(steps, func(a, b Step) int {
		if order(a) == order(b) {
			return cmp.Compare(rank(a), rank(b))
		}
		return cmp.Compare(order(a), order(b))
	})
	pending := r.pendingSwitches()
	for i, s := range steps {
		if p, found := lists.Find(s.Processes, Process.IsGateway); found && slices.Contains(pending, p.Host) {
			pending = without(pending, []string{p.Host})
			e := r.next.Cluster.entranceOf(p.Pool)
			steps[i] = Step{Kind: Switch, Processes: s.Processes, Pool: p.Pool, Hosts: r.ownBalancers(e), Config: string(r.next.haproxy(e, pending)), Spreads: true}
		}
	}
	return steps
}

func (r *rollout) isActiveController(p Process) bool {
	return p.IsController() && r.site.Cluster != nil && r.site.Cluster.Voters[p.ID].Leads
}

// newKeys copies the final files once every process runs a release that knows their keys, and restarts the processes whose files change.
func (r *rollout) newKeys() []Step {
	copying := r.copy(r.first.contents, r.final)
	if len(copying.Hosts) == 0 {
		return nil
	}
	changed := lists.Filter(r.wanted, func(p Process) bool { return copying.Files.has(p.File()) })
	return append([]Step{copying}, r.restartsOf(changed, r.final.contents)...)
}

// mayVote reports whether a process may be a voter. Any controller may, unless the cluster has answered and does not list it.
func (r *rollout) mayVote(p Process) bool {
	return p.IsController() && (r.site.Cluster == nil || r.isKnown(p))
}

// mayHaveReplicas is the same for a storage node and its registration.
func (r *rollout) mayHaveReplicas(p Process) bool {
	return p.IsNode() && (r.site.Cluster == nil || r.isKnown(p))
}

// member returns what the cluster says of a controller or a storage node.
func (r *rollout) member(p Process) (m Member, isKnown bool) {
	switch {
	case r.site.Cluster == nil:
	case p.IsController():
		m, isKnown = r.site.Cluster.Voters[p.ID]
	case p.IsNode():
		m, isKnown = r.site.Cluster.Nodes[p.ID]
	}
	return m, isKnown
}

func (r *rollout) isKnown(p Process) bool {
	_, isKnown := r.member(p)
	return isKnown
}

// isDrainedByMistake is for a node that is back in ClusterFile before its removal was complete.
func (r *rollout) isDrainedByMistake(p Process) bool {
	m, _ := r.member(p)
	return m.DrainedByDeploy
}

// hasRemains reports whether a leaving process has left anything to remove on its machine: a unit, data or a key store.
func (r *rollout) hasRemains(p Process) bool {
	return !r.isGone(p.Host) && (r.unit(p).isInUse() || r.hasData(p) || r.site.Sums[p.Host+"/"+keyStoreOf(p.Service)] != "")
}

// conclusions returns what must follow the given steps: spreading the clients, waiting until all is ready, and electing the preferred
// leaders.
func (r *rollout) conclusions(steps []Step) (more []Step) {
	has := func(test func(Step) bool) bool { return slices.ContainsFunc(steps, test) }
	for _, e := range r.next.Cluster.entrances() {
		if has(func(s Step) bool { return s.Spreads && s.Pool == e.pool }) {
			gateways := lists.Filter(r.wanted, func(p Process) bool { return p.IsGateway() && p.Pool == e.pool })
			more = append(more, Step{Kind: Spread, Pool: e.pool, Hosts: r.ownBalancers(e), Processes: gateways})
		}
	}
	isCatchingUp := slices.ContainsFunc(r.wanted, r.isOutOfSync)
	mayCatchUp := r.Deploys && r.site.Cluster == nil // Then only the admin ports can tell.
	if len(steps) > 0 || isCatchingUp || mayCatchUp {
		more = append(more, Step{Kind: Verify, Processes: lists.Map(r.wanted, r.final.place)})
	}
	movesLeaders := func(s Step) bool {
		return (s.Kind == Restart || s.Kind == Switch || s.Kind == Start) && slices.ContainsFunc(s.Processes, Process.IsNode)
	}
	if r.hasRun() && (isCatchingUp || has(movesLeaders)) {
		more = append(more, Step{Kind: Elect})
	}
	return more
}

func (r *rollout) isOutOfSync(p Process) bool {
	id := int32(p.ID)
	lacks := func(partition Partition) bool {
		return slices.Contains(partition.Replicas, id) && !slices.Contains(partition.ISR, id)
	}
	return p.IsNode() && slices.ContainsFunc(cmp.Or(r.site.Cluster, &Facts{}).Partitions, lacks)
}
