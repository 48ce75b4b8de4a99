package browse

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/sr"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/schema"
)

// This file copies another schema registry into this one. Records name their schemas by id, so each schema must keep its id, which a
// registry allows only in its IMPORT mode. An import is first planned as a list of steps, which can be shown, and is then taken.

// ImportStep is one change of an import. Its JSON is a contract.
type ImportStep struct {
	// Action is mode, register, delete or configure.
	Action string `json:"action"`
	// Subject is empty for the whole registry.
	Subject string `json:"subject"`
	Detail  string `json:"detail"`
	Done    bool   `json:"done"`

	do func(context.Context) error
}

// inventory has a registry's versions, with those that are soft-deleted, by SUBJECT@VERSION.
type inventory struct {
	ordered []Version
	byName  map[string]Version
	live    map[string]bool
}

func (r *Registry) inventory(ctx context.Context) (inventory, error) {
	live, err := r.list(ctx, url.Values{})
	var all []Version
	if err == nil {
		all, err = r.list(ctx, on("deleted"))
	}
	byName := lists.Index(all, func(v Version) (string, Version) { return v.String(), v })
	return inventory{all, byName, lists.Index(live, func(v Version) (string, bool) { return v.String(), true })}, err
}

// referencesFirst returns the versions, each after those that it refers to.
func (in inventory) referencesFirst() (sorted []Version) {
	seen := map[string]bool{}
	var visit func(Version)
	visit = func(v Version) {
		if seen[v.String()] {
			return
		}
		seen[v.String()] = true
		for _, ref := range v.References {
			if inner, ok := in.byName[Version{Subject: ref.Subject, Version: ref.Version}.String()]; ok {
				visit(inner)
			}
		}
		sorted = append(sorted, v)
	}
	for _, v := range in.ordered {
		visit(v)
	}
	return sorted
}

// PlanImport returns what it takes to have all of another registry's schemas under the same ids and versions, and its configs. It fails
// if an id or a version means something else here.
func (r *Registry) PlanImport(ctx context.Context, source *Registry) (steps []ImportStep, err error) {
	theirs, err := source.inventory(ctx)
	if err != nil {
		return nil, fmt.Errorf("read the source: %w", err)
	}
	ours, err := r.inventory(ctx)
	if err != nil {
		return nil, err
	}
	byID := lists.Index(ours.ordered, func(v Version) (int, Version) { return v.ID, v })
	var deletions []ImportStep
	var conflicts []error
	subjects := map[string]bool{"": true}
	for _, v := range theirs.referencesFirst() {
		subjects[v.Subject] = true
		own, has := ours.byName[v.String()]
		if has && own.ID != v.ID {
			conflicts = append(conflicts, fmt.Errorf("%s has id %d here and id %d in the source", v, own.ID, v.ID))
		} else if holder, taken := byID[v.ID]; taken && !r.isSame(ctx, holder, source, v) {
			conflicts = append(conflicts, fmt.Errorf("id %d is %s here, and another schema in the source's %s", v.ID, holder, v))
		}
		if !has {
			steps = append(steps, r.registering(v, ""))
		}
		if !theirs.live[v.String()] && (!has || ours.live[v.String()]) {
			deletions = append(deletions, r.deleting(v))
		}
	}
	if len(conflicts) > 0 {
		return nil, errors.Join(append(conflicts[:min(len(conflicts), 20)], errors.New("nothing was changed; import into an empty registry"))...)
	}
	// A version can be deleted only after those that refer to it.
	slices.Reverse(deletions)
	steps, err = r.inImportMode(ctx, append(steps, deletions...))
	if err != nil {
		return nil, err
	}
	configs, err := r.planConfigs(ctx, source, slices.Sorted(maps.Keys(subjects)))
	return append(steps, configs...), err
}

func (r *Registry) registering(v Version, remark string) ImportStep {
	detail := fmt.Sprintf("version %d, id %d%s", v.Version, v.ID, remark)
	return ImportStep{"register", v.Subject, detail, false, func(ctx context.Context) error { return r.Register(ctx, v) }}
}

func (r *Registry) deleting(v Version) ImportStep {
	return ImportStep{"delete", v.Subject, fmt.Sprintf("version %d, id %d, softly", v.Version, v.ID), false, func(ctx context.Context) error {
		return r.call(ctx, http.MethodDelete, versionPath(v.Subject, v.Version), nil, nil, nil)
	}}
}

// isSame reports whether a version here and one in the source are the same schema, although their texts may differ.
func (r *Registry) isSame(ctx context.Context, own Version, source *Registry, other Version) bool {
	lacks := func(ref sr.SchemaReference) bool { return !slices.Contains(other.References, ref) }
	if own.Format != other.Format || len(own.References) != len(other.References) || slices.ContainsFunc(own.References, lacks) {
		return false
	}
	if own.Text == other.Text {
		return true
	}
	a, aErr := r.Parse(ctx, own, nil)
	b, bErr := source.Parse(ctx, other, nil)
	return aErr == nil && bErr == nil && a.Key() == b.Key() && schema.CompareIndexes(a, b) == schema.SameMessages
}

// inImportMode puts changes of the mode around steps. After a failure the registry stays in IMPORT mode, so that nobody takes the
// ids that are still to come, and the next import ends it.
func (r *Registry) inImportMode(ctx context.Context, steps []ImportStep) ([]ImportStep, error) {
	var now struct{ Mode string }
	err := r.call(ctx, http.MethodGet, "/mode", nil, nil, &now)
	mode := func(name string) ImportStep {
		return ImportStep{"mode", "", name, false, func(ctx context.Context) error {
			return r.call(ctx, http.MethodPut, "/mode", on("force"), map[string]string{"mode": name}, nil)
		}}
	}
	switch {
	case now.Mode == "IMPORT":
		return append(steps, mode("READWRITE")), err
	case len(steps) == 0:
		return nil, err
	}
	return slices.Concat([]ImportStep{mode("IMPORT")}, steps, []ImportStep{mode(now.Mode)}), err
}

func (r *Registry) planConfigs(ctx context.Context, source *Registry, subjects []string) (steps []ImportStep, _ error) {
	for _, subject := range subjects {
		theirs, theirsErr := source.config(ctx, subject)
		ours, oursErr := r.config(ctx, subject)
		if err := errors.Join(theirsErr, oursErr); err != nil {
			return nil, fmt.Errorf("read the config of %q: %w", subject, err)
		}
		for _, field := range slices.Sorted(maps.Keys(theirs)) {
			if value := theirs[field]; value != nil && !reflect.DeepEqual(value, ours[field]) {
				steps = append(steps, ImportStep{"configure", subject, fmt.Sprintf("%s=%.100v", field, value), false, func(ctx context.Context) error {
					return r.configure(ctx, subject, field, value)
				}})
			}
		}
	}
	return steps, nil
}

// Import takes the steps. It stops at the first that fails, unless that is a config, on which nothing depends.
func Import(ctx context.Context, steps []ImportStep, progress func(done int)) error {
	var errs []error
	for i := range steps {
		step := &steps[i]
		err := step.do(ctx)
		step.Done = err == nil
		if err != nil {
			errs = append(errs, fmt.Errorf("%s %q (%s): %w", step.Action, step.Subject, step.Detail, err))
		}
		if _, refused := errors.AsType[*RefusalError](err); err != nil && (!refused || step.Action != "configure") {
			break
		}
		progress(i + 1)
	}
	return errors.Join(errs...)
}
