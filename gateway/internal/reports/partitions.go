package reports

import (
	"cmp"
	"context"
	"slices"

	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/rpc/reportrpc"
)

// This file has the reports on partitions and their traffic. Their rows come from the storage nodes, and a client gets only those of topics
// on which it has a right.

type partitionRow[T any] interface {
	*T
	Subject() *report.TopicPartition
}

// gatherPartitions returns the rows about topics on which the client has a right, sorted by partition.
func gatherPartitions[Q report.Querier, T any, P partitionRow[T]](ctx context.Context, r request, from mtls.Role, kind report.Kind[Q, T], q Q, op acl.Operation) report.Result[T] {
	return revealPartitions[T, P](r, reportrpc.Gather(ctx, r.from, from, kind, q), op)
}

// revealPartitions keeps the rows about topics on which the client has the right op, gives them the client's names for the topics, and
// sorts them by partition.
func revealPartitions[T any, P partitionRow[T]](r request, out report.Result[T], op acl.Operation) report.Result[T] {
	out.Rows = keep(out.Rows, func(row *T) bool { return r.reveal(op, acl.Topic, &P(row).Subject().Topic) })
	var left, right T // Declared once, because they escape.
	a := P(&left).Subject()
	b := P(&right).Subject()
	slices.SortFunc(out.Rows, func(x, y T) int {
		left = x
		right = y
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return out
}

func hotPartitions(ctx context.Context, r request, q report.TopicsQuery) (report.Result[report.PartitionLoad], error) {
	out, remote := gatherTraffic(ctx, r, report.HotPartitions, q)
	out.Rows = append(out.Rows, remote...)
	out = revealPartitions(r, out, acl.Describe)
	// Gateways, former leaders, and followers that serve consumers have a part of the traffic.
	out.Rows = merge(out.Rows, func(p *report.PartitionLoad) report.TopicPartition { return p.TopicPartition },
		func(into, from *report.PartitionLoad) { into.Add(from.Rates) })
	produced := map[string]float64{}
	for _, p := range out.Rows {
		produced[p.Topic] += p.BytesInPerSecond
	}
	for i, p := range out.Rows {
		if p.BytesInPerSecond > 0 {
			out.Rows[i].TopicShare = p.BytesInPerSecond / produced[p.Topic]
		}
	}
	slices.SortStableFunc(out.Rows, func(a, b report.PartitionLoad) int {
		return cmp.Compare(b.BytesInPerSecond+b.BytesOutPerSecond, a.BytesInPerSecond+a.BytesOutPerSecond)
	})
	return out, nil
}

func throughput(ctx context.Context, r request, q report.ThroughputQuery) (out report.Result[report.Sample], _ error) {
	if len(q.Topics) == 0 {
		if err := r.needCluster(acl.Describe); err != nil {
			return out, err
		}
	}
	for _, topic := range q.Topics {
		if r.Access.Denies(acl.Describe, acl.Topic, topic) {
			return out, errcode.TopicAuthorizationFailed.Errorf("This report needs Describe permission on topic %.249q.", r.Tenant.Cut(topic))
		}
	}
	if name := q.TenantName; name != "" && r.isOperator() {
		t := r.from.Image().Tenants().Named(name)
		if t == nil {
			return out, errcode.ResourceNotFound.Errorf("there is no tenant %.100q", name)
		}
		q.Tenant = t.Prefix
	}
	out, remote := gatherTraffic(ctx, r, report.Throughput, q)
	// A sample that the nodes have not taken yet would show as a dip.
	remote = keep(remote, func(s *report.Sample) bool {
		return slices.ContainsFunc(out.Rows, func(local report.Sample) bool { return local.Time.Equal(s.Time) })
	})
	out.Rows = append(out.Rows, remote...)
	out.Rows = merge(out.Rows, func(s *report.Sample) int64 { return s.Time.Unix() }, func(into, from *report.Sample) { into.Add(from.Rates) })
	slices.SortFunc(out.Rows, func(a, b report.Sample) int { return a.Time.Compare(b.Time) })
	return out, nil
}

// laggingReplicas joins two rows on each follower: what its leader knows of it, and what it knows itself. The follower's own row names no
// leader, and is dropped if there is no row of the leader to join.
func laggingReplicas(ctx context.Context, r request, q report.TopicsQuery) (report.Result[report.ReplicaLag], error) {
	type replica struct {
		report.TopicPartition
		node int32
	}
	out := gatherPartitions(ctx, r, mtls.Storage, report.LaggingReplicas, q, acl.Describe)
	out.Rows = merge(out.Rows, func(l *report.ReplicaLag) replica { return replica{l.TopicPartition, l.Follower} }, func(into, from *report.ReplicaLag) {
		if into.Leader == metadata.NoLeader {
			*into, *from = *from, *into
		}
		into.CopiedPerSecond = from.CopiedPerSecond
		into.Failure = from.Failure
		into.Throttled = into.Throttled || from.Throttled
		into.StalledSeconds = max(into.StalledSeconds, from.StalledSeconds)
		into.Truncating = from.Truncating
	})
	out.Rows = keep(out.Rows, func(l *report.ReplicaLag) bool {
		r.redact(&l.Failure)
		return l.Leader != metadata.NoLeader
	})
	slices.SortStableFunc(out.Rows, func(a, b report.ReplicaLag) int { return cmp.Compare(b.Records, a.Records) })
	return out, nil
}

// byPartition serves the rows that gatherPartitions returns, without the internal errors that causes finds in a row.
func byPartition[Q report.Querier, T any, P partitionRow[T]](kind report.Kind[Q, T], from mtls.Role, causes func(*T) []*string) row {
	return serve(kind, func(ctx context.Context, r request, q Q) (report.Result[T], error) {
		out := gatherPartitions[Q, T, P](ctx, r, from, kind, q, acl.Describe)
		for i := range out.Rows {
			for _, text := range causes(&out.Rows[i]) {
				r.redact(text)
			}
		}
		return out, nil
	})
}

func contents(ctx context.Context, r request, q report.ContentsQuery) (out report.Result[report.ReplicaContents], _ error) {
	if len(q.Topics) != 1 || q.Read == nil {
		return out, errcode.InvalidRequest.Errorf("This report needs one topic and one partition.")
	}
	if topic := q.Topics[0]; r.Access.Denies(acl.Read, acl.Topic, topic) {
		return out, errcode.TopicAuthorizationFailed.Errorf("This report needs Read permission on topic %.249q.", r.Tenant.Cut(topic))
	}
	out = gatherPartitions(ctx, r, mtls.Storage, report.Contents, q, acl.Read)
	for i := range out.Rows {
		r.redact(&out.Rows[i].Error)
	}
	return out, nil
}

func openTransactions(ctx context.Context, r request, q report.TopicsQuery) (report.Result[report.OpenTransaction], error) {
	out := gatherPartitions(ctx, r, mtls.Storage, report.OpenTransactions, q, acl.Read)
	slices.SortStableFunc(out.Rows, func(a, b report.OpenTransaction) int { return cmp.Compare(b.AgeSeconds, a.AgeSeconds) })
	return out, nil
}
