package plan

import (
	"errors"
	"fmt"
	"slices"
)

// This file refuses a run that would destroy something, judged by the folder alone: by comparing ClusterFile with the state of the last
// run. Most errors name a flag with which the operator can vouch that the change is safe. site_refusals.go has the refusals that need a
// look at the machines.

const initPage = "docs/production/init.md"

var dataDirKeys = []string{"log.dirs", "metadata.log.dir"}

func (p *planner) refuse() error {
	if err := p.refuseEdits(); err != nil {
		return err
	}
	if err := p.refuseEndlessRestore(); err != nil || p.last.isNew() {
		return err
	}
	if err := errors.Join(p.refuseOtherBucket(p.last.Cluster.Settings, p.next.Cluster.Settings), p.refuseOtherControllers(), p.refuseLostData()); err != nil {
		return fmt.Errorf("%w\nFor a cluster that has never started, copy %s into an empty folder instead", err, ClusterFile)
	}
	return nil
}

// refuseEndlessRestore judges only a new value, because the setting may outlast the restore and some of its nodes.
func (p *planner) refuseEndlessRestore() error {
	c := p.next.Cluster
	isChanged := c.restoreNodes() != p.last.Cluster.restoreNodes()
	if nodes := len(c.hostsOf(storaged)); isChanged && c.restoreNodes() > nodes {
		return fmt.Errorf("%s is %d, so the restore would wait for ever: expected at most the %d storage nodes of %s", restoreNodesKey, c.restoreNodes(), nodes, ClusterFile)
	}
	return nil
}

// refuseEdits keeps a run from overwriting a generated file that no run has written in this form. Either somebody has edited it, or the
// state is older than the folder and lacks a node's id.
func (p *planner) refuseEdits() error {
	var errs []error
	earlier := p.last.generatedPaths()
	for _, file := range sortedKeys(p.next.IDs) {
		if p.folder.has(file) && !slices.Contains(earlier, file) && !p.last.isNew() {
			return fmt.Errorf("%s does not know %s, and might give its node another id: restore a newer state, or else move the file away "+
				"and compare its node.id with the new file's before you copy that", stateFile, file)
		}
	}
	for _, path := range sortedKeys(p.folder) {
		isGenerated := p.generated.has(path) || slices.Contains(earlier, path)
		if isGenerated && !p.last.wrote(path, p.folder[path]) {
			errs = append(errs, fmt.Errorf("%s was edited by hand: put the change into %s, and move the file away to have it written again", path, ClusterFile))
		}
	}
	return errors.Join(errs...)
}

func (p *planner) refuseOtherBucket(before, after Settings) error {
	switch {
	case before[BucketKey] == "", p.UnusedBucket:
	case before[BucketKey] != after[BucketKey]:
		return fmt.Errorf("the bucket cannot change, because %s has the remote segments and the recovery points; "+
			"to leave it, restore a new cluster from a copy (docs/runbooks/restore-cluster.md#restore-from-a-copy); "+
			"if the cluster has never written to it, as with a mistyped name, add --unused-bucket", before[BucketKey])
	case before[EndpointKey] != after[EndpointKey] && !p.SameBucket:
		return fmt.Errorf("the bucket cannot change: if the new %s leads to the same objects, add --same-bucket", EndpointKey)
	}
	return nil
}

func (p *planner) refuseOtherControllers() error {
	before := p.last.Cluster.hostsOf(controllerd)
	after := p.next.Cluster.hostsOf(controllerd)
	changed := slices.Concat(without(before, after), without(after, before))
	if p.Deploys || len(changed) == 0 || (len(changed) == 1 && p.ChangeControllers) {
		return nil
	}
	return fmt.Errorf("files alone cannot change the controllers %v: use 'chancery deploy', or add or remove one at a time, by the steps in %s#replace-a-controller", changed, initPage)
}

// refuseLostData refuses to remove a storage node that may have replicas, to drop a data directory, or to move a process to another
// pool.
func (p *planner) refuseLostData() error {
	var errs []error
	for _, process := range p.last.members() {
		file := process.File()
		host := process.Host
		if process.IsNode() && !p.Deploys && !p.next.runs(process) && !slices.Contains(p.Drained, host) {
			errs = append(errs, fmt.Errorf("the storage node on %s may have replicas: use 'chancery deploy', or run 'chancery nodes drain %d --execute' "+
				"(docs/tasks/balancing.md#remove-a-node), and then add --drained %[1]s", host, p.last.IDs[file]))
		}
		errs = append(errs, p.refuseDroppedDirs(process, p.last.Settings[file]), p.refuseOtherPool(process, p.last.Settings[file]))
	}
	return errors.Join(errs...)
}

// refuseDroppedDirs refuses settings that lack a data directory which a process had before, unless --moved names its host.
func (p *planner) refuseDroppedDirs(process Process, before Settings) error {
	if !p.next.runs(process) || slices.Contains(p.Moved, process.Host) {
		return nil
	}
	var errs []error
	for _, dir := range without(dataDirs(process.Service, before), dataDirs(process.Service, p.next.Settings[process.File()])) {
		errs = append(errs, fmt.Errorf("%s would start without the data in %s: stop it and move that data, or empty the directory "+
			"(docs/production/jobs.md#move-to-a-larger-disk), and then add --moved %s", process, dir, process.Host))
	}
	return errors.Join(errs...)
}

func without(all, some []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(s string) bool { return slices.Contains(some, s) })
}
