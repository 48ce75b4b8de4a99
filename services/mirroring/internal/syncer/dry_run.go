package syncer

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/feature"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/mirroring/internal/plan"
)

// dryRun goes through a round of a link that need not exist, and changes nothing: the worker is not started, and the controller only validates
// its changes. It fails if the source's topics cannot be read.
func (w *worker) dryRun(ctx context.Context) (report.Round, error) {
	defer w.remote.disconnect()
	defer w.follower.disconnect()
	lacks := reasons{}
	w.refresh()
	topics, err := w.contact(ctx, nil)
	if err != nil {
		return report.Round{}, err
	}
	if _, err := w.followTenants(ctx); err != nil {
		return report.Round{}, err
	}
	r, err := w.topics.followTopics(ctx, topics, true)
	if err != nil {
		lacks["checking the topics"] = err.Error()
	}
	w.status.setSelected(time.Now(), r.rows)
	round := w.status.round(w.link.Name)
	w.countRecords(ctx, round.Topics)
	groups, err := w.remote.groups(ctx, w.link, w.copies)
	if err != nil {
		lacks["group offsets"] = err.Error()
	}
	w.status.skip(report.SkippedGroup, groups.unread())
	if err := w.access.followAccess(ctx, groups); err != nil {
		lacks["checking ACLs, quotas and group configs"] = err.Error()
	}
	w.findLacks(ctx, topics, round.Topics, lacks)
	round.ChecksAlter = true
	w.findExcess(ctx, groups, round.Topics, lacks)
	w.status.skip(report.SkippedFeature, lacks)
	row := w.status.report(nil)
	coming := lists.Index(round.Topics, func(t report.SourceTopic) (string, bool) { return t.Topic, t.Skipped == "" })
	round.Skipped = slices.DeleteFunc(row.Skipped, func(k report.Skipped) bool {
		hasOwnRow := k.Kind == report.SkippedTopic || k.Kind == report.SkippedTenant
		// A part of a tenant that lacks only a topic is not left out if the link would mirror that topic.
		awaitsComingTopic := k.Kind == report.SkippedOfTenant && coming[w.follower.awaited[k.Name]]
		return hasOwnRow || awaitsComingTopic
	})
	users := row.UsersWithoutLogin
	if w.access.hasOwnSelection() {
		users = append(users, sortedKeys(w.remote.users(ctx))...)
	}
	round.UsersWithoutLogin = slices.Compact(slices.Sorted(slices.Values(users)))
	return round, nil
}

// countRecords completes the rows of the selected topics.
func (v *linkView) countRecords(ctx context.Context, rows []report.SourceTopic) {
	var partitions []kafka.TopicPartition
	for _, row := range rows {
		partitions = append(partitions, plan.PartitionsOf(row.Topic, 0, int(row.Partitions))...)
	}
	starts, startErr := v.remote.starts(ctx, partitions, v.link.Start())
	ends, endErr := v.remote.listOffsets(ctx, partitions, mirror.Latest, storage.ReadUncommitted)
	for i := range rows {
		row := &rows[i]
		for _, p := range plan.PartitionsOf(row.Topic, 0, int(row.Partitions)) {
			start, hasStart := starts[p]
			if end, hasEnd := ends[p]; hasStart && hasEnd {
				row.Records += max(end-start, 0)
			} else if row.Skipped == "" {
				row.Skipped = "its offsets are not known: " + orNoAnswer(cmp.Or(startErr, endErr)).Error()
			}
		}
	}
}

// findLacks names what a missing right or API at the source would prevent later.
func (v *linkView) findLacks(ctx context.Context, topics sourceTopics, selected []report.SourceTopic, lacks reasons) {
	versions, err := v.remote.versions(ctx)
	apart := map[string]bool{}
	for _, row := range selected {
		if row.Skipped == "" && v.link.TenantOf(row.Topic) == "" {
			apart[row.Topic] = true
		}
	}
	states, isChancery, statesErr := v.remote.mirrors(ctx, append(sortedKeys(apart), noTopic))
	err = cmp.Or(err, statesErr)
	if err != nil {
		lacks[report.CheckingAPIs] = err.Error()
		return
	}
	const transactional = "knowing transactional groups"
	if _, has := versions[kmsg.DescribeProducers]; !has && len(v.link.Groups.Include) > 0 {
		lacks[transactional] = "the source has no DescribeProducers, so their offsets can get ahead of a topic that is far behind"
	} else if topics[internaltopic.ConsumerOffsets].Denied&(1<<acl.Read) != 0 && len(v.link.Groups.Include) > 0 {
		lacks[transactional] = "the link lacks Read on " + internaltopic.ConsumerOffsets
	}
	for _, row := range selected {
		switch state := states[row.Topic]; {
		case apart[row.Topic] && state != nil && state.RefusesClients():
			lacks[report.PromotionOf(row.Topic)] = report.SourceIsMirror
		case apart[row.Topic] && isChancery && (state == nil || !state.HoldsClients()) && topics[row.Topic].Denied&(1<<acl.Alter) != 0:
			lacks[report.PromotionOf(row.Topic)] = "the link lacks Alter on it at the source: allow that"
		case row.Skipped == "" && topics[row.Topic].ID == "":
			lacks["keeping topic ids"] = "the source has none, as before Kafka 2.8"
		}
	}
	if !isChancery {
		v.findFenceLacks(ctx, versions, selected, lacks)
	}
}

