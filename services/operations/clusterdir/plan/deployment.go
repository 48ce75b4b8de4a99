package plan

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/kafka/nodepool"
)

// Wishes are the flags of `chancery deploy` that concern the machines.
type Wishes struct {
	// Version is that of the command.
	Version string
	// LacksKey reports whether a version refuses a key that the command knows. If it is nil, the list of new keys decides.
	LacksKey func(version, key string) bool
	// Package is the binary in the package to install, if there is one.
	Package    *Binary
	RestartAll bool
	// Gone are the hosts whose machines the operator has given up.
	Gone []string
	// These are the operator's confirmations.
	ShortenRetention, AcceptOutage, HideClients, AcceptOldFolder bool
}

// Deployment is what remains to make the machines match the folder.
type Deployment struct {
	// Changes compares the folder with the machines.
	Changes []string
	// From is a version that runs, if it is not To.
	From, To string
	Steps    []Step
	Notes    []string
	// PrecheckedDrain are the storage nodes to be drained, if the cluster can judge that before the first step.
	PrecheckedDrain []Process
	// Outages lists all that --accept-outage accepts in this run.
	Outages []string
	// Unconfirmed says why the steps must not begin; nil if they may.
	Unconfirmed error
	// Incomplete says what the steps leave undone; nil if they do everything.
	Incomplete error
	// Begin is written before the first step, and Finish after the last.
	Begin, Finish []Write

	rollout *rollout
	// listed has the outage in Outages for the stop of each process, by its file.
	listed map[string]Outage
}

// Deploy plans the steps for a site, or refuses it.
func (p *Plan) Deploy(site *Site, w Wishes) (*Deployment, error) {
	before := p.planner.newRollout(site, w)
	freed := before.failedAttempt()
	r := p.planner.newRollout(site.afterFreeing(freed), w)
	r.freeing = before.free(freed)
	if err := errors.Join(r.refuseMachines(), r.refuseVersions(), r.refuseAbandonedPools()); err != nil {
		return nil, err
	}
	d := &Deployment{Changes: r.changes(), To: r.target(), Steps: r.steps(), Incomplete: r.incomplete(), rollout: r}
	if others := r.otherVersions(); len(others) > 0 {
		d.From = others[0]
	}
	d.PrecheckedDrain = r.drainToPrecheck()
	d.Notes = r.notes(d.Steps)
	d.listOutages()
	d.Unconfirmed = errors.Join(
		r.confirmOldFolder(), r.refuseTemporaryData(d.Steps), d.RefuseOverridden(site.Overrides), r.confirmRetention(), r.confirmHiddenClients(),
		r.confirmOutages(d.Steps), r.confirmLogin(d.Steps),
	)
	d.Begin, d.Finish = r.commits(d.Incomplete == nil)
	return d, nil
}

func (p *planner) newRollout(site *Site, w Wishes) *rollout {
	if w.LacksKey == nil {
		w.LacksKey = clustersettings.LacksKey
	}
	r := &rollout{planner: p, Wishes: w, site: site}
	r.wanted = lists.Filter(p.next.members(), func(process Process) bool { return r.answers(process.Host) })
	r.leaving = lists.Filter(p.next.Leaving, func(process Process) bool { return r.answers(process.Host) || r.isGone(process.Host) })
	r.leaving = append(r.leaving, lists.Filter(r.strangers(), func(process Process) bool { return !keepsData(process.Service) })...)
	r.first = r.filesFor(append(r.otherVersions(), r.lingeringVersions()...))
	r.final = r.filesFor(r.lingeringVersions())
	r.wanted = lists.Map(r.wanted, r.first.place)
	return r
}

// hosts are those of the machines that are wanted or being removed.
func (r *rollout) hosts() []string { return hostsOf(slices.Concat(r.next.members(), r.next.Leaving)) }

func (r *rollout) answers(host string) bool { return r.site.Unreachable[host] == "" }

