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
	"time"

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
	// User replaces the one of ssh's configuration.
	User string
	// Patience ends a wait without progress.
	Patience time.Duration
}

// run is one invocation.
type run struct {
	Options
	ssh     *remote
	pkg     *packageFile
	plan    *plan.Plan
	cluster *cluster
	steps   *plan.Deployment
}

// Run previews or makes a deployment.
func Run(ctx context.Context, o Options) error {
	o.Deploys = true
	r := &run{Options: o, ssh: newRemote(o.User)}
	defer r.ssh.close()
	if !o.DryRun {
		unlock, err := clusterdir.Lock(o.Dir)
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
	defer r.cluster.close()
	site, err := r.observe(ctx)
	if ctx.Err() != nil {
		return errors.New("interrupted before the first step, so nothing was changed")
	}
	if err != nil {
		return err
	}
	r.steps, err = r.plan.Deploy(site, r.Wishes)
	if err != nil {
		return err
	}
	r.steps.Unconfirmed = errors.Join(r.steps.Unconfirmed, r.precheckDrain(ctx, r.steps.PrecheckedDrain))
	r.show()
	if o.DryRun {
		r.showPreview(ctx)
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
	folder, err := clusterdir.Read(r.Dir)
	if err != nil {
		return nil, err
	}
	if r.Adopt {
		adopted, err = r.adopt(ctx, folder)
		if err != nil {
			return nil, err
		}
		maps.Copy(folder, adopted)
	}
	r.plan, err = clusterdir.Prepare(r.Options.Options, folder)
	return adopted, err
}

func (r *run) adopt(ctx context.Context, folder plan.Files) (plan.Files, error) {
	draft, err := clusterdir.Draft(r.Request, folder)
	if err != nil {
		return nil, err
	}
	site := plan.NewSite()
	if err := r.observeMachines(ctx, draft.Survey(), site); err != nil {
		return nil, err
	}
	return plan.Adopt(draft, site)
}

func (r *run) say(format string, args ...any) { fmt.Fprintf(r.Out, format+"\n", args...) }

func (r *run) show() {
	if len(r.steps.Changes) > 0 {
		r.say("The machines lack these changes:\n  %s\n", strings.Join(r.steps.Changes, "\n  "))
	}
	if text := changelogSteps(r.steps.From, r.steps.To); text != "" {
		r.say("The changelog has these steps between %s and %s:\n\n%s\n", r.steps.From, r.steps.To, text)
	}
}

func (r *run) showPreview(ctx context.Context) {
	for i, step := range r.steps.Steps {
		r.say("%2d. %s.", i+1, step)
	}
	r.showNotes()
	undone := r.undone(ctx)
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
	for i, step := range r.steps.Steps {
		r.say("[%d/%d] %s.", i+1, len(r.steps.Steps), step)
		if err := r.take(ctx, step); err != nil {
			if ctx.Err() != nil {
				err = errors.New("interrupted")
			}
			return fmt.Errorf("step %d has failed, and no later one was begun: %w\nThe next run goes on from what the machines have", i+1, errors.Join(err, r.steps.Incomplete))
		}
	}
	if err := clusterdir.Apply(r.Dir, r.steps.Finish); err != nil {
		return err
	}
	r.showNotes()
	if err := r.undone(ctx); err != nil {
		return err
	}
	r.say("\n" + allMatch)
	return nil
}

// undone says why the machines differ from the folder beyond what steps can change.
func (r *run) undone(ctx context.Context) error {
	return errors.Join(r.steps.Incomplete, r.offlineDirs(ctx), r.storeFailures(ctx))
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
	return clusterdir.Apply(r.Dir, r.steps.Begin)
}
