package reports

import (
	"cmp"
	"context"
	"slices"

	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/rpc/reportrpc"
)

// tiering has a row for each tiered partition of the metadata, so that one which no instance reports on is unknown, and not absent.
func tiering(ctx context.Context, r request, q report.TopicsQuery) (report.Result[report.TierState], error) {
	out := reportrpc.Gather(ctx, r.from, mtls.Tiering, report.Tiering, q)
	image := r.from.Image()
	configs := metadata.Configs(image, r.from.Node)
	isTiered := func(t *metadata.Topic) bool {
		return !internaltopic.Is(t.Name) && configdef.RemoteStorageEnable.Of(configs.Layers(image.Config(metadata.ResourceTopic, t.Name)))
	}
	out.Rows = joinTiers(out.Rows, image)
	out.Rows = append(out.Rows, unreportedTiers(out.Rows, selectedTopics(image, q), isTiered)...)
	out = revealPartitions(r, out, acl.Describe)
	slices.SortStableFunc(out.Rows, func(a, b report.TierState) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition), cmp.Compare(livingLast(a), livingLast(b)))
	})
	for i := range out.Rows {
		for _, text := range tierFailures(&out.Rows[i]) {
			r.redact(text)
		}
	}
	// The operator's report on all topics also lists the remote segments of deleted topics. Only tiering instances know those, so an outage
	// may hide rows.
	mayHaveDeleted := len(q.Topics) == 0 && r.Tenant == ""
	hasUnknown := slices.ContainsFunc(out.Rows, func(s report.TierState) bool { return !s.Measured() })
	switch outage := tieringOutage(image); {
	case hasUnknown && !tieringRuns(image):
		out.Missing = append(out.Missing, report.NoTieringInstance)
	case outage != "" && (hasUnknown || mayHaveDeleted):
		out.Missing = append(out.Missing, outage)
	}
	return out, nil
}

func tieringRuns(image metadata.Reader) bool {
	return slices.ContainsFunc(image.Services(metadata.Tiering), func(s *metadata.Service) bool { return !s.Fenced })
}

// tieringOutage says why nobody can measure some remote segments. It is empty in a cluster that has never had a tiered topic.
func tieringOutage(image metadata.Reader) string {
	shards := image.TopicByName(internaltopic.RemoteLogShard.Topic())
	if shards == nil {
		return ""
	}
	if !tieringRuns(image) {
		return report.NoTieringInstance
	}
	return leaderOutage(shards)
}

// leaderOutage has a sentence if a partition of an internal topic, which may be nil, has no leader.
func leaderOutage(t *metadata.Topic) string {
	if t == nil {
		return ""
	}
	for _, p := range t.Partitions {
		if p.Leader == metadata.NoLeader {
			return "a partition of " + t.Name + " has no leader"
		}
	}
	return ""
}

// livingLast is a key that sorts the deleted topics of a name before the existing one: the tilde follows all characters of an id.
func livingLast(s report.TierState) string {
	if s.Deleted {
		return s.TopicID
	}
	return "~"
}

// selectedTopics returns the topics of the query.
func selectedTopics(image metadata.Reader, q report.TopicsQuery) []*metadata.Topic {
	if len(q.Topics) == 0 {
		return slices.Collect(image.TopicsOf(q.Tenant))
	}
	return lists.Pick(lists.Distinct(q.Topics), func(name string) (*metadata.Topic, bool) {
		t := image.TopicByName(name)
		return t, t != nil && q.Tenant.Owns(name)
	})
}

// joinTiers leaves one row for each partition, and marks those of deleted topics.
func joinTiers(rows []report.TierState, image metadata.Reader) []report.TierState {
	for i, s := range rows {
		living := image.TopicByName(s.Topic)
		rows[i].Deleted = living == nil || living.ID.String() != s.TopicID
		// A pass that finds no leader fails before it notes anything.
		if !rows[i].Deleted && s.Failures > 0 && s.Reason != report.UntieredReason {
			if p := image.Partition(living.ID, s.Partition); p != nil && p.Leader == metadata.NoLeader {
				rows[i].Reason = "the partition has no leader"
			}
		}
	}
	type key struct {
		report.TopicPartition
		id string
	}
	// While a shard moves, both of its owners may answer.
	return merge(rows, func(s *report.TierState) key { return key{s.TopicPartition, s.TopicID} }, func(into, from *report.TierState) {
		if !into.Measured() {
			*into = *from
		}
	})
}

// unreportedTiers returns a row without figures for each tiered partition that has none.
func unreportedTiers(rows []report.TierState, topics []*metadata.Topic, isTiered func(*metadata.Topic) bool) (unknown []report.TierState) {
	reported := make(map[report.TopicPartition]bool, len(rows))
	for _, s := range rows {
		if !s.Deleted {
			reported[s.TopicPartition] = true
		}
	}
	for _, t := range lists.Filter(topics, isTiered) {
		for number := range int32(len(t.Partitions)) {
			if tp := (report.TopicPartition{Topic: t.Name, Partition: number}); !reported[tp] {
				unknown = append(unknown, report.TierState{
					TopicPartition: tp, TopicID: t.ID.String(), Reason: report.UnmeasuredReason,
					RemoteSegments: -1, RemoteBytes: -1, CopyLagSegments: -1, CopyLagBytes: -1, DeleteLagSegments: -1,
				})
			}
		}
	}
	return unknown
}

// tierFailures returns the texts that may name the bucket and its keys.
func tierFailures(x *report.TierState) []*string {
	texts := []*string{&x.Failure, &x.Check.Unchecked, &x.Check.RepairFailure, &x.Compaction.Detail, &x.Compaction.KeptVersions}
	for i := range x.Check.Faults {
		texts = append(texts, &x.Check.Faults[i].Failure)
	}
	return texts
}