// isGone reports whether a machine is given up, so that no step runs on it. The operator must have named it with --gone, and it must be
// unreachable or another cluster's. If a named machine answers and is ours, its processes are removed like any others.
func (r *rollout) isGone(host string) bool {
	return slices.Contains(r.Gone, host) && (!r.answers(host) || r.foreignness(host) != "")
}

// drainToPrecheck returns the leaving storage nodes for which the cluster can say, before the first step, whether their replicas have
// somewhere to go. It leaves out the nodes of a pool that has a wanted node which is not live yet, since that node may take the replicas. It
// also leaves out dead nodes, whose drain must hold nothing up.
func (r *rollout) drainToPrecheck() []Process {
	isLive := func(p Process) bool {
		m, _ := r.member(p)
		return m.Live
	}
	growing := lists.Pick(r.next.members(), func(p Process) (nodepool.Name, bool) { return p.Pool, p.IsNode() && !isLive(p) })
	return lists.Filter(r.leaving, func(p Process) bool { return p.IsNode() && isLive(p) && !slices.Contains(growing, p.Pool) })
}

// strangers are the units on our machines that the folder has never had, or has forgotten.
func (r *rollout) strangers() []Process {
	known := lists.Map(slices.Concat(r.wanted, r.next.Leaving), Process.File)
	return lists.Filter(lists.Flat(hostsOf(r.wanted), Units), func(p Process) bool {
		return r.unit(p).isInUse() && !slices.Contains(known, p.File())
	})
}

// target is the version that all processes have in the end.
func (r *rollout) target() string {
	if r.Package != nil {
		return r.Package.Version
	}
	for _, p := range r.wanted {
		if version := r.site.Binaries[p.Host].Version; version != "" {
			return version
		}
	}
	return ""
}

// otherVersions returns the versions other than the target that processes run, or that are installed where an enabled process would start
// with them after a crash.
func (r *rollout) otherVersions() []string {
	var versions []string
	for _, p := range slices.Concat(r.wanted, r.leaving) {
		versions = append(versions, r.unit(p).Version)
		if r.unit(p).Enabled && slices.Contains(hostsOf(r.wanted), p.Host) {
			versions = append(versions, r.site.Binaries[p.Host].Version)
		}
	}
	return without(lists.Distinct(versions), []string{"", r.target()})
}

// lingeringVersions returns the versions that may still run after the steps. That is only the target, unless a machine does not answer: its
// processes are not upgraded, and only the cluster can tell their versions.
func (r *rollout) lingeringVersions() []string {
	versions := []string{r.target()}
	if len(r.unanswered()) > 0 {
		versions = append(versions, r.otherVersions()...)
		if r.site.Cluster != nil {
			versions = append(versions, r.site.Cluster.Versions...)
		}
	}
	return versions
}

// filesFor returns the generated files without the keys that any of the versions would refuse as unknown.
func (r *rollout) filesFor(versions []string) fileSet {
	set := fileSet{contents{Settings: maps.Clone(r.next.Settings), Sums: maps.Clone(r.next.Sums)}, maps.Clone(r.generated)}
	for file, all := range r.next.Settings {
		known := maps.Clone(all)
		maps.DeleteFunc(known, func(key, _ string) bool {
			return slices.ContainsFunc(versions, func(version string) bool { return r.LacksKey(version, key) })
		})
		set.Settings[file] = known
		set.data[file] = known.encode()
		set.Sums[file] = sum(set.data[file])
	}
	return set
}

// unanswered are the hosts that may still run something of ours, and cannot be reached.
func (r *rollout) unanswered() []string {
	return lists.Filter(r.hosts(), func(host string) bool { return !r.answers(host) && !r.isGone(host) })
}

func (r *rollout) incomplete() error {
	var errs []error
	for _, host := range r.unanswered() {
		errs = append(errs, fmt.Errorf("%s is left as it is, because it cannot be reached: %s\n  Run the command again when it answers. "+
			"If the machine is lost for good, replace it in %s or remove it there, and add --gone %[1]s", host, r.site.Unreachable[host], ClusterFile))
	}
	for _, e := range r.next.Cluster.entrances() {
		for _, host := range r.missedBalancers(e) {
			errs = append(errs, fmt.Errorf("the load balancer %s is left as it is, because %s\n  If somebody else manages it, write 'balancers: []' into %s",
				host, r.whyNotOwn(host), e.section()))
		}
	}
	return errors.Join(errs...)
}

