package syncer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/workers"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/mirroring/internal/plan"
)

// This file takes the trials of tenants from one mirror.TrialStage to the next. Each step begins from the metadata, and can be repeated.

// advanceTrials does the next step of each trial that begins or ends, and returns what those wait for whose step has failed.
func (e ender) advanceTrials(ctx context.Context) map[tenant.Prefix]string {
	waitsFor := map[tenant.Prefix]string{}
	image := e.home.Metadata.Image()
	tenants := plan.TenantsOf(image, e.link)
	maps.DeleteFunc(tenants, func(_ tenant.Prefix, state *mirror.Tenant) bool { return state.Trial == "" || !state.IsChanging() })
	if len(tenants) == 0 {
		return waitsFor
	}
	all, listErr := e.home.listGroups(ctx)
	groups := lists.Group(all, func(g plan.Group) tenant.Prefix { return tenant.PrefixOf(g.Name) })
	prefixes := slices.Collect(maps.Keys(tenants))
	errs := make([]error, len(prefixes))
	workers.Each(len(prefixes), fanOut, func(i int) {
		p := prefixes[i]
		if listErr != nil && !tenants[p].IsAt(mirror.TrialEnding) {
			errs[i] = fmt.Errorf("its groups to be listed: %w", listErr)
		} else {
			errs[i] = e.advanceTrial(ctx, image, p, groups[p])
		}
	})
	for i, err := range errs {
		if err != nil {
			waitsFor[prefixes[i]] = err.Error()
		}
	}
	return waitsFor
}

// advanceTrial does one step. Its error completes the sentence "The trial waits for ...".
func (e ender) advanceTrial(ctx context.Context, image *metadata.Image, p tenant.Prefix, groups []plan.Group) error {
	state := image.Mirrors().Tenant(p)
	c := mirror.Change{Action: mirror.AdvanceTrial, Tenant: p, Trial: state.Trial, TrialMs: state.TrialMs}
	if state.IsAt(mirror.TrialBeginning) {
		v := e.home.groups(ctx, groups)
		if err := firstFailure(v.failures); err != nil {
			return fmt.Errorf("its offsets to be read: %w", err)
		}
		for g, positions := range v.offsets {
			for at, committed := range positions {
				c.Offsets = append(c.Offsets, mirror.GroupOffset{
					Group: g.Name, Share: g.Share, Topic: at.Topic, Partition: at.Partition, Offset: committed.Offset, Metadata: committed.Metadata,
				})
			}
		}
	}
	if state.IsAt(mirror.TrialEnding) {
		if err := e.checkLeaders(ctx, image, p); err != nil {
			return err
		}
	}
	if state.IsAt(mirror.TrialRestoring) {
		if err := e.restoreGroups(ctx, image, p, groups); err != nil {
			return err
		}
	}
	refusals, err := e.home.change(ctx, []mirror.Change{c})
	if err := cmp.Or(err, errors.Join(refusals...)); err != nil {
		return fmt.Errorf("the controller: %w", err)
	}
	return nil
}

// checkLeaders fails unless the leaders of all tried partitions answer. A cut leaves only the leader in the ISR, so one that has just died,
// and is not fenced yet, would keep its partition offline until it returns.
func (e ender) checkLeaders(ctx context.Context, image *metadata.Image, p tenant.Prefix) error {
	tried := plan.MirrorsOf(image, e.link).Where(func(m plan.Mirror) bool { return m.IsTried() && p.Owns(m.Local.Name) })
	ends := e.home.logs(ctx, tried, (*storagev1.MirrorLog).GetEndOffset)
	for name, m := range tried {
		for _, at := range plan.PartitionsOf(name, 0, len(m.Local.Partitions)) {
			if _, hasAnswered := ends[at]; !hasAnswered {
				return fmt.Errorf("the leader of %s to answer", at)
			}
		}
	}
	return nil
}

// restoreGroups replaces a tenant's groups by those that it had before its trial. Moving their offsets back to the cuts would not do: a group
// that has read on during the trial would skip those records after a failover.
func (e ender) restoreGroups(ctx context.Context, image *metadata.Image, p tenant.Prefix, groups []plan.Group) error {
	for t := range image.TopicsOf(p) {
		if state := image.Mirrors().Topic(t.ID); state.IsTried() && state.HasPendingCut() {
			return fmt.Errorf("the topic %s to drop the trial's records", t.Name)
		}
	}
	saved, err := metadata.TrialOffsets(image, p)
	if err != nil {
		return fmt.Errorf("its offsets: %w", err)
	}
	offsets := plan.GroupOffsets{}
	for _, o := range saved {
		// A deleted copy may have gone since, or a share may have ended.
		if t := image.TopicByName(o.Topic); t != nil && (p.Owns(o.Topic) || image.SharedWith(p).Topic(t.ID) != nil) {
			at := kafka.TopicPartition{Topic: o.Topic, Partition: o.Partition}
			offsets.Set(plan.Group{Name: o.Group, Share: o.Share}, at, plan.Committed{Offset: o.Offset, Metadata: o.Metadata})
		}
	}
	if err := firstFailure(e.home.deleteGroups(ctx, groups)); err != nil {
		return fmt.Errorf("the trial's groups to be deleted: %w", err)
	}
	if err := firstFailure(e.home.commit(ctx, offsets)); err != nil {
		return fmt.Errorf("its groups to get their offsets back: %w", err)
	}
	return nil
}
