package tieringadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/rpc/tieringclient"
)

// ClusterStatus is Status for all instances of a cluster, through Kafka's protocol. It fails if an instance is missing.
func ClusterStatus(ctx context.Context, out io.Writer, client *kgo.Client, tenants *tenantname.Tenants, asJSON bool) error {
	result, err := report.Tiering.Get(ctx, client, report.TopicsQuery{})
	if err != nil {
		return err
	}
	all := lists.Map(result.Rows, func(t report.TierState) tieringclient.PartitionStatus { return statusOf(t, tenants) })
	return showStatus(out, Instances{JSON: asJSON}, all, errors.Join(lists.Map(result.Missing, errors.New)...))
}

// statusOf gives a report's row the admin port's fields, so that a script reads the same JSON either way.
func statusOf(t report.TierState, tenants *tenantname.Tenants) tieringclient.PartitionStatus {
	p := tieringclient.PartitionStatus{
		Topic: t.Topic, Partition: t.Partition, RemoteSegments: t.RemoteSegments, RemoteBytes: t.RemoteBytes,
		CopyLagSegments: t.CopyLagSegments, CopyLagBytes: t.CopyLagBytes, Reason: t.Reason, DeleteLagSegments: t.DeleteLagSegments,
		Failures: t.Failures, LostOffsets: t.LostOffsets, NotOwner: t.NotOwner, Check: t.Check, LeftBehind: t.LeftBehind,
		TopicID: t.TopicID, Deleted: t.Deleted, FailedCopies: t.FailedCopies, KeptBytes: t.KeptBytes, Compaction: t.Compaction,
	}
	if shown := tenantname.Name(t.Topic).Show(tenants); shown != t.Topic {
		p.ShownTopic = shown
	}
	// The text is hidden from tenants, and missing while the next attempt runs.
	failure := cmp.Or(t.Failure, "an error that the cluster's operators find in tiering's log")
	if t.StoreUnavailable {
		p.StoreFailure = failure
	}
	if t.CannotDelete {
		p.DeleteFailure = failure
	}
	switch {
	case t.UnreadableSegments > 0:
		p.Failure = fmt.Sprintf("%s; unreadable segments: %d, whose offsets --admin shows", failure, t.UnreadableSegments)
	case t.Failures > 0:
		p.Failure = failure
	}
	return p
}
