package lifetime

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// plainGroup reads the pipeline's input without transactions. A cut does not hold its commits back, so only the order of the cut
// keeps its offsets within the restored logs.
const plainGroup = "plain"

func (p *pipeline) readPlainly(ctx context.Context, client *kgo.Client) {
	defer client.Close()
	for ctx.Err() == nil {
		if fetches := client.PollFetches(ctx); fetches.NumRecords() > 0 {
			// The next commit makes up for one that fails.
			p.note(kadm.NewClient(client).CommitAllOffsets(ctx, plainGroup, kadm.OffsetsFromFetches(fetches)))
		}
	}
}

func (p *pipeline) plainOffsets() (offsets [inputPartitions]int64) {
	l := p.site.l
	l.await(ruleStuck, "the offsets of the plain consumer", func() error {
		fetched, err := p.site.admin.FetchOffsets(l.context(), p.site.prefix+plainGroup)
		fetched.Each(func(o kadm.OffsetResponse) { offsets[o.Partition] = o.At })
		if !passes(offsets, [inputPartitions]int64{}) {
			err = errors.Join(err, errors.New("it has not committed in all partitions"))
		}
		return errors.Join(err, fetched.Error())
	})
	return offsets
}

// checkPlainOffsets judges a restored cluster, while the pipeline is stopped.
func (p *pipeline) checkPlainOffsets(beforePoint [inputPartitions]int64) {
	ends := p.listInput(p.site.admin.ListEndOffsets)
	for number, offset := range p.plainOffsets() {
		if offset < beforePoint[number] || offset > ends[number] {
			p.site.l.fail(ruleSkipped, "the plain consumer is at offset %d of %s-%d, want from %d to the restored end, %d",
				offset, inputTopic, number, beforePoint[number], ends[number])
		}
	}
}
