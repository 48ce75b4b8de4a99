package cli

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/admin/replay"
	"chancery.example/chancery.git/services/kafka/tenantname"
)

// fitter places the records of produce by --partitioner, and warns of those that do not fit their topic, once for each kind of mistake.
type fitter struct {
	*replay.Fit
	session   *session
	topic     *replay.Destination
	placement replay.Placement
	warned    map[warnedMisfit]bool
}

type warnedMisfit struct {
	kind replay.Mismatch
	part browse.Part
}

func (s *session) newFitter(ctx context.Context, registry *browse.Registry, topic *replay.Destination, placement replay.Placement) *fitter {
	fit := replay.NewFit(ctx, s.admin, registry, topic)
	fit.Sparing = !s.dryRun && !s.hasPerson()
	return &fitter{fit, s, topic, placement, map[warnedMisfit]bool{}}
}

// fit takes a record before its topic is set. Only one from a dump has a topic then, and the lookahead has checked its partition.
func (f *fitter) fit(ctx context.Context, line int64, r *kgo.Record) {
	misfits := f.CheckSchemas(r)
	isDumped := r.Topic != "" && r.Partition != browse.AnyPartition
	if f.placement != "" && r.Partition == browse.AnyPartition && len(r.Key) > 0 {
		r.Partition = f.placement.Of(r.Key, f.topic.Partitions)
	}
	if !isDumped {
		misfits = append(misfits, f.CheckKey(ctx, r)...)
	}
	for _, m := range misfits {
		if kind := (warnedMisfit{m.Kind, m.Part}); !f.warned[kind] {
			f.warned[kind] = true
			f.session.say("warning: first in line %d: %s%s", line, m.Reason, f.remedy(m))
		}
	}
}

func (f *fitter) remedy(m replay.Misfit) tenantname.Text {
	topic := tenantname.Name(f.topic.Topic)
	switch {
	case m.Kind == replay.Unencoded:
		return tenantname.Textf("; --%s-schema %s encodes it", m.Part, m.Subject)
	case m.Kind == replay.Misplaced && m.Placement != "":
		return tenantname.Textf("; send it to %s:%d, or to %[1]s with --partitioner %[3]s", topic, m.Partition, m.Placement)
	case m.Kind == replay.Misplaced:
		return tenantname.Textf("; send it to %s:%d", topic, m.Partition)
	case m.Kind == replay.Uncertain:
		return tenantname.Textf(`; search the whole topic with: chancery consume %s --latest-per-key --filter 'record.key_text == "KEY"'`, topic)
	case m.Kind == replay.Unsearched:
		return tenantname.Textf("; --dry-run looks for it")
	}
	return tenantname.Textf("")
}
