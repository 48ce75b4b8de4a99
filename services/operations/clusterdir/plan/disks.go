package plan

import (
	"slices"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cluster/clustersettings"
)

// This file plans what new and lost disks need. A new file system belongs to root, and so does the directory below a disk that is not
// mounted. Only the operator can tell the two apart, by adding a directory to the settings or by naming its machine with --gone.

// data returns those of a process's directories that a cluster has used.
func (r *rollout) data(p Process) []Directory {
	return lists.Pick(p.Dirs, func(path string) (Directory, bool) {
		dir := r.site.dir(p.Host, path)
		return dir, dir.IsUsed
	})
}

func (r *rollout) dataOn(host string) []Directory {
	return lists.Filter(r.site.Dirs[host], func(dir Directory) bool { return dir.IsUsed })
}

// allDirs returns the directories of a unit by the folder, and by the file that its machine has.
func (p *planner) allDirs(site *Site, unit Process) []string {
	same := lists.Filter(slices.Concat(p.next.members(), p.next.Leaving), func(other Process) bool { return other.File() == unit.File() })
	return lists.Distinct(append(site.ownDirs(unit), lists.Flat(same, func(p Process) []string { return p.Dirs })...))
}

// DirsOn returns the directories to look at on a machine, once its files are known.
func (s Survey) DirsOn(host string, site *Site) []string {
	return lists.Distinct(lists.Flat(Units(host), func(p Process) []string { return s.planner.allDirs(site, p) }))
}

// hasNewDisk reports whether the operator has said that a process's directory which has no data is a new one.
func (r *rollout) hasNewDisk(p Process) bool {
	return slices.Contains(r.Gone, p.Host) && len(r.data(p)) < len(p.Dirs)
}

// runsWithoutDisk reports whether a storage node must restart to use a disk again.
func (r *rollout) runsWithoutDisk(p Process) bool {
	return p.IsNode() && (r.hasNewDisk(p) || slices.Contains(r.Gone, p.Host) && slices.Contains(r.site.LackingDirs, p.ID))
}

// own returns the step that lets the service write to new directories. It precedes the files, after which they would no longer be new.
func (r *rollout) own() Step {
	s := Step{Kind: Own, Paths: map[string][]string{}}
	for _, p := range r.wanted {
		before := dataDirs(p.Service, r.site.Settings[p.File()])
		for _, path := range p.Dirs {
			dir := r.site.dir(p.Host, path)
			if !dir.IsWritable && (!slices.Contains(before, path) || r.hasNewDisk(p) && !dir.IsUsed) {
				s.Paths[p.Host] = append(s.Paths[p.Host], path)
			}
		}
	}
	s.Hosts = sortedKeys(s.Paths)
	return s
}

// mayGiveUp reports whether all processes can keep a lost directory out.
func (r *rollout) mayGiveUp() bool {
	return !slices.ContainsFunc(append(r.otherVersions(), r.target()), clustersettings.GivenUpDirs.IsMissingIn)
}

// replacedNodes stay under their ids, and may have lost a disk or their machine. Once one has restarted, only the cluster can tell which.
func (r *rollout) replacedNodes() []Process {
	return lists.Filter(r.wanted, func(p Process) bool { return r.mayHaveReplicas(p) && slices.Contains(r.Gone, p.Host) && r.hasRun() })
}

// goneNodes have left with their machines.
func (r *rollout) goneNodes() []Process {
	return lists.Filter(r.leaving, func(p Process) bool { return r.mayHaveReplicas(p) && r.isGone(p.Host) })
}

// giveUp keeps the directories that storage nodes have lost from registering again.
func (r *rollout) giveUp(nodes []Process) []Step {
	if !r.mayGiveUp() {
		return nil
	}
	return lists.Map(nodes, func(p Process) Step { return Step{Kind: GiveUp, Processes: []Process{p}, AllDirs: r.isGone(p.Host)} })
}

func (r *rollout) diskNotes() (notes []string) {
	if lost := slices.Concat(r.replacedNodes(), r.goneNodes()); len(lost) > 0 && !r.mayGiveUp() {
		notes = append(notes, "Warning: release 1.1 cannot keep the lost data of "+describe(lost)+" from returning, so do not start it again.")
	}
	for _, p := range r.next.GivenUp {
		if m, _ := r.member(p); m.Live {
			notes = append(notes, "Warning: "+p.String()+" was given up, and has registered again. Run 'chancery nodes drain "+idText(p)+
				" --execute', and then 'chancery deploy --free "+p.Host+"'.")
		}
	}
	return notes
}
