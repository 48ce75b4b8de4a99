package kafkaadmin

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/units"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/extensions/report"
)

// Restorable returns the topics of the recovery points that have one of some names, or all. It waits while it may lack any.
func (a *Admin) Restorable(ctx context.Context, names ...string) ([]report.RestorableTopic, error) {
	for {
		result, err := report.Restorable.Get(ctx, a.client, report.TopicsQuery{Topics: names})
		if err != nil || len(result.Missing) == 0 {
			report.LinkRestores(result.Rows)
			return result.Rows, err
		} else if lifecycle.Sleep(ctx, 200*time.Millisecond) != nil {
			return nil, errors.New(strings.Join(result.Missing, "; "))
		}
	}
}

// PreviewRestore returns a topic as the newest recovery point of a time has it. The zero time means the last one with the topic.
func (a *Admin) PreviewRestore(ctx context.Context, topic string, at time.Time, as report.ProposedRestore) (report.TopicPreview, error) {
	for {
		result, err := report.RestorePreview.Get(ctx, a.client, report.RestoreQuery{Topics: []string{topic}, At: at, Restore: &as})
		switch {
		case err != nil:
			return report.TopicPreview{}, err
		case len(result.Rows) > 0 && result.Rows[0].Refusal != "":
			return report.TopicPreview{}, errors.New(result.Rows[0].Refusal)
		case len(result.Rows) > 0:
			return result.Rows[0], nil
		case len(result.Missing) > 0:
			return report.TopicPreview{}, errors.New(strings.Join(result.Missing, "; "))
		}
		if err := lifecycle.Sleep(ctx, 100*time.Millisecond); err != nil {
			return report.TopicPreview{}, err
		}
	}
}

// NotRestored says what a restore from the point that was complete at a time lacks.
func NotRestored(point time.Time) string {
	return "Records that were written after the recovery point of " + point.UTC().Format(time.DateTime) +
		" UTC, or in the moments while it was taken, do not come back, and groups get the offsets that they had then."
}

// CheckExpiry refuses a restore whose retention would delete records at once. A limit among the given configs was chosen for this
// restore, and gets only a warning.
func CheckExpiry(p report.TopicPreview, given map[string]string) (o Objection) {
	if p.Expiring == nil {
		return Objection{Warning: errors.New("the cluster cannot tell before its upgrade whether the topic's retention deletes restored records at once")}
	}
	for _, key := range sortedKeys(p.Expiring) {
		limit := key + "=" + units.Readable(key, p.Expiring[key])
		loss := fmt.Errorf("the oldest records are already beyond %s, so they would be deleted once they are restored", limit)
		if _, chosen := given[key]; chosen {
			o.Warning = errors.Join(o.Warning, loss)
		} else {
			o.Refusal = errors.Join(o.Refusal, fmt.Errorf("%w: keep them with -c %s=-1, or let them expire with -c %s", loss, key, limit))
		}
	}
	return o
}

// RestoreTopic creates a topic, which the cluster then fills from a preview's point.
func (a *Admin) RestoreTopic(ctx context.Context, name string, from mirror.Restore, p report.TopicPreview, validateOnly bool) error {
	_, err := a.ChangeMirrors(ctx, validateOnly, mirror.Change{
		Action: mirror.RestoreTopic, Topic: name, Restore: &from, PartitionCount: int32(len(p.Partitions)), SourceReplicas: p.Replicas,
		Configs: p.Configs, Partitions: []mirror.PartitionChange{{SourceEpoch: p.LeaderEpoch}},
	})
	return err
}

// ConfirmBackup lets retention apply again after the restore of a backup of the metadata. It needs no recovery points.
func (a *Admin) ConfirmBackup(ctx context.Context) error {
	_, err := changeAndReport(ctx, a, recovery.Request(recovery.Confirm, recovery.ClusterResource), report.RestoredBackup, report.Query{})
	return err
}

// ChangeRecovery sends a recovery.Request.
func (a *Admin) ChangeRecovery(ctx context.Context, action recovery.Action, name string) error {
	_, err := changeAndReport(ctx, a, recovery.Request(action, name), report.Restorable, report.TopicsQuery{Query: report.Query{Limit: 1}})
	return err
}
