package points

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	coordinatorv1 "chancery.example/chancery.git/proto/coordinator/v1"
	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/lib/clients/coordinatorclient"
	"chancery.example/chancery.git/services/lib/metadata"
)

// cut is the ends of all logs. If it has no doubt, each transaction is committed in all its partitions or in none, no group is ahead
// of its input or its output, and each record has its schema.
type cut struct {
	*Env
	image *metadata.Image
	logs  map[partition]*storagev1.TierDescription
	// failures has the partitions that are not in logs. doubt is what has gone wrong with the hold.
	failures map[partition]error
	doubt    error
}

// The stages of a cut. What a stage's logs refer to is read in a later one.
const (
	notCopied = iota
	positions
	records
	schemas
	segments
)

func stageOf(topic string) int {
	switch {
	case topic == internaltopic.TransactionState:
		return notCopied
	case topic == internaltopic.RemoteLogMetadata:
		return segments
	case internaltopic.Is(topic):
		return positions
	case tenant.PrefixOf(topic).Cut(topic) == configdef.SchemaTopic:
		return schemas
	}
	return records
}

func (e *Env) takeCut(ctx context.Context, id ID) (_ *cut, err error) {
	c := &cut{Env: e, logs: map[partition]*storagev1.TierDescription{}, failures: map[partition]error{}}
	before, err := e.CurrentImage(ctx)
	if err != nil {
		return nil, err
	}
	release := c.hold(ctx, before, id)
	for stage := positions; stage <= schemas && err == nil; stage++ {
		// A partition that is newer than the image would be missing from the cut, though an earlier stage may refer to it.
		if c.image, err = e.CurrentImage(ctx); err == nil {
			c.read(ctx, c.partitions(stage))
		}
	}
	release()
	if err != nil {
		return nil, err
	}
	for shard, now := range c.image.Shards() {
		if shard.Kind == internaltopic.TransactionShard && before.Shard(shard.Kind, shard.Shard) != now {
			c.doubt = cmp.Or(c.doubt, fmt.Errorf("transaction shard %d has moved during the cut", shard.Shard))
		}
	}
	c.read(ctx, c.partitions(segments))
	c.followStarts(ctx)
	return c, ctx.Err()
}

func (c *cut) partitions(stage int) (list []partition) {
	for t := range c.image.Topics() {
		for number := range t.Partitions {
			if stageOf(t.Name) == stage {
				list = append(list, partition{t.Name, t.ID, int32(number)})
			}
		}
	}
	return list
}

func (c *cut) read(ctx context.Context, partitions []partition) {
	for i, d := range c.describe(ctx, c.image, partitions) {
		epochs := d.GetEpochs()
		if n := len(epochs) - 1; n >= 0 && epochs[n].GetEpoch() == d.GetLeaderEpoch() && d.GetHighWatermark() < epochs[n].GetStartOffset() {
			d.err = errors.New("its new leader does not know yet what is committed")
		}
		if d.err != nil {
			c.failures[partitions[i]] = d.err
		} else {
			c.logs[partitions[i]] = d.TierDescription
		}
	}
}

// followStarts reads the starts of logs with a remote part again. A start moves before segments are marked for deletion, so the cut
// then needs no segment that its __remote_log_metadata has marked.
func (c *cut) followStarts(ctx context.Context) {
	var remote []partition
	for p, d := range c.logs {
		if d.GetLogStartOffset() < max(d.GetLocalLogStartOffset(), d.GetRemoteEndOffset()) {
			remote = append(remote, p)
		}
	}
	for i, d := range c.describe(ctx, c.image, remote) {
		if p := remote[i]; d.err != nil {
			c.failures[p] = d.err
			delete(c.logs, p)
		} else {
			c.logs[p].LogStartOffset = d.GetLogStartOffset()
		}
	}
}

// hold has all coordinators hold back the markers of commits, until the returned function is called.
func (c *cut) hold(ctx context.Context, image *metadata.Image, id ID) (release func()) {
	shards := image.TopicByName(internaltopic.TransactionState)
	for t := range image.Topics() {
		if shards == nil || slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return p.Leader == metadata.NoLeader }) {
			if shards != nil {
				c.doubt = fmt.Errorf("topic %s has a partition without a leader", t.Name) // Its markers would keep every hold waiting.
			}
			return func() {}
		}
	}
	owners, timeout := coordinatorclient.Owners(image, internaltopic.TransactionShard), c.Node.Duration("recovery.points.hold.max.ms")
	callAll := func(timeoutMs int32) (served map[int32]int32) {
		ctx, cancel := context.WithTimeout(ctx, 2*timeout)
		defer cancel()
		answers, errs := make([]*coordinatorv1.HoldMarkersResponse, len(owners)), make([]error, len(owners))
		var calls sync.WaitGroup
		for i, owner := range owners {
			calls.Go(func() {
				answers[i], errs[i] = c.Coordinators.HoldMarkers(ctx, owner, &coordinatorv1.HoldMarkersRequest{Id: int64(id), TimeoutMs: timeoutMs})
			})
		}
		calls.Wait()
		served = map[int32]int32{}
		for i, owner := range owners {
			if maps.Copy(served, answers[i].GetShardEpochs()); errs[i] != nil {
				c.doubt = cmp.Or(c.doubt, fmt.Errorf("coordinator %d: %w", owner, errs[i]))
			}
		}
		return served
	}
	served := callAll(int32(timeout.Milliseconds()))
	for number := range int32(len(shards.Partitions)) {
		if epoch, ok := served[number]; !ok || epoch != image.Shard(internaltopic.TransactionShard, number).Epoch {
			c.doubt = cmp.Or(c.doubt, fmt.Errorf("transaction shard %d is not loaded", number))
		}
	}
	return func() { callAll(0) }
}
