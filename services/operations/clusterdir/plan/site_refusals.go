package plan

import (
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// This file stops a deployment before its first step if the machines are not what the folder expects, as with a mistyped host, an old
// copy of the folder, or a disk that is not mounted. The functions named refuse... find such mistakes. Those named confirm... find
// steps that do harm, and that the operator must allow with a flag or prepare for. A preview shows their errors as warnings.
//
// A rollout compares the folder with the site, which is what the machines have. Its wanted processes are those of ClusterFile on
// machines that answer, and its leaving ones are being removed. A host is gone if the operator has given it up with --gone, and it is
// indeed unreachable or another cluster's.

// refuseMachines keeps the steps from a machine or from data that are not what the folder takes them for.
func (r *rollout) refuseMachines() error {
	var errs []error
	for _, host := range hostsOf(slices.Concat(r.wanted, r.leaving)) {
		if why := r.foreignness(host); why != "" && (!r.isGone(host) || slices.Contains(hostsOf(r.wanted), host)) {
			errs = append(errs, fmt.Errorf("%s belongs to another cluster, because %s: correct %s or --dir; if that cluster's folder is lost, "+
				"see docs/runbooks/lost-folder.md; to take the machine from it, run 'chancery deploy --free %[1]s'", host, why, ClusterFile))
		}
		if r.site.Aliases[host] {
			errs = append(errs, fmt.Errorf("%s is the same machine as another host of the folder, but a machine cannot change its name: "+
				"put the former one back into %s; to give the cluster up and start again, run 'chancery deploy --free all'", host, ClusterFile))
		}
	}
	if len(errs) > 0 {
		return errors.Join(errs...)
	}
	if !r.hasRun() && len(r.unanswered()) > 0 || len(r.wanted) == 0 {
		return fmt.Errorf("nothing was changed, because no machine that answers has a cluster, and a first start needs all of them:\n%s\n"+
			"If you have removed such a host from %s, name it with --gone", r.reasons(r.unanswered()), ClusterFile)
	}
	// A mistyped host must not enter the folder, which would remember it until it is named as gone.
	for _, host := range without(r.unanswered(), append(r.last.Cluster.hosts(), hostsOf(r.next.Leaving)...)) {
		errs = append(errs, fmt.Errorf("%s is new in %s, and cannot be reached: %s\n  Correct its name, or start it", host, ClusterFile, r.site.Unreachable[host]))
	}
	for _, p := range lists.Filter(r.strangers(), func(p Process) bool { return keepsData(p.Service) }) {
		errs = append(errs, fmt.Errorf("%s has the unit %s, which the folder does not know: use the newest copy of the folder, "+
			"or stop and disable that unit", p.Host, p.Unit()))
	}
	for _, host := range lists.Filter(r.next.Cluster.hosts(), r.isGone) {
		errs = append(errs, fmt.Errorf("%s is gone, and no new machine answers there: %s\n  Start one at that address, or replace it in %s",
			host, r.site.Unreachable[host], ClusterFile))
	}
	errs = append(errs, r.refuseNewQuorum(), r.refuseStaleFolder())
	return errors.Join(slices.Concat(errs, lists.Map(r.wanted, r.refuseData), lists.Map(r.leaving, r.refuseLiving), lists.Map(hostsOf(r.wanted), r.refuseUnfit))...)
}

func (r *rollout) reasons(hosts []string) string {
	return strings.Join(lists.Map(hosts, func(host string) string { return "  " + host + ": " + r.site.Unreachable[host] }), "\n")
}

// foreignness says why a machine is another cluster's; empty if it is ours or unused.
func (r *rollout) foreignness(host string) string {
	own := r.clusterID()
	dirs := r.dataOn(host)
	for _, dir := range dirs {
		if own != "" && dir.ClusterID != "" && dir.ClusterID != own {
			return fmt.Sprintf("%s has the cluster id %s, and this cluster has %s", dir.Path, dir.ClusterID, own)
		}
	}
	inUse := func(p Process) bool { return r.unit(p).isInUse() }
	switch p, isInUse := lists.Find(Units(host), inUse); {
	case r.trustsUs(host):
		return ""
	case isInUse:
		return "it runs " + p.Unit() + " without this folder's CA"
	case len(dirs) > 0 && own == "": // Data with our id is a disk that has outlived its machine.
		return "it has data in " + dirs[0].Path + ", but not this folder's CA"
	}
	return ""
}

// trustsUs reports whether a machine has one of the CAs that the folder has or has just had.
func (r *rollout) trustsUs(host string) bool {
	ours := certificatesIn(r.next.TrustStore + r.last.TrustStore)
	return slices.ContainsFunc(certificatesIn(string(r.site.Files[host+"/"+trustStore])), func(ca string) bool { return slices.Contains(ours, ca) })
}

func certificatesIn(text string) (all []string) {
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		all = append(all, string(block.Bytes))
	}
	return all
}

