package plan

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/base/lists"
)

// refuseStaleFolder judges by the machines what the planner has judged by the folder's own past, which an old copy lacks.
func (r *rollout) refuseStaleFolder() error {
	var errs []error
	for _, p := range lists.Filter(r.wanted, func(p Process) bool { return r.trustsUs(p.Host) }) {
		before := r.site.Settings[p.File()]
		errs = append(errs, r.refuseDroppedDirs(p, before), r.refuseOtherBucket(before, r.next.Settings[p.File()]), r.refuseDroppedKey(p))
		errs = append(errs, r.refuseOtherPool(p, before))
	}
	if c := r.site.Cluster; c != nil {
		errs = append(errs, r.refuseUnknown(storaged, c.Nodes), r.refuseUnknown(controllerd, c.Voters))
	}
	reasons := lists.Distinct(lists.Map(lists.Filter(errs, func(err error) bool { return err != nil }), error.Error))
	if len(reasons) == 0 {
		return nil
	}
	return errors.New(strings.Join(reasons, "\n") + "\nIf the machines were changed from another copy of the folder, use the newest copy; " +
		"if that is lost, see docs/runbooks/lost-folder.md")
}

func (r *rollout) refuseDroppedKey(p Process) error {
	keys := strings.Fields(string(r.site.Files[p.Host+"/"+recoveryKeyName]))
	if !p.IsController() || !r.next.Cluster.hasBucket() || len(keys) == 0 || slices.Contains(strings.Fields(r.keys.recovery), keys[0]) {
		return nil
	}
	return fmt.Errorf("%s lacks the key that encrypts the recovery points, which is the first line of %s on %s", recoveryKeyFile, InstallDir+recoveryKeyName, p.Host)
}

// refuseUnknown leaves dead members alone, because a rebuilt folder lacks those. A node that this folder has given up is no sign of another copy.
func (r *rollout) refuseUnknown(service string, members map[int]Member) error {
	known := lists.Pick(slices.Concat(r.next.members(), r.next.Leaving, r.next.GivenUp), func(p Process) (int, bool) { return p.ID, p.Service == service })
	for _, id := range slices.Sorted(maps.Keys(members)) {
		if members[id].Live && !slices.Contains(known, id) {
			return fmt.Errorf("the cluster has a running %s with the id %d, which the folder does not know; if it was removed by hand, stop it", service, id)
		}
	}
	return nil
}
