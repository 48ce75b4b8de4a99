package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/readiness"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/operations/clusterdir/plan"
)

// storeCheckTime is how long a new instance of tiering takes to report that the store refuses it.
const storeCheckTime = 3 * time.Second

// lacksStore reads the warning of an instance of tiering, which is ready without its store.
func (r *run) lacksStore(ctx context.Context, p plan.Process) bool {
	answer := r.cluster.readPage(ctx, p, readyPage)
	return answer.isReady && slices.Contains(answer.codes, readiness.LacksStore)
}

// storeFailures names the instances that cannot use the store.
func (r *run) storeFailures(ctx context.Context) error {
	var errs []error
	for _, p := range lists.Filter(r.steps.Peers(plan.Tiering), func(p plan.Process) bool { return r.lacksStore(ctx, p) }) {
		errs = append(errs, fmt.Errorf("%s cannot use %s, and 'journalctl -u %s' there says why: correct the store's settings, "+
			"or see docs/runbooks/store-away.md", p, report.ObjectStore, p.Unit()))
	}
	return errors.Join(errs...)
}

// guardStore keeps a setting that has cut one instance off from those that still serve. One that is cut off may always restart,
// because the change may be the repair.
func (r *run) guardStore(ctx context.Context, p plan.Process) error {
	if p.Service != plan.Tiering || r.AcceptOutage || r.lacksStore(ctx, p) {
		return nil
	}
	if err := r.storeFailures(ctx); err != nil {
		return fmt.Errorf("%w\nTo restart %s all the same, add --accept-outage", err, p)
	}
	return nil
}