// clusterID is the one that most directories on our machines have; empty if none has any.
func (r *rollout) clusterID() (id string) {
	counts := map[string]int{}
	for _, dir := range lists.Flat(lists.Filter(hostsOf(r.wanted), r.trustsUs), r.dataOn) {
		counts[dir.ClusterID]++
		if dir.ClusterID != "" && (id == "" || counts[dir.ClusterID] > counts[id]) {
			id = dir.ClusterID
		}
	}
	return id
}

// refuseData checks that a process's directories have its own data. It refuses the data of another node id, an id that a running
// process has elsewhere, and a known member whose data is missing, unless --gone says that its machine or disk is new.
func (r *rollout) refuseData(p Process) error {
	for _, dir := range r.data(p) {
		if dir.NodeID != "" && dir.NodeID != idText(p) {
			return fmt.Errorf("%s is node %d in the folder, but %s has the data of node %s: a machine cannot change its name, so put the former one "+
				"back into %s, or use the newest copy of the folder; if that node was removed, run 'chancery deploy --free %s'", p, p.ID, dir.Path, dir.NodeID, ClusterFile, p.Host)
		}
	}
	m, isKnown := r.member(p)
	switch unit := r.unit(p); {
	case m.Live && unit.State == Down && !r.hasData(p):
		return fmt.Errorf("%s is to get the id %d, which a running process has: use the newest copy of the folder; "+
			"if that machine has only just died, run the command again", p, p.ID)
	case slices.Contains(r.Gone, p.Host):
		return nil
	case isKnown && !r.hasData(p) && unit.State == Down, unit.Health == FormerVoter, unit.Health == Candidate && isKnown:
		return fmt.Errorf("%s has lost its data in %s: mount its disk; if the machine or the disk is a new one, add --gone %s", p, strings.Join(p.Dirs, " and "), p.Host)
	}
	return nil
}

func (r *rollout) refuseLiving(p Process) error {
	if m, _ := r.member(p); m.Live && r.isGone(p.Host) {
		return fmt.Errorf("%s is not gone, because the cluster hears from its %s: switch the machine off, or make it answer ssh", p.Host, p.Service)
	}
	return nil
}

// refuseNewQuorum keeps empty controllers from founding a second cluster beside the data of the first.
func (r *rollout) refuseNewQuorum() error {
	mayHaveLog := func(p Process) bool {
		return p.IsController() && (r.hasData(p) || !r.answers(p.Host) && !r.isGone(p.Host))
	}
	if !r.hasRun() || slices.ContainsFunc(slices.Concat(r.next.members(), r.next.Leaving), mayHaveLog) {
		return nil
	}
	return errors.New("the storage nodes have data, but no controller has: mount the controllers' disks, or restore the metadata " +
		"(docs/runbooks/metadata-backup.md#restore)")
}

// refuseVersions checks the version that is to run. All machines must end with the same one, it must be compatible with those that run
// now, and it must have every feature and setting that is in use.
func (r *rollout) refuseVersions() error {
	target := r.target()
	for _, host := range hostsOf(r.wanted) {
		switch installed := r.site.Binaries[host].Version; {
		case r.Package != nil:
		case installed == "":
			return fmt.Errorf("chancery is not installed on %s: add --package FILE", host)
		case installed != target:
			return fmt.Errorf("%s has chancery %s installed, and another machine has %s: add --package with the one that all are to have", host, installed, target)
		}
	}
	if r.rollsBack() && clustersettings.Membership.IsMissingIn(target) {
		return fmt.Errorf("chancery %s is too old to take over this cluster: a rollback goes back by one release at most "+
			"(docs/production/upgrade.md#roll-back)", target)
	}
	for _, version := range append(r.otherVersions(), target) {
		if clustersettings.CompareReleases(version, r.Version) > 0 {
			return fmt.Errorf("this command has the version %s, and cannot write the files of %s: use the command of that release", r.Version, version)
		}
		if err := clustersettings.CheckMember("a machine or the package", version); err != nil {
			return errors.New(err.Error() + " (docs/production/upgrade.md#skip-releases)")
		}
	}
	lacking := lists.Filter(r.ownKeys(), func(key string) bool { return r.LacksKey(target, key) })
	uses := lists.Map(lacking, func(key string) string { return fmt.Sprintf("%s sets %s: remove that line", ClusterFile, key) })
	uses = append(uses, r.joinedUses(target)...)
	if r.rollsBack() && r.site.Cluster != nil {
		uses = append(uses, r.site.Cluster.Newer...)
	}
	if len(uses) > 0 {
		return fmt.Errorf("chancery %s lacks features that are in use:\n  %s", target, strings.Join(uses, "\n  "))
	}
	return nil
}

