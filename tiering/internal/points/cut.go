package points

import (
	"context"
	"fmt"
	"slices"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// A cut finds the offset at which each log ends in a point. The high watermarks cannot all be read at one instant, so they are read in
// stages, in an order that keeps the point consistent. For example, a group's offsets are read before the records, so no offset lies
// beyond the records that the point has. Meanwhile the coordinators hold back commit markers (holds.go), so that no transaction is
// committed in only some of its partitions.
//
// A partition that cannot be read does not fail the cut. It becomes a doubt: a reason why the point is not atomic.

// stage is a topic's turn in a cut. What the logs of one stage refer to is read in a later one.
type stage int

const (
	// notCopied is for __transaction_state. A restore aborts the transactions that are open.
	notCopied stage = iota
	// positionsStage has the internal topics with the positions of groups.
	positionsStage
	recordsStage
	schemasStage
	// excludedStage comes after the markers are released, so that a leader which does not answer cannot let their hold lapse.
	excludedStage
	// segmentsStage has __remote_log_metadata. It is last, so that it lists each remote segment that the other logs count on.
	segmentsStage
)

func stageOf(image *metadata.Image, topic string) stage {
	switch {
	case topic == internaltopic.TransactionState:
		return notCopied
	case topic == internaltopic.RemoteLogMetadata:
		return segmentsStage
	case internaltopic.Is(topic):
		return positionsStage
	case isExcluded(image, topic), isRefilled(image, topic):
		return excludedStage
	case tenant.PrefixOf(topic).Cut(topic) == configdef.SchemaTopic:
		return schemasStage
	}
	return recordsStage
}

func isExcluded(image *metadata.Image, topic string) bool {
	return configdef.RecoveryPointsExclude.In(image.Config(metadata.ResourceTopic, topic))
}

// isRefilled reports whether a tiered topic is being filled from a point. Its records are on their way from the store to the store.
func isRefilled(image *metadata.Image, topic string) bool {
	t := image.TopicByName(topic)
	return t != nil && image.Mirrors().Topic(t.ID).RestoresTopic() && configdef.RemoteStorageEnable.In(image.Config(metadata.ResourceTopic, topic))
}

// partitionsOf returns the partitions of some stages.
func partitionsOf(image *metadata.Image, stages ...stage) (list []partition) {
	for t := range image.Topics() {
		if !slices.Contains(stages, stageOf(image, t.Name)) {
			continue
		}
		for number := range t.Partitions {
			list = append(list, partition{t.Name, t.ID, int32(number)})
		}
	}
	return list
}

// cutter reads the ends of all logs for one point.
type cutter struct {
	*Env
	id   ID
	hold logHold
	// currentImage is Env.CurrentImage outside tests.
	currentImage func(context.Context) (*metadata.Image, error)
	// image says which partitions the cut has. It is that of the latest stage.
	image  *metadata.Image
	logs   map[partition]cutLog
	doubts []doubt
}

// run takes the cut. The leaders must hold their logs already: an application may trim its input as soon as its commit is
// answered, even while the markers of that commit are held back.
func (c *cutter) run(ctx context.Context) error {
	before := c.image
	markers := c.holdMarkers(ctx, before, c.id)
	err := c.readInOrder(ctx, positionsStage, recordsStage, schemasStage)
	c.doubts = markers.release(ctx, c.image)
	if err != nil {
		return err
	}
	c.read(ctx, excludedStage, logHold{})
	c.read(ctx, segmentsStage, c.hold)
	c.followStarts(ctx)

	for t := range c.image.Topics() {
		wasExcluded := stageOf(before, t.Name) == excludedStage
		if wasExcluded && stageOf(c.image, t.Name) != excludedStage {
			c.doubts = append(c.doubts, doubt{t.Name, fmt.Sprintf("topic %s was still excluded, or being restored, when the cut began", t.Name)})
		}
	}
	return ctx.Err()
}

// readInOrder reads some stages one after the other, each with the controller's newest metadata.
func (c *cutter) readInOrder(ctx context.Context, stages ...stage) error {
	for _, s := range stages {
		// A partition that is newer than the image would be missing from the cut, though an earlier stage may refer to it. One
		// that is newer than its own stage is not read, and rightly stays empty.
		image, err := c.currentImage(ctx)
		if err != nil {
			return err
		}
		c.image = image
		c.read(ctx, s, c.hold)
	}
	return nil
}

// read notes the end of each log of a stage, or the doubt about it.
func (c *cutter) read(ctx context.Context, s stage, hold logHold) {
	partitions := partitionsOf(c.image, s)
	for i, d := range c.askLeaders(ctx, partitions, hold) {
		p := partitions[i]
		switch {
		case d.err != nil:
			c.logs[p] = cutLog{doubt: d.err.Error()}
		case isCatchingUp(d.TierDescription):
			c.logs[p] = cutLog{doubt: "its new leader does not know yet what is committed"}
		default:
			c.logs[p] = cutLog{TierDescription: d.TierDescription, node: d.node}
		}
	}
}

// askLeaders describes logs, and asks the successor of a leader that has resigned since the image. A drain moves leaders all the time,
// so without that hardly a point would be atomic while it lasts. The answer is as good as if the stage had begun with the newer image.
func (c *cutter) askLeaders(ctx context.Context, partitions []partition, hold logHold) []described {
	answers := c.describeHeld(ctx, c.image, partitions, hold)
	var places []int
	var moved []partition
	for i, d := range answers {
		if errcode.Code(d.GetErrorCode()) == errcode.NotLeaderOrFollower {
			places = append(places, i)
			moved = append(moved, partitions[i])
		}
	}
	if len(moved) == 0 {
		return answers
	}
	image, err := c.currentImage(ctx)
	if err != nil {
		return answers // The refusals become doubts.
	}
	for n, d := range c.describeHeld(ctx, image, moved, hold) {
		answers[places[n]] = d
	}
	return answers
}

// isCatchingUp reports whether a leader's high watermark has yet to reach its own epoch, and so may be behind its predecessor's.
func isCatchingUp(d *storagev1.TierDescription) bool {
	epochs := d.GetEpochs()
	if len(epochs) == 0 {
		return false
	}
	newest := epochs[len(epochs)-1]
	return newest.GetEpoch() == d.GetLeaderEpoch() && d.GetHighWatermark() < newest.GetStartOffset()
}

// followStarts reads the starts of logs with a remote part again. A start moves before segments are marked for deletion, so the cut
// then needs no segment that its __remote_log_metadata has marked.
func (c *cutter) followStarts(ctx context.Context) {
	var remote []partition
	for p, l := range c.logs {
		if l.GetLogStartOffset() < max(l.GetLocalLogStartOffset(), l.GetRemoteEndOffset()) {
			remote = append(remote, p)
		}
	}
	for i, now := range c.askLeaders(ctx, remote, logHold{}) {
		p := remote[i]
		if now.err != nil {
			c.logs[p] = cutLog{doubt: now.err.Error()}
			continue
		}
		l := c.logs[p]
		l.follow(now.TierDescription)
		// Compaction in the store works only on records that no disk has any more. If the leader's disk still begins at or below the cut,
		// no record from after the cut can have replaced one in the point's segments, which were read before this answer.
		if now.GetLocalLogStartOffset() > max(l.GetLastStableOffset(), now.GetLogStartOffset()) && c.compactsRemotely(p.Topic) {
			l.doubt = "compaction may have replaced remote records by ones that were written or committed after the cut"
		}
		c.logs[p] = l
	}
}

func (c *cutter) compactsRemotely(topic string) bool {
	config := c.config(c.image, c.image.Config(metadata.ResourceTopic, topic))
	return config.CompactsRemotely()
}

// follow gives up the remote segments below a start that has moved during the cut.
func (l *cutLog) follow(now *storagev1.TierDescription) {
	atCut := l.GetLogStartOffset()
	start := now.GetLogStartOffset()
	if start <= atCut {
		return
	}
	// Retention has removed records that a restored cluster would remove as well. A trim may have removed the input of results
	// that the point lacks, so the point takes from the hold what that still has. A new leader may not know which it was.
	trimmed := now.GetTrimmedOffset() > atCut || !l.GetHeld() || now.GetLeaderEpoch() != l.GetLeaderEpoch()
	if trimmed && l.GetHeld() && start > l.GetLocalLogStartOffset() {
		start = max(atCut, l.GetLocalLogStartOffset())
		l.localOnly = true
	}
	l.LogStartOffset = start
	if trimmed && start > atCut {
		l.doubt = "remote records were deleted during the cut"
	}
}

// hasAnswers reports whether any leader has described a log.
func (c *cutter) hasAnswers() bool {
	for _, l := range c.logs {
		if l.TierDescription != nil {
			return true
		}
	}
	return false
}

// result returns the cut. sealed is at least as new as the point's metadata. A topic that it lacks is left out, because a restored
// cluster would find that topic's deletion on record.
func (c *cutter) result(sealed *metadata.Image) *cut {
	out := &cut{id: c.id, doubts: c.doubts}
	for t := range c.image.Topics() {
		topic := c.topic(t)
		if topic.rules.refilled && sealed.Topic(t.ID) != nil && !isRefilled(sealed, t.Name) {
			// A cluster that is restored from this point may not go on filling it.
			topic.rules.refilled = false
			topic.rules.excluded = isExcluded(c.image, t.Name)
			out.doubts = append(out.doubts, doubt{t.Name, fmt.Sprintf("the restore of topic %s has ended during the cut", t.Name)})
		}
		switch {
		case sealed.Topic(t.ID) != nil:
			out.topics = append(out.topics, topic)
		case !topic.rules.excluded:
			out.doubts = append(out.doubts, doubt{t.Name, fmt.Sprintf("topic %s was deleted during the cut", t.Name)})
		}
	}
	slices.SortFunc(out.topics, func(a, b cutTopic) int { return compareTopics(a.Topic, b.Topic) })
	return out
}

// topic returns a topic with the ends of its logs, and with the rules by which they are copied.
func (c *cutter) topic(t *metadata.Topic) cutTopic {
	own := c.image.Config(metadata.ResourceTopic, t.Name)
	config := c.config(c.image, internaltopic.WithRequired(t.Name, own))
	mirror := c.image.Mirrors().Topic(t.ID)
	first := t.Partitions[0]
	out := cutTopic{
		Topic: Topic{
			Name: t.Name, ID: t.ID, Configs: own,
			Replicas:  len(first.Replicas) - len(first.RemovingReplicas),
			Restoring: mirror.Restoring() != nil,
		},
		rules: rules{
			excluded:         stageOf(c.image, t.Name) == excludedStage,
			rewritten:        stageOf(c.image, t.Name) == segmentsStage,
			refilled:         isRefilled(c.image, t.Name),
			tiered:           config.RemoteStorageEnable,
			compacted:        config.CompactsLocally(),
			mirror:           mirror.IsMirror(),
			tombstonesKeptMs: config.DeleteRetentionMs,
			restoreEpoch:     metadata.RestoreEpoch(c.image),
		},
	}
	for number := range t.Partitions {
		out.logs = append(out.logs, c.logs[partition{t.Name, t.ID, int32(number)}])
	}
	return out
}