func (r *rollout) whyNotOwn(host string) string {
	switch {
	case !r.answers(host):
		return "it cannot be reached: " + r.site.Unreachable[host]
	case r.site.Balancers[host].Config == "":
		return "HAProxy is not installed there"
	}
	return "its HAProxy has somebody else's file"
}

func (r *rollout) changes() []string {
	hosts := hostsOf(r.wanted)
	files := lists.Filter(sortedKeys(r.final.Sums), func(file string) bool { return slices.Contains(hosts, hostOf(file)) })
	lines := summarize(files, func(file, name string) []string {
		if r.site.Sums[file] == r.final.Sums[file] {
			return nil
		}
		return differences(r.site.contents, r.final.contents, file, name)
	})
	lines = append(lines, summarize(r.retired(), func(_, name string) []string { return []string{"remove " + name} })...)
	if installing := lists.Filter(hosts, r.needsPackage); len(installing) > 0 {
		lines = append(lines, fmt.Sprintf("install chancery %s (%s)", r.target(), strings.Join(installing, ", ")))
	}
	for _, e := range r.next.Cluster.entrances() {
		config := string(r.next.haproxy(e, nil))
		if outdated := lists.Filter(r.ownBalancers(e), func(host string) bool { return r.site.Balancers[host].Config != config }); len(outdated) > 0 {
			lines = append(lines, fmt.Sprintf("replace %s (%s)", e.file(), strings.Join(outdated, ", ")))
		}
		for _, host := range lists.Filter(r.ownBalancers(e), func(host string) bool { return r.site.Balancers[host].Failure != "" }) {
			lines = append(lines, "reload HAProxy, because "+r.site.Balancers[host].Failure)
		}
	}
	if len(r.leaving) > 0 {
		lines = append(lines, "remove "+describe(r.leaving))
	}
	return lines
}

func (r *rollout) notes(steps []Step) (notes []string) {
	for _, host := range lists.Filter(without(r.Gone, r.hosts()), func(string) bool { return !r.StartOver }) {
		notes = append(notes, fmt.Sprintf("Warning: --gone %s has no effect, because the folder has no such machine, or has finished its removal.", host))
	}
	if len(r.freeing) > 0 {
		notes = append(notes, "The machines have the remains of a start that never had a quorum, so the cluster is started again from empty directories.")
	}
	switch {
	case r.site.RefusesLogin:
		notes = append(notes, "Warning: "+wrongPassword)
	case r.site.Cluster == nil && r.hasRun():
		notes = append(notes, "Warning: the cluster does not answer: "+r.site.Silence)
	}
	if len(r.otherVersions()) > 0 && len(r.readyControllers()) == 0 && r.hasRun() {
		notes = append(notes, "Warning: no controller is ready, so the metadata cannot be backed up first.")
	}
	if withheld := r.keysMissingIn(r.final); len(withheld) > 0 && len(r.unanswered()) > 0 {
		notes = append(notes, fmt.Sprintf("No file gets %s before all processes have a release that knows it.", strings.Join(withheld, " or ")))
	}
	if !r.hasRun() {
		notes = append(notes, r.consoleNote())
	}
	for _, e := range r.next.Cluster.entrances() {
		notes = append(notes, r.balancerNotes(e, steps)...)
	}
	return slices.Concat(notes, r.diskNotes(), r.poolNotes(), r.settingNotes(r.site.contents), r.overrideNotes(),
		r.loginNotes(), r.zoneNotes(), r.addressNotes(), r.portNotes(), r.keyNotes())
}

