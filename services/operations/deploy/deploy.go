// Package deploy looks at a cluster's machines over ssh, and takes the steps that make them match its folder.
//
// It must never decide which steps there are, or their order; that is package plan. It never puts a secret into a command line or
// its output, and never deletes a data directory.
package deploy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/operations/clusterdir"
	"chancery.example/chancery.git/services/operations/clusterdir/plan"
)

// Options are the command line. With DryRun, the run is a preview.
type Options struct {
	clusterdir.Options
	plan.Wishes
	PackageFile string
	// Adopt rebuilds a lost folder from the machines.
	Adopt bool
	// Free are the hosts to free, instead of deploying.
	Free []string
	// User replaces the one of ssh's configuration.
	User string
	// Patience ends a wait without progress.
	Patience time.Duration
}

// run is one invocation.
type run struct {
	Options
	// id names it in the machines' locks.
	id      string
	ssh     machines
	pkg     *packageFile
	folder  plan.Files
	plan    *plan.Plan
	cluster *cluster
	steps   *plan.Deployment
	// silent are the machines that did not answer at the start.
	silent []string
	// clusterAnswered means that a gateway told the cluster's facts at the start.
	clusterAnswered bool
	// balancers has the file that each managed HAProxy has now, by its host.
	balancers map[string]string

	// saying guards Out during steps on several machines.
	saying sync.Mutex
}

// Run previews or makes a deployment.
func Run(ctx context.Context, o Options) error {
	logins, err := newLogins(o.User)
	if err != nil {
		return err
	}
	id := newRunID()
	return (&run{Options: o, id: id, ssh: &remote{logins: logins, id: id}}).deploy(ctx)
}

func (r *run) deploy(ctx context.Context) error {
	defer r.ssh.close()
	r.Deploys = true
	r.Frees = len(r.Free) > 0
	if !r.DryRun {
		unlock, err := clusterdir.Lock(r.Dir)
		if err != nil {
			return err
		}
		defer unlock()
	}
	adopted, err := r.prepare(ctx)
	if err != nil {
		return err
	}
	r.cluster = newCluster(r.ssh, r.plan)
	defer func() { r.cluster.close() }()
	if r.Frees {
		return r.freeMachines(ctx)
	}
	site, err := r.observe(ctx)
	if ctx.Err() != nil {
		return errors.New("interrupted before the first step, so nothing was changed")
	}
	if err != nil {
		return err
	}
	if r.plan.StartsOver(site, r.Wishes) {
		r.StartOver = true
		r.plan, err = clusterdir.Draft(r.Request, r.folder) // Only ids differ from the files that were checked.
		if err != nil {
			return err
		}
		r.cluster.close()
		r.cluster = newCluster(r.ssh, r.plan)
		r.cluster.reachThrough(lists.Filter(r.plan.Survey().Processes, plan.Process.IsGateway))
	}
	r.steps, err = r.plan.Deploy(site, r.Wishes)
	if err != nil {
		return err
	}
	r.steps.Unconfirmed = errors.Join(r.steps.Unconfirmed, r.precheckDrain(ctx, r.steps.PrecheckedDrain))
	r.show()
	if r.DryRun {
		r.showPreview(r.undoneInPreview(ctx))
		return nil
	}
	if r.steps.Unconfirmed != nil {
		return fmt.Errorf("nothing was changed, because %w", r.steps.Unconfirmed)
	}
	return r.execute(ctx, adopted)
}

// prepare plans the folder. It returns the files that come from the machines, if the folder was lost.
func (r *run) prepare(ctx context.Context) (adopted plan.Files, err error) {
	if r.PackageFile != "" {
		r.pkg, err = openPackage(r.PackageFile)
		if err != nil {
			return nil, err
		}
	}
	r.folder, err = clusterdir.Read(r.Dir)
	if err != nil {
		return nil, err
	}
	if r.Adopt {
		adopted, err = r.adopt(ctx)
		if err != nil {
			return nil, err
		}
		maps.Copy(r.folder, adopted)
	}
	r.plan, err = clusterdir.Prepare(r.Options.Options, r.folder)
	return adopted, err
}

func (r *run) adopt(ctx context.Context) (plan.Files, error) {
	draft, err := clusterdir.Draft(r.Request, r.folder)
	if err != nil {
		return nil, err
	}
	site := plan.NewSite()
	if err := r.observeMachines(ctx, draft.Survey(), site); err != nil {
		return nil, err
	}
	return plan.Adopt(draft, site)
}