// findFenceLacks names what would keep a promotion from fencing a source with ACLs.
func (v *linkView) findFenceLacks(ctx context.Context, versions map[kmsg.Key]int16, selected []report.SourceTopic, lacks reasons) {
	existing, err := v.fenceableACLs(ctx)
	if err != nil {
		lacks[report.Fencing] = err.Error()
		return
	}
	_, hasDescribeCluster := versions[kmsg.DescribeCluster]
	if err := v.remote.checkMayAddACLs(ctx, hasDescribeCluster); err != nil {
		lacks[report.Fencing] = err.Error()
	}
	if _, has := versions[kmsg.ListTransactions]; !has {
		lacks["aborting transactions behind a fence"] = "the source has no ListTransactions, so an open transaction must time out"
	}
	for _, row := range selected {
		if row.Skipped == "" && !hasACL(existing, row.Topic) {
			lacks[report.FencingOf(row.Topic)] = "the topic has no ACL at the source"
		}
	}
}

// findExcess names the tenant's limits that the link's groups and records alone would pass. No request can validate those.
func (v *linkView) findExcess(ctx context.Context, groups *groupView, selected []report.SourceTopic, lacks reasons) {
	t := v.home.Metadata.Image().Tenants().Get(v.link.Prefix)
	if t == nil {
		return
	}
	var partitions []kafka.TopicPartition
	isSelected := map[string]bool{}
	for _, row := range selected {
		partitions = append(partitions, plan.PartitionsOf(row.Topic, 0, int(row.Partitions))...)
		isSelected[row.Topic] = true
	}
	needs := map[tenant.Limit]int64{}
	for g, positions := range groups.offsets.Where(func(_ plan.Group, p kafka.TopicPartition) bool { return isSelected[p.Topic] }) {
		needs[tenant.Groups]++
		if g.Share {
			needs[tenant.SharePartitions] += int64(len(positions))
		} else {
			needs[tenant.Offsets] += int64(len(positions))
		}
	}
	if t.Limits[tenant.LocalBytes] > 0 && v.link.Start() == mirror.Earliest {
		var err error
		needs[tenant.LocalBytes], err = v.remote.bytes(ctx, partitions)
		if err != nil {
			lacks["checking "+tenant.LocalBytes.Key()] = err.Error()
		}
	}
	for _, limit := range []tenant.Limit{tenant.Groups, tenant.Offsets, tenant.SharePartitions, tenant.LocalBytes} {
		if allowed := t.Limits[limit]; allowed > 0 && needs[limit] > allowed {
			lacks["staying within "+limit.Key()] = fmt.Sprintf("the tenant may have %d, and the link brings at least %d", allowed, needs[limit])
		}
	}
}

// bytes returns the size of one replica of partitions on the source's disks.
func (r remote) bytes(ctx context.Context, partitions []kafka.TopicPartition) (sum int64, err error) {
	req := kmsg.NewPtrDescribeLogDirsRequest()
	for topic, numbers := range byTopic(partitions) {
		req.Topics = append(req.Topics, kmsg.DescribeLogDirsRequestTopic{Topic: topic, Partitions: numbers})
	}
	answers, err := askEach[*kmsg.DescribeLogDirsResponse](ctx, r, req)
	sizes := offsets{}
	for _, resp := range answers {
		err = cmp.Or(err, refusal(resp.ErrorCode, nil))
		for _, dir := range resp.Dirs {
			for _, t := range dir.Topics {
				for _, p := range t.Partitions {
					key := kafka.TopicPartition{Topic: t.Topic, Partition: p.Partition}
					sizes[key] = max(sizes[key], p.Size)
				}
			}
		}
	}
	for _, p := range partitions {
		sum += sizes[p]
	}
	return sum, err
}

// tryACLs returns the new ACLs that the controller would refuse. Their request cannot be validated.
func (h home) tryACLs(bindings []acl.Binding) map[acl.Binding]error {
	image := h.Metadata.Image()
	refused := map[acl.Binding]error{}
	t := image.Tenants().Get(h.prefix)
	used := image.TenantUsage(h.prefix)[tenant.ACLs]
	for _, b := range bindings {
		if err := b.Validate(image.FeatureLevel(feature.MetadataVersion)); err != nil {
			refused[b] = err
		} else {
			used++
			if t != nil && t.Limits[tenant.ACLs] > 0 && used > t.Limits[tenant.ACLs] {
				refused[b] = fmt.Errorf("the tenant's %s is %d", tenant.ACLs.Key(), t.Limits[tenant.ACLs])
			}
		}
	}
	return refused
}
