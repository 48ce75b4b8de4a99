package browse

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
)

// Deletion is what happens to one version.
type Deletion struct {
	Subject string `json:"subject"`
	Version int    `json:"version"`
	ID      int    `json:"id"`
	// Permanent means that the id resolves no longer, unless another version has it.
	Permanent bool `json:"permanent"`
	Done      bool `json:"done"`
	// live means that the version is not soft-deleted yet.
	live bool
}

// AllVersions stands for the whole of a subject.
const AllVersions = 0

// PlanDeletion returns the versions that a deletion affects, newest first. It fails if another schema refers to one of them.
func (r *Registry) PlanDeletion(ctx context.Context, subject string, version int, permanent bool) (plan []Deletion, _ error) {
	var all []int
	if err := r.call(ctx, http.MethodGet, below("/subjects", subject)+"/versions", on("deleted"), nil, &all); err != nil {
		return nil, err
	}
	live, err := r.Versions(ctx, subject)
	if err != nil {
		return nil, err
	}
	chosen := slices.Sorted(slices.Values(all))
	switch {
	case version == Latest && len(live) == 0:
		return nil, fmt.Errorf("the subject %s has only soft-deleted versions: name one of %v", subject, all)
	case version == Latest:
		chosen = live[len(live)-1:]
	case version != AllVersions:
		chosen = []int{version}
	}
	for _, number := range slices.Backward(chosen) {
		var v Version
		if err := r.call(ctx, http.MethodGet, versionPath(subject, number), on("deleted"), nil, &v); err != nil {
			return nil, err
		}
		// The answer has the subject's own name, so that the plan shows where an alias leads.
		d := Deletion{Subject: v.Subject, Version: number, ID: v.ID, Permanent: permanent, live: slices.Contains(live, number)}
		if !d.live && !permanent {
			continue
		}
		if err := r.checkUnreferenced(ctx, v, permanent, plan); err != nil {
			return nil, err
		}
		plan = append(plan, d)
	}
	return plan, nil
}

func (r *Registry) checkUnreferenced(ctx context.Context, v Version, permanent bool, deletedBefore []Deletion) error {
	var query url.Values
	advice := "delete that first"
	if permanent { // The records of a soft-deleted schema are still read, and need its references.
		query = on("deleted")
		advice += ", with --permanent"
	}
	var ids []int
	err := r.call(ctx, http.MethodGet, versionPath(v.Subject, v.Version)+"/referencedby", query, nil, &ids)
	if err != nil && !isMissing(err) { // Other registries may not answer for a soft-deleted version.
		return err
	}
	for _, id := range ids {
		if !slices.ContainsFunc(deletedBefore, func(d Deletion) bool { return d.ID == id }) {
			return fmt.Errorf("the schema with id %d refers to %s: %s", id, v, advice)
		}
	}
	return nil
}

// DeleteVersions carries out a plan until a step fails. It names each version, so one that was registered since the plan stays.
func (r *Registry) DeleteVersions(ctx context.Context, plan []Deletion) error {
	for i, d := range plan {
		path := versionPath(d.Subject, d.Version)
		if d.live {
			if err := r.call(ctx, http.MethodDelete, path, nil, nil, nil); err != nil {
				return fmt.Errorf("soft-delete version %d: %w", d.Version, err)
			}
		}
		if d.Permanent {
			if err := r.call(ctx, http.MethodDelete, path, on("permanent"), nil, nil); err != nil {
				return fmt.Errorf("permanently delete version %d: %w", d.Version, err)
			}
		}
		plan[i].Done = true
	}
	return nil
}
