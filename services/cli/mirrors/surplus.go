package mirrors

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/cli/records"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// A resync or a reversal cuts a local log back to where it agrees with the source's. The committed records that readers lose by that
// may exist nowhere else, so this file first saves them to a file that 'mirrors recover' and 'chancery produce' can read.

// lostSpans returns, for each partition that loses records, the range of offsets in which they lie.
func lostSpans(p *kafkaadmin.RepairPlan) browse.Cursor {
	return lists.Pick(p.Repairs, func(r kafkaadmin.Repair) (browse.Span, bool) {
		return browse.Span{Partition: r.Partition, Next: r.LostFrom(), End: r.DropTo}, r.LosesAny()
	})
}

func withLosses(plans []kafkaadmin.RepairPlan) []kafkaadmin.RepairPlan {
	return slices.DeleteFunc(slices.Clone(plans), func(p kafkaadmin.RepairPlan) bool { return len(lostSpans(&p)) == 0 })
}

// checkSaving tries what saveDropped needs of a topic, which is the right to read. A protected topic's records are never discarded.
func (r *repairing) checkSaving(ctx context.Context, s *session.Session, p *kafkaadmin.RepairPlan) error {
	ctx, cancel := s.Step(ctx)
	defer cancel()
	if r.discard {
		return checkUnprotected(ctx, s, p.Change.Topic)
	}
	first := browse.Query{Topic: p.Change.Topic, Resume: lostSpans(p), Uncommitted: true, MaxRecords: 1}
	if _, err := browse.Scan(ctx, s.Client, first, func(*browse.Record) error { return nil }); err != nil {
		return fmt.Errorf("the records to save cannot be read: %w", err)
	}
	return nil
}

// checkFile tries whether the file of --save can be created.
func (r *repairing) checkFile() error {
	if r.save == "" {
		return nil
	}
	f, err := createNew(r.save)
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), os.Remove(r.save))
}

func checkUnprotected(ctx context.Context, s *session.Session, topic string) error {
	configs, err := s.Admin.ConfigsOf(ctx, kafkaadmin.TopicResource, []string{topic}, string(configdef.DeletionProtectionEnable))
	if configdef.DeletionProtectionEnable.In(kafkaadmin.Values(configs[topic])) {
		return fmt.Errorf("topic %q has %s=true, so its records must be saved: leave out --discard", topic, configdef.DeletionProtectionEnable)
	}
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		return nil // Whoever may not see a topic's configs could always reverse it.
	}
	return err
}

// createNew never replaces a file, which may be the only copy of what an earlier run has dropped.
func createNew(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, os.ErrExist) {
		return nil, fmt.Errorf("%s exists: save to another file", path)
	}
	return f, err
}

// saveDropped writes the records that the plans will drop to a new file, and syncs it. After a failure it removes the file, so that
// nobody takes it for complete.
func (r *repairing) saveDropped(ctx context.Context, s *session.Session, plans []kafkaadmin.RepairPlan) (err error) {
	plans = lists.Filter(plans, func(p kafkaadmin.RepairPlan) bool { // A lost topic is saved even if it is empty, so that it can be created again.
		return len(lostSpans(&p)) > 0 || p.Change.Action == mirror.Drop && !p.Change.DeletedAtSource
	})
	if r.discard || len(plans) == 0 {
		return nil
	}
	path := r.save
	if path == "" {
		path, err = s.NewStatePath("dropped-records", ".jsonl")
		if err != nil {
			return err
		}
	}
	f, err := createNew(path)
	if err != nil {
		return err
	}
	out := records.NewJSONWriter(f)
	for i := 0; i < len(plans) && err == nil; i++ {
		err = describeDropped(f, out, &plans[i])
		if err == nil {
			err = writeLost(ctx, s, out, &plans[i])
		}
	}
	err = errors.Join(err, out.Flush(), f.Sync(), f.Close())
	if err != nil {
		return errors.Join(err, os.Remove(path))
	}
	s.Say("Saved %s to %s.", phrase.Count(out.Written(), "record"), path)
	return nil
}

// savedLine is what 'mirrors recover' needs to know of a line of the file. Most lines are records. One with Dropped comes before those of a
// topic that a reversal has deleted. Its first key is not the topic, so that a search for a topic's records by their beginning misses it.
type savedLine struct {
	Dropped *droppedTopic `json:"dropped,omitempty"`
	Topic   string        `json:"topic"`
}

// droppedTopic has what it takes to create a topic again.
type droppedTopic struct {
	Partitions int32             `json:"partitions"`
	Configs    map[string]string `json:"configs,omitempty"`
	// DeletedAtSource says that its tenant has deleted it in the new primary, so that its records are not missed there.
	DeletedAtSource bool `json:"deleted_at_source,omitempty"`
}

func holdsSchemas(topic string) bool {
	return tenant.PrefixOf(topic).Cut(topic) == configdef.SchemaTopic
}

// describeDropped writes the line for a topic that is deleted, behind what out has written to the same file. A registry creates its own topic.
func describeDropped(file io.Writer, out *records.Writer, plan *kafkaadmin.RepairPlan) error {
	c := plan.Change
	if c.Action != mirror.Drop || holdsSchemas(c.Topic) {
		return nil
	}
	if err := out.Flush(); err != nil {
		return err
	}
	dropped := &droppedTopic{Partitions: int32(len(plan.Repairs)), Configs: plan.Configs, DeletedAtSource: c.DeletedAtSource}
	return json.NewEncoder(file).Encode(savedLine{dropped, c.Topic})
}

// writeLost reads past a mirror's open transactions, since committed records can lie behind them. It leaves out the aborted ones.
func writeLost(ctx context.Context, s *session.Session, out *records.Writer, plan *kafkaadmin.RepairPlan) error {
	var doubtful int64
	repairs := lists.Index(plan.Repairs, func(r kafkaadmin.Repair) (int32, *kafkaadmin.Repair) { return r.Partition, &r })
	q := browse.Query{Topic: plan.Change.Topic, Resume: lostSpans(plan), Uncommitted: true, Patience: s.Timeout}
	_, err := browse.Scan(ctx, s.Client, q, func(r *browse.Record) error {
		lost, sure := repairs[r.Partition].Loses(r.Offset, r.ProducerID, r.Attrs.IsTransactional())
		if !lost || r.Transaction == browse.Aborted {
			return nil
		}
		if !sure {
			doubtful++
		}
		return out.Write(ctx, r, 0)
	})
	if doubtful > 0 {
		s.Warn(fmt.Errorf("topic %q had too many open transactions to list them: the new primary may have up to %d of the saved records",
			plan.Change.Topic, doubtful))
	}
	return err
}
