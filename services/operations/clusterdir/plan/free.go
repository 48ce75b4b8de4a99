package plan

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/base/lists"
)

// To free a machine is to stop its services for good, and to give their data and files other names, so that any cluster can take it. The
// operator asks for that with --free. A deployment does it by itself only to correct a first start that never had a quorum.

// AllMachines stands for every machine of the folder in --free.
const AllMachines = "all"

// SurveyOf returns what Free must know of some hosts.
func (p *Plan) SurveyOf(hosts []string) Survey {
	whole := p.Survey()
	if slices.Equal(hosts, []string{AllMachines}) {
		hosts = sortedKeys(whole.Hosts)
	}
	s := Survey{Hosts: map[string][]string{}, planner: p.planner}
	s.Staying = lists.Filter(whole.Staying, func(host string) bool { return slices.Contains(hosts, host) })
	for _, host := range hosts {
		s.Hosts[host] = lists.Distinct(append(identityFiles(), whole.Hosts[host]...))
		s.Processes = append(s.Processes, lists.Filter(Units(host), func(p Process) bool { return p.Service != wholeCluster })...)
	}
	return s
}

// Free plans to free the machines of such a survey, whichever cluster they belong to. If those are all of the folder's, it is new afterwards,
// apart from its keys.
func (p *Plan) Free(s Survey, site *Site, w Wishes) (*Deployment, error) {
	r := &rollout{planner: p.planner, Wishes: w, site: site}
	hosts := lists.Filter(sortedKeys(s.Hosts), func(host string) bool { return !site.Aliases[host] })
	if silent := lists.Filter(hosts, func(host string) bool { return !r.answers(host) }); len(silent) > 0 {
		return nil, fmt.Errorf("nothing was changed, because these cannot be reached, so name only the others:\n%s", r.reasons(silent))
	}
	d := &Deployment{Steps: r.free(hosts), rollout: r}
	if isWhole := len(without(r.hosts(), sortedKeys(s.Hosts))) == 0; isWhole && !r.last.isNew() {
		d.Finish = []Write{r.last.withoutMembers().write()}
	}
	for _, host := range hosts {
		for _, dir := range r.dataOn(host) {
			d.Notes = append(d.Notes, fmt.Sprintf("%s on %s has the data of node %s of the cluster %s.", dir.Path, host, dir.NodeID, dir.ClusterID))
		}
	}
	inService := lists.Filter(lists.Flat(hosts, Units), func(p Process) bool {
		unit := r.unit(p)
		return keepsData(p.Service) && unit.State == Running && (unit.Health != Unready || p.Service == wholeCluster)
	})
	if len(inService) > 0 {
		d.Outages = []string{"a running cluster may lose " + strings.Join(lists.Map(inService, Process.String), ", ")}
	}
	if len(inService) > 0 && !w.AcceptOutage {
		d.Unconfirmed = errors.New(d.Outages[0] + ". If that cluster is to go on, remove the machine from its " + ClusterFile + " instead; otherwise add --accept-outage")
	}
	return d, nil
}

// free has the processes in the order in which they stop, the controllers last.
func (r *rollout) free(hosts []string) []Step {
	var processes []Process
	for _, p := range slices.Backward(lists.Flat(hosts, Units)) {
		p.Dirs = r.allDirs(r.site, p)
		if r.unit(p).isInUse() || IsGenerated(r.site.Files[p.File()]) || len(r.data(p)) > 0 {
			processes = append(processes, p)
		}
	}
	hosts = lists.Filter(hosts, func(host string) bool {
		return slices.Contains(hostsOf(processes), host) || r.site.Files.has(host+"/"+trustStore)
	})
	if len(hosts) == 0 {
		return nil
	}
	return []Step{{Kind: Free, Hosts: hosts, Processes: processes}}
}

// isBlank reports whether a machine shows that no cluster has had a quorum with it. Each directory gets the cluster's id with the first
// quorum. One without an id is evidence only if the service could have written there: a disk that is not mounted looks empty too.
func (r *rollout) isBlank(host string) bool {
	inUse := lists.Filter(Units(host), func(p Process) bool { return r.unit(p).isInUse() })
	keepers := lists.Filter(inUse, func(p Process) bool { return keepsData(p.Service) })
	lacksEvidence := func(p Process) bool {
		dirs := r.site.ownDirs(p)
		return len(dirs) == 0 || slices.ContainsFunc(dirs, func(dir string) bool { return !r.site.dir(host, dir).IsWritable })
	}
	if !r.answers(host) || len(r.dataOn(host)) > 0 || slices.ContainsFunc(keepers, lacksEvidence) {
		return false
	}
	// A machine without directories cannot tell, so only the cluster's other machines can speak for it.
	return len(keepers) > 0 || len(inUse) == 0 || r.trustsUs(host)
}

// neverRan reports whether the machines show that their cluster has never had a quorum. A machine that is being removed need not answer if
// most first voters do, as when its name was mistyped.
func (r *rollout) neverRan() bool {
	blankVoters := lists.Filter(slices.Concat(r.next.members(), r.next.Leaving), func(p Process) bool {
		return p.IsController() && slices.Contains(r.next.FirstVoters, r.next.voter(p)) && r.isBlank(p.Host)
	})
	mayHaveRun := func(host string) bool {
		isExcused := r.isGone(host) || !r.answers(host) && 2*len(blankVoters) > len(r.next.FirstVoters)
		return !r.isBlank(host) && (!isExcused || slices.Contains(r.next.Cluster.hosts(), host))
	}
	return r.site.Cluster == nil && !slices.ContainsFunc(r.hosts(), mayHaveRun)
}

// StartsOver reports whether the folder must forget its ids and its first voters, because they are those of a start that has failed. The
// caller then plans again with Request.StartOver.
func (p *Plan) StartsOver(site *Site, w Wishes) bool {
	r := &rollout{planner: p.planner, Wishes: w, site: site}
	voters := lists.Pick(r.next.members(), func(p Process) (string, bool) { return r.next.voter(p), p.IsController() })
	hasChanged := len(r.next.Leaving) > 0 || !slices.Equal(lists.Distinct(voters), lists.Distinct(r.next.FirstVoters))
	return hasChanged && r.neverRan()
}

// failedAttempt returns the machines that have the remains of a start with other keys, other members or other ids.
func (r *rollout) failedAttempt() []string {
	if !r.Deploys || !r.neverRan() {
		return nil
	}
	hasOtherPart := func(p Process) bool {
		was := r.site.Settings[p.File()]
		is := r.next.Settings[p.File()]
		isOther := is == nil || was["node.id"] != is["node.id"] || was[votersKey] != is[votersKey]
		return was != nil && isOther || r.unit(p).isInUse() && !r.trustsUs(p.Host)
	}
	return lists.Filter(sortedKeys(r.site.Binaries), func(host string) bool {
		isOurs := slices.Contains(r.next.Cluster.hosts(), host) || r.trustsUs(host) && !r.site.Aliases[host]
		return isOurs && r.isBlank(host) && slices.ContainsFunc(Units(host), hasOtherPart)
	})
}
