package lifetime

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit/exactlyonce"
)

func endsOf(inputs exactlyonce.Inputs) (ends [inputPartitions]int64) {
	for _, in := range inputs {
		ends[in.Partition] = in.Offset + 1
	}
	return ends
}

// passes reports whether each offset is beyond the one of the same partition in ends.
func passes(offsets, ends [inputPartitions]int64) bool {
	for number, end := range ends {
		if offsets[number] <= end {
			return false
		}
	}
	return true
}

// check waits until the pipeline has got beyond all that it was fed, and judges its whole output.
func (p *pipeline) check(fed exactlyonce.Inputs) {
	l := p.site.l
	ends := endsOf(fed)
	l.await(ruleStuck, "the pipeline to go on", func() error {
		if got := p.progress(); !passes(got, ends) {
			return p.explain(fmt.Errorf("it has committed the offsets %v, want more than %v", got, ends))
		}
		return nil
	})
	for number := range int32(outputPartitions) {
		if err := fed.Judge(p.readOutput(number, ends)); err != nil {
			l.fail(rulePipeline, "%s-%d: %v", outputTopic, number, err)
		}
	}
	if !l.has(trimming) {
		return
	}
	l.await(ruleKept, "the trim of the pipeline's input", func() error {
		if starts := p.listInput(p.site.admin.ListStartOffsets); !passes(starts, ends) {
			return p.explain(fmt.Errorf("it starts at %v, want more than %v", starts, ends))
		}
		return nil
	})
}

// readOutput reads a partition from its start until it has passed some ends of the input.
func (p *pipeline) readOutput(number int32, ends [inputPartitions]int64) (output exactlyonce.Inputs) {
	l := p.site.l
	from := map[string]map[int32]kgo.Offset{outputTopic: {number: kgo.NewOffset().AtStart()}}
	consumer := p.site.application(l.nextID(), kgo.ConsumePartitions(from), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer consumer.Close()
	l.await(ruleStuck, "the pipeline's output", func() error {
		ctx, cancel := context.WithTimeout(l.t.Context(), time.Second)
		defer cancel()
		fetches := consumer.PollFetches(ctx)
		for _, r := range fetches.Records() {
			in, err := exactlyonce.ParseResult(r.Value)
			l.must("decode the pipeline's output", err)
			output = append(output, in)
		}
		if got := endsOf(output); !passes(got, ends) {
			return errors.Join(fmt.Errorf("partition %d has the input up to %v, want more than %v", number, got, ends), fetches.Err())
		}
		return nil
	})
	return output
}

func (p *pipeline) listInput(list func(context.Context, ...string) (kadm.ListedOffsets, error)) (offsets [inputPartitions]int64) {
	l := p.site.l
	l.await(ruleStuck, "the offsets of the pipeline's input", func() error {
		listed, err := list(l.context(), p.site.prefix+inputTopic)
		if err != nil || listed.Error() != nil {
			return errors.Join(err, listed.Error())
		}
		listed.Each(func(o kadm.ListedOffset) { offsets[o.Partition] = o.Offset })
		return nil
	})
	return offsets
}

// forgetLateInput drops what is beyond the input's restored ends, unless it is among the records that were acknowledged before the point.
// The pipeline must be stopped.
func (p *pipeline) forgetLateInput(beforePoint int) {
	ends := p.listInput(p.site.admin.ListEndOffsets)
	late := p.feeder.Acknowledged()[beforePoint:]
	p.feeder.Forget(func(in exactlyonce.Input) bool {
		isGone := in.Offset >= ends[in.Partition] && slices.Contains(late, in)
		if isGone {
			p.site.l.excuses.add(excuseLate)
		}
		return isGone
	})
}
