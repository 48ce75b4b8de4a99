package deploy

import (
	"context"
	"fmt"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/operations/clusterdir"
	"chancery.example/chancery.git/services/operations/clusterdir/plan"
)

// freeMachines is a run with --free. It leaves the load balancers as they are.
func (r *run) freeMachines(ctx context.Context) error {
	survey := r.plan.SurveyOf(r.Free)
	site, err := r.observeSurvey(ctx, survey)
	if err != nil {
		return err
	}
	r.steps, err = r.plan.Free(survey, site, r.Wishes)
	if err != nil {
		return err
	}
	r.show()
	if r.DryRun && len(r.steps.Steps) > 0 {
		r.showPreview(nil)
		return nil
	}
	if r.steps.Unconfirmed != nil {
		return fmt.Errorf("nothing was changed, because %w", r.steps.Unconfirmed)
	}
	if !r.DryRun {
		if err := r.takeAll(ctx); err != nil {
			return err
		}
		if err := clusterdir.Apply(r.Dir, r.steps.Finish...); err != nil {
			return err
		}
	}
	r.say("The machines are free.")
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
