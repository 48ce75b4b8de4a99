package lifetime

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// input is a record of the pipeline's input, as it was acknowledged or as the output names it.
type input struct {
	partition int32
	offset    int64
	serial    int
}

// ledger has inputs in the order in which they were written.
type ledger []input

func (fed ledger) ends() (ends [inputPartitions]int64) {
	for _, in := range fed {
		ends[in.partition] = in.offset + 1
	}
	return ends
}

// judge compares one partition of the output with the acknowledged input. The input has no markers, so the output must name each of
// its offsets once and in order. That covers the records whose acknowledgement a crash has cut off.
func (fed ledger) judge(output ledger) *violation {
	var serials [inputPartitions][]int
	for _, got := range output {
		before := serials[got.partition]
		if got.offset != int64(len(before)) {
			return violated(rulePipeline, "it has offset %d of %s-%d where offset %d belongs", got.offset, inputTopic, got.partition, len(before))
		}
		if len(before) > 0 && got.serial <= before[len(before)-1] {
			return violated(rulePipeline, "the input %+v follows the serial number %d", got, before[len(before)-1])
		}
		serials[got.partition] = append(before, got.serial)
	}
	for _, want := range fed {
		got := serials[want.partition]
		if want.offset >= int64(len(got)) || got[want.offset] != want.serial {
			return violated(rulePipeline, "it lacks the acknowledged input %+v", want)
		}
	}
	return nil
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
func (p *pipeline) check(fed ledger) {
	l := p.site.l
	ends := fed.ends()
	l.await(ruleStuck, "the pipeline to go on", func() error {
		if got := p.progress(); !passes(got, ends) {
			return p.explain(fmt.Errorf("it has committed the offsets %v, want more than %v", got, ends))
		}
		return nil
	})
	for number := range int32(outputPartitions) {
		if wrong := fed.judge(p.readOutput(number, ends)); wrong != nil {
			l.fail(wrong.rule, "%s-%d: %s", outputTopic, number, wrong.detail)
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
func (p *pipeline) readOutput(number int32, ends [inputPartitions]int64) (output ledger) {
	l := p.site.l
	from := map[string]map[int32]kgo.Offset{outputTopic: {number: kgo.NewOffset().AtStart()}}
	consumer := p.site.application(l.nextID(), kgo.ConsumePartitions(from), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer consumer.Close()
	l.await(ruleStuck, "the pipeline's output", func() error {
		ctx, cancel := context.WithTimeout(l.t.Context(), time.Second)
		defer cancel()
		fetches := consumer.PollFetches(ctx)
		for _, r := range fetches.Records() {
			var in input
			_, err := fmt.Sscan(string(r.Value), &in.partition, &in.offset, &in.serial)
			l.must("decode the pipeline's output", err)
			output = append(output, in)
		}
		if got := output.ends(); !passes(got, ends) {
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
	late := slices.Clone(p.fed[beforePoint:])
	p.fed = p.fed[:beforePoint]
	for _, in := range late {
		if in.offset < ends[in.partition] {
			p.fed = append(p.fed, in)
		} else {
			p.site.l.excuses.add(excuseLate)
		}
	}
}
