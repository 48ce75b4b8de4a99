package records

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/admin/replay"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

// fitter places the records of produce by --partitioner, and warns of those that do not fit their topic, once for each kind of mistake.
type fitter struct {
	*replay.Fit
	session   *session.Session
	topic     *replay.Destination
	placement replay.Placement
	warned    map[warnedMisfit]bool
}

type warnedMisfit struct {
	kind replay.Mismatch
	part browse.Part
}

func newFitter(ctx context.Context, s *session.Session, registry *browse.Registry, topic *replay.Destination, placement replay.Placement) *fitter {
	fit := replay.NewFit(ctx, s.Admin, registry, topic)
	fit.Sparing = !s.DryRun && !s.HasPerson()
	return &fitter{fit, s, topic, placement, map[warnedMisfit]bool{}}
}

// partitionOf returns AnyPartition for a record that is left to the producer.
func (f *fitter) partitionOf(r *kgo.Record) int32 {
	if f.placement != "" && r.Partition == browse.AnyPartition && len(r.Key) > 0 {
		return f.placement.Of(r.Key, f.topic.Partitions)
	}
	return r.Partition
}

// check refuses a tombstone that would miss its key. The lookahead checks the partition of a record from a dump.
func (f *fitter) check(ctx context.Context, line int64, r *kgo.Record) error {
	misfits := f.CheckSchemas(ctx, r)
	isDumped := r.Topic != "" && r.Partition != browse.AnyPartition
	if !isDumped {
		misfits = append(misfits, f.CheckKey(ctx, &kgo.Record{Key: r.Key, Value: r.Value, Partition: f.partitionOf(r)})...)
	}
	for _, m := range misfits {
		if m.Kind == replay.Missed {
			return fmt.Errorf("line %d was not sent: %s%s", line, m.Reason, f.remedy(m).Show(f.session.ShownTenants))
		}
		if kind := (warnedMisfit{m.Kind, m.Part}); !f.warned[kind] {
			f.warned[kind] = true
			f.session.Say("warning: first in line %d: %s%s", line, m.Reason, f.remedy(m))
		}
	}
	return nil
}

func (f *fitter) remedy(m replay.Misfit) tenantname.Text {
	topic := tenantname.Name(f.topic.Topic)
	switch {
	case m.Kind == replay.Unencoded:
		return tenantname.Textf("; --%s-schema %s encodes it", m.Part, m.Subject)
	case m.Placement != "":
		return tenantname.Textf("; send it to %s:%d, or to %[1]s with --partitioner %[3]s", topic, m.Partitions[0], m.Placement)
	case len(m.Partitions) == 1:
		return tenantname.Textf("; send it to %s:%d", topic, m.Partitions[0])
	case len(m.Partitions) > 1:
		return tenantname.Textf("; send it to %s:PARTITION for each of the partitions %v", topic, m.Partitions)
	case m.Kind == replay.Uncertain:
		return tenantname.Textf(`; search the whole topic with: chancery consume %s --latest-per-key --filter 'record.key_text == "KEY"'`, topic)
	case m.Kind == replay.Unsearched:
		return tenantname.Textf("; --dry-run looks for it")
	}
	return tenantname.Textf("")
}