func (r *rollout) rollsBack() bool {
	return slices.ContainsFunc(r.otherVersions(), func(version string) bool { return clustersettings.CompareReleases(version, r.target()) > 0 })
}

// confirmRetention demands --shorten-retention for a setting that deletes data which is kept now. It compares with the machines' files
// and not with the folder's state, so that a run of init or a refused run does not count as the confirmation.
func (r *rollout) confirmRetention() error {
	if r.ShortenRetention || !r.hasRun() {
		return nil
	}
	var lines []string
	after := clusterWide(r.final.Settings[r.wanted[0].File()])
	for _, p := range lists.Filter(r.wanted, func(p Process) bool { return r.site.Settings[p.File()] != nil }) {
		before := clusterWide(r.site.Settings[p.File()])
		for _, s := range configdef.ClusterSettings() {
			if to := s.LineOf(after); to != "" && s.Weakens(s.LineOf(before), to) {
				lines = append(lines, string(to))
			}
		}
	}
	if len(lines) == 0 {
		return nil
	}
	return fmt.Errorf("%s deletes data that is kept now: if you want that, add --shorten-retention", strings.Join(lists.Distinct(lines), " and "))
}

// confirmHiddenClients demands --hide-clients if gateways lose the setting for the PROXY protocol while there may be ACLs for hosts.
// Without that setting a gateway takes every client for the load balancer, so those ACLs would no longer hold.
func (r *rollout) confirmHiddenClients() error {
	seesClients := func(p Process) bool { return p.IsGateway() && r.site.Settings[p.File()][proxySourcesKey] != "" }
	if r.HideClients || !r.hasRun() || !slices.ContainsFunc(slices.Concat(r.wanted, r.leaving), seesClients) {
		return nil
	}
	hiding := hostsOf(lists.Filter(r.wanted, func(p Process) bool {
		isNew := r.site.Settings[p.File()] == nil
		return p.IsGateway() && (isNew || seesClients(p)) && !r.next.usesProxyProtocol(p.Host)
	}))
	if len(hiding) == 0 || r.site.KnowsACLs && len(r.site.HostACLs) == 0 {
		return nil
	}
	harm := "any ACL for a host would no longer hold, and the cluster has not listed its ACLs"
	if r.site.KnowsACLs {
		harm = fmt.Sprintf("%s for a host would no longer hold, such as %s", phrase.Count(len(r.site.HostACLs), "ACL"), r.site.HostACLs[0])
	}
	return fmt.Errorf("without %s, the gateway on %s sees only the load balancer's address, so %s: put the line back, "+
		"or delete those ACLs first; to go on all the same, add --hide-clients", proxySourcesKey, strings.Join(hiding, ", "), harm)
}

// confirmLogin ends a run before its first step if a later one would have to ask the cluster.
func (r *rollout) confirmLogin(steps []Step) error {
	asks := func(s Step) bool {
		restartsNode := (s.Kind == Restart || s.Kind == Switch) && s.Processes[0].IsNode()
		return s.Kind == Drain || s.Kind == RemoveVoter || s.Kind == GiveUp || restartsNode && !r.AcceptOutage
	}
	if !r.site.RefusesLogin || !slices.ContainsFunc(steps, asks) {
		return nil
	}
	return errors.New(wrongPassword)
}

const wrongPassword = "the cluster refuses the password of " + superUser + ": write the current one into " + PasswordFile +
	", or see docs/runbooks/lost-password.md"

// changesTrust reports whether the run changes a CA, after which the next step of that change must wait for all machines.
func (p *planner) changesTrust() bool {
	return p.changesCA || !p.last.isNew() && p.last.TrustStore != p.next.TrustStore
}

// keyChangeOutage describes the next step of a change of the CA while the previous one has not reached every process; empty if there is none.
func (r *rollout) keyChangeOutage() string {
	dropsCA := len(without(certificatesIn(r.last.TrustStore), certificatesIn(r.next.TrustStore))) > 0
	if !r.last.ChangingCA || !r.changesCA && !dropsCA {
		return ""
	}
	return fmt.Sprintf("the last change of a CA has not reached every process, so the next one would cut some off: undo this edit, and finish that "+
		"run first (%s#change-the-ca)", initPage)
}
