package syncer

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/mirroring/internal/plan"
)

// configuredGroups returns the groups that may have configs. Kafka has such configs from 4.0 on, and lists their groups from 4.1 on
// to a user with DescribeConfigs on the cluster. Otherwise they are looked for in the groups that exist.
func (r remote) configuredGroups(ctx context.Context, existing []plan.Group) (names []string, err error) {
	versions, err := r.versions(ctx)
	if versions[kmsg.ConsumerGroupHeartbeat] < 1 {
		return nil, err
	}
	if versions[kmsg.ListConfigResources] >= 1 {
		req := kmsg.NewPtrListConfigResourcesRequest()
		req.ResourceTypes = []int8{int8(kmsg.ConfigResourceTypeGroupConfig)}
		if resp, err := req.RequestWith(ctx, r); err == nil && resp.ErrorCode == 0 {
			for _, x := range resp.ConfigResources {
				names = append(names, x.Name)
			}
			return names, nil
		}
	}
	for _, g := range existing {
		names = append(names, g.Name)
	}
	return names, nil
}

// unrelatedGroups returns the source's groups that have offsets only in topics which the link does not mirror, or whose offsets cannot be read.
// Their configs do not follow, because a different group here may have the same name.
func (f *accessFollower) unrelatedGroups(groups *groupView) map[string]bool {
	mirrored := map[string]bool{}
	unrelated := map[string]bool{}
	for _, t := range f.status.round(f.link.Name).Topics {
		willBeMirrored := f.mirrors[t.Topic].Local == nil && t.Skipped == ""
		mirrored[t.Topic] = f.mirrors[t.Topic].IsMirror() || willBeMirrored
	}
	related := groups.offsets.Where(func(_ plan.Group, p kafka.TopicPartition) bool { return mirrored[p.Topic] })
	for _, g := range groups.asked {
		unrelated[g.Name] = groups.failures[g] != nil || (groups.offsets[g] != nil && related[g] == nil)
	}
	return unrelated
}

func (f *accessFollower) followGroupConfigs(ctx context.Context, groups *groupView) (plan.LedgerPlan, error) {
	if groups == nil && f.roles.Primary {
		groups = newGroupView(nil) // The differences are listed before any topic is mirrored.
	}
	access, err := f.planInput(ctx, f.link.Groups)
	if err != nil || groups == nil {
		return plan.LedgerPlan{}, err
	}
	var names []string
	if len(f.link.Groups.Include) > 0 {
		names, err = f.remote.configuredGroups(ctx, groups.asked)
		if err != nil {
			return unreadable(err), nil
		}
	}
	for _, c := range slices.Concat(access.FollowedGroupConfigs(), access.TakenGroupConfigs()) {
		names = append(names, c.Group)
	}
	unrelated := f.unrelatedGroups(groups)
	names = slices.DeleteFunc(names, func(name string) bool {
		return !access.Selects(name) || (unrelated[name] && !f.roles.Primary) || tenant.PrefixOf(name) != ""
	})
	slices.Sort(names)
	described, failures := f.remote.configs(ctx, kmsg.ConfigResourceTypeGroupConfig, slices.Compact(names))
	source := map[string]map[string]string{}
	for name, d := range described {
		source[name] = d.Own
	}
	unclaimed, err := f.unclaimedGroups(ctx, source, groups, access.FollowedGroupConfigs())
	if err != nil {
		return unreadable(err), nil
	}
	for _, name := range unclaimed {
		delete(source, name)
	}
	p := access.GroupConfigs(source)
	for _, name := range unclaimed {
		p.Skipped[name] = "the group has no offsets, so it may not be the tenant's; " +
			"if it is, give --groups for its name and again for each pattern that the link has (by default '.*')"
	}
	for name, err := range failures {
		p.Skipped[name] = "its configs cannot be read: " + err.Error()
	}
	if err := f.home.remember(ctx, f.link, p.StoreBefore); err != nil {
		return p.LedgerPlan, err
	}
	// One key that is refused would take the group's others with it. Those that are valid only together follow in two rounds.
	byKey := map[string][]plan.GroupConfig{}
	for c := range p.Set {
		byKey[c.Key] = append(byKey[c.Key], c)
	}
	for _, key := range sortedKeys(byKey) {
		for some := range slices.Chunk(byKey[key], itemsPerRequest) {
			if err := f.alterGroupConfigs(ctx, &p, some); err != nil {
				return p.LedgerPlan, err
			}
		}
	}
	return p.LedgerPlan, f.home.remember(ctx, f.link, p.StoreAfter)
}

// alterGroupConfigs carries out a part of a plan, and notes in it what is refused.
func (f *accessFollower) alterGroupConfigs(ctx context.Context, p *plan.GroupConfigPlan, configs []plan.GroupConfig) error {
	req := &kmsg.IncrementalAlterConfigsRequest{Version: configsVersion, ValidateOnly: f.home.dry}
	for _, c := range configs {
		change := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: c.Key, Op: kmsg.IncrementalAlterConfigOpDelete}
		if value := p.Set[c]; value != "" {
			change.Op = kmsg.IncrementalAlterConfigOpSet
			change.Value = &value
		}
		req.Resources = append(req.Resources, kmsg.IncrementalAlterConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: f.link.Prefix.Add(c.Group),
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{change},
		})
	}
	resp, err := askController[*kmsg.IncrementalAlterConfigsResponse](ctx, f.home, req)
	if err != nil {
		return err
	}
	if len(resp.Resources) != len(configs) {
		return fmt.Errorf("the controller has answered for %d of %d groups", len(resp.Resources), len(configs))
	}
	for i, r := range resp.Resources {
		if refused := refusal(r.ErrorCode, r.ErrorMessage); refused != nil {
			p.Skipped[configs[i].String()] = errcode.Text(refused)
			delete(p.StoreAfter, configs[i].LedgerKey())
		}
	}
	return nil
}