// keysMissingIn returns the keys that a set of files leaves out.
func (r *rollout) keysMissingIn(set fileSet) []string {
	var keys []string
	for file, all := range r.next.Settings {
		keys = append(keys, without(sortedKeys(all), sortedKeys(set.Settings[file]))...)
	}
	return lists.Distinct(keys)
}

// balancerNotes say what a load balancer needs that the command leaves alone.
func (r *rollout) balancerNotes(e entrance, steps []Step) []string {
	gateways := r.next.Cluster.hostsIn(e.pool, gateway)
	changesGateways := slices.ContainsFunc(steps, func(s Step) bool {
		return (s.Kind == Start || s.Kind == Remove) && slices.ContainsFunc(s.Processes, func(p Process) bool { return p.IsGateway() && p.Pool == e.pool })
	})
	if len(r.ownBalancers(e)) > 0 { // The command manages the load balancer itself.
		return nil
	}
	// An operator who has written down who manages it is told only when something changes for it.
	if e.Balancers != nil && !changesGateways && len(r.protocolChanges(e)) == 0 && !r.differs(e.file()) {
		return nil
	}
	ports := eachListener(func(l listener) string {
		return fmt.Sprintf("%d,%s,%d,%d", l.port, l.brokerPorts(r.next.BrokerPorts), l.consolePort, l.registryPort)
	})
	needs := fmt.Sprintf("It must forward the TCP ports %s to %s, and check /readyz on their port %d.", ports, strings.Join(gateways, ", "), gatewayAdminPort)
	if hosts := lists.Filter(gateways, r.next.usesProxyProtocol); len(hosts) > 0 {
		needs += fmt.Sprintf(" On all those ports but the check's, it must send a PROXY header to %s.", strings.Join(hosts, ", "))
	}
	if e.Balancers != nil || len(r.missedBalancers(e)) > 0 {
		return []string{"The load balancer" + ofPool(e.pool) + " is left alone. " + needs}
	}
	return []string{
		fmt.Sprintf("The load balancer %s is left alone, because %s", e.Address, r.whyNotOwn(e.Address)), "  " + needs,
		fmt.Sprintf("  If somebody else manages it, write 'balancers: []' into %s. To let this command replace HAProxy's file, write 'balancers: [%s]'.", e.section(), e.Address),
	}
}

// commits returns the writes of the folder's state, before the first step and after the last. They keep the state true wherever the run
// is interrupted: ids are stored before any machine gets one, and a removed process is forgotten only after its last step.
func (r *rollout) commits(isComplete bool) (begin, finish []Write) {
	during := *r.next
	during.Retired = lists.Distinct(slices.Concat(r.next.Retired, r.othersCredentials()))
	during.ChangingCA = r.last.ChangingCA || r.changesTrust()
	entrances := r.next.Cluster.entrances()
	during.Managed = slices.Concat(lists.Flat(entrances, r.ownBalancers), lists.Flat(entrances, r.missedBalancers))
	after := during
	after.ChangingCA = during.ChangingCA && !isComplete
	removed := lists.Map(r.leaving, Process.File)
	after.Leaving = lists.Filter(r.next.Leaving, func(p Process) bool { return !slices.Contains(removed, p.File()) })
	gone := lists.Filter(r.leaving, func(p Process) bool { return p.IsNode() && r.isGone(p.Host) })
	after.GivenUp = slices.Concat(r.next.GivenUp, gone)
	after.Retired = lists.Filter(during.Retired, func(file string) bool { return slices.Contains(r.unanswered(), hostOf(file)) })
	return []Write{r.nextLineage().write(), during.write()}, []Write{after.write()}
}

// Login is how the command reaches the cluster as its super user.
type Login struct {
	Settings Settings
	// Trusted has every CA whose certificates a gateway may have during a change, and Names every address that those may be for.
	Trusted []byte
	Names   []string
}

// Login returns what the folder has for that.
func (p *Plan) Login() Login {
	return Login{
		Settings: p.planner.clientSettings(), Names: p.planner.next.Addresses,
		Trusted: []byte(p.planner.next.TrustStore + string(p.planner.folder[ownCAFile])),
	}
}