func (r *run) say(format string, args ...any) {
	r.saying.Lock()
	defer r.saying.Unlock()
	fmt.Fprintf(r.Out, format+"\n", args...)
}

func (r *run) show() {
	if len(r.steps.Changes) > 0 {
		r.say("The machines lack these changes:\n  %s\n", strings.Join(r.steps.Changes, "\n  "))
	}
	if text := changelogSteps(r.steps.From, r.steps.To); text != "" {
		r.say("The changelog has these steps between %s and %s:\n\n%s\n", r.steps.From, r.steps.To, text)
	}
	if r.AcceptOutage && len(r.steps.Outages) > 0 {
		r.say("--accept-outage accepts these, and no others:\n  %s\n", strings.Join(r.steps.Outages, "\n  "))
	}
}

func (r *run) showPreview(undone error) {
	for i, step := range r.steps.Steps {
		r.say("%2d. %s.", i+1, step)
	}
	r.showNotes()
	if problem := errors.Join(r.steps.Unconfirmed, undone); problem != nil {
		r.say("\nWarning: %v", problem)
	}
	switch {
	case len(r.steps.Steps) > 0:
		r.say("\nThis was a preview. Add --execute to take the steps.")
	case undone == nil:
		r.say("\n" + allMatch)
	}
}

const allMatch = "The machines match " + plan.ClusterFile + "."

func (r *run) showNotes() {
	if len(r.steps.Steps) > 0 {
		r.say("")
	}
	r.say("%s", strings.Join(r.steps.Notes, "\n"))
}

func (r *run) execute(ctx context.Context, adopted plan.Files) error {
	if err := r.store(adopted); err != nil {
		return err
	}
	if err := r.takeAll(ctx); err != nil {
		return err
	}
	if err := clusterdir.Apply(r.Dir, r.steps.Finish...); err != nil {
		return err
	}
	r.showNotes()
	if err := r.undone(ctx); err != nil {
		return err
	}
	r.say("\n" + allMatch)
	return nil
}

func (r *run) takeAll(ctx context.Context) error {
	for i, step := range r.steps.Steps {
		r.say("[%d/%d] %s.", i+1, len(r.steps.Steps), step)
		if err := r.take(ctx, step); err != nil {
			if ctx.Err() != nil {
				err = errors.New("interrupted")
			}
			return fmt.Errorf("step %d has failed, and no later one was begun: %w\nThe next run goes on from what the machines have", i+1, errors.Join(err, r.steps.Incomplete))
		}
	}
	return nil
}

// undone says why the machines differ from the folder, or do not serve, although no step is left.
func (r *run) undone(ctx context.Context) error {
	return errors.Join(r.steps.Incomplete, r.lackingDirs(ctx), r.unserved(ctx), r.overridden(ctx), ctx.Err())
}

// fencingTime is longer than a storage node that hangs counts as live.
const fencingTime = 15 * time.Second

// overridden reads the dynamic configs again, because the cluster may not have told them at the start. If it was silent then, the notes say so.
func (r *run) overridden(ctx context.Context) error {
	var overrides []plan.Override
	err := r.awaitWithin(ctx, fencingTime, func(ctx context.Context) (_ remaining, err error) {
		overrides, err = r.cluster.overrides(ctx)
		if err != nil && r.clusterAnswered {
			return unknown(err), nil
		}
		return remaining{}, nil
	})
	if err != nil {
		return fmt.Errorf("it is unknown whether dynamic configs override %s; run the command again, which names them: %w", plan.ClusterFile, err)
	}
	return r.steps.RefuseOverridden(overrides)
}

// undoneInPreview leaves out what the steps may mend.
func (r *run) undoneInPreview(ctx context.Context) error {
	if len(r.steps.Steps) == 0 {
		return r.undone(ctx)
	}
	return errors.Join(r.steps.Incomplete, r.lackingDirs(ctx), r.storeFailures(ctx))
}

// store completes the folder before any machine changes, so that it has every id and key that a machine may get.
func (r *run) store(adopted plan.Files) error {
	var writes []plan.Write
	for _, path := range slices.Sorted(maps.Keys(adopted)) { // The state comes last, so an interrupted adoption can be repeated.
		writes = append(writes, plan.Write{Path: path, Data: adopted[path]})
	}
	if err := clusterdir.Apply(r.Dir, writes...); err != nil {
		return err
	}
	if err := clusterdir.Store(r.Options.Options, r.plan); err != nil {
		return err
	}
	return clusterdir.Apply(r.Dir, r.steps.Begin...)
}
