package plan

import (
	"errors"
	"fmt"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cluster/config"
)

// The packaged unit has its own /tmp and /var/tmp. Nobody else sees the data there, and systemd erases it when the service stops.

const temporaryDataPage = "docs/production/jobs.md#move-data-out-of-tmp"

// temporaryData returns such a directory of a running process; empty if it has none.
func (r *rollout) temporaryData(p Process) string {
	if r.unit(p).State != Running {
		return ""
	}
	dir, _ := lists.Find(dataDirs(p.Service, r.site.Settings[p.File()]), config.IsTemporary)
	return dir
}

// refuseTemporaryData lets no step erase such data, or begin to keep any. The steps that remove a process stay possible.
func (r *rollout) refuseTemporaryData(steps []Step) error {
	starting := lists.Filter(steps, func(s Step) bool { return s.Kind == Start || s.Kind == Restart || s.Kind == Switch || s.Kind == Join })
	var errs []error
	for _, p := range lists.Flat(starting, func(s Step) []Process { return s.Processes }) {
		wayOut := "drain the node"
		if p.IsController() {
			wayOut = "replace the voter"
		}
		if dir := r.temporaryData(p); dir != "" {
			errs = append(errs, fmt.Errorf("a restart of %s would erase its data in %s, because the unit has PrivateTmp: "+
				"first %s, in a run that changes nothing else (%s)", p, dir, wayOut, temporaryDataPage))
		} else if dir, found := lists.Find(p.Dirs, config.IsTemporary); found {
			errs = append(errs, fmt.Errorf("%s would lose its data in %s at each restart, because the unit has PrivateTmp: "+
				"set a directory outside /tmp and /var/tmp in %s", p, dir, ClusterFile))
		}
	}
	return errors.Join(errs...)
}
