package deploy

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/operations/clusterdir/plan"
)

// freeMachines is a run with --free. It leaves the folder and the load balancers as they are.
func (r *run) freeMachines(ctx context.Context) error {
	survey := r.plan.SurveyOf(r.Free)
	survey.Staying = slices.Sorted(maps.Keys(survey.Hosts))
	site, err := r.observeSurvey(ctx, survey)
	if err != nil {
		return err
	}
	r.steps, err = r.plan.Free(survey, site, r.Wishes)
	switch {
	case err != nil:
		return err
	case len(r.steps.Steps) == 0:
		r.say("The machines are free already.")
		return nil
	}
	r.show()
	if r.DryRun {
		r.showPreview(nil)
		return nil
	}
	if r.steps.Unconfirmed != nil {
		return fmt.Errorf("nothing was changed, because %w", r.steps.Unconfirmed)
	}
	if err := r.takeAll(ctx); err != nil {
		return err
	}
	r.say("\nThe machines are free.")
	return nil
}

// free drops what the services share last, because the next run finds a machine by that.
func (r *run) free(ctx context.Context, s plan.Step) error {
	r.cluster.disconnect()
	return forEach(s.Hosts, func(host string) error {
		for _, p := range lists.Filter(s.Processes, func(p plan.Process) bool { return p.Host == host }) {
			if err := r.setAside(ctx, p, p.OwnFiles()); err != nil {
				return err
			}
		}
		return r.change(ctx, host, "forget", nil, generationMark)
	})
}
