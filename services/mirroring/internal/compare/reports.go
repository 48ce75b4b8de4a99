package compare

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/workers"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/mirroring/internal/local"
	"chancery.example/chancery.git/services/mirroring/internal/source"
	"chancery.example/chancery.git/services/rpc/reportrpc"
)

const (
	// reportTime leaves a second for the answer's way.
	reportTime = reportrpc.Timeout - time.Second
	// concurrentChecks bounds the memory of one report, and concurrentReports that of all.
	concurrentChecks, concurrentReports = 8, 4
	// concurrentComparisons is higher, because those read single batches and mostly wait for round trips.
	concurrentComparisons = 32
)

// reports answers report.MirrorComparisons and report.MirrorChecks for the partitions that this instance owns.
type reports struct {
	cluster  *local.Cluster
	codecs   *recordbatch.Codecs
	slots    chan struct{}
	keys     *keyChecks
	sessions *source.Sessions
}

// Provide adds the reports.
func Provide(sources *reportrpc.Sources, cluster *local.Cluster, codecs *recordbatch.Codecs, sessions *source.Sessions) {
	r := &reports{cluster, codecs, make(chan struct{}, concurrentReports), newKeyChecks(), sessions}
	reportrpc.Provide(sources, report.MirrorComparisons, func(ctx context.Context, q report.ComparisonQuery) report.Result[report.Comparison] {
		return answer(ctx, r, q, comparisons)
	})
	reportrpc.Provide(sources, report.MirrorChecks, func(ctx context.Context, q report.ComparisonQuery) report.Result[report.Check] {
		return answer(ctx, r, q, func(ctx context.Context, topics []*topic) []report.Check { return topics[0].checks(ctx) })
	})
}

// NewPair returns the pair for a partition of a local topic.
func NewPair(cluster *local.Cluster, codecs *recordbatch.Codecs, image metadata.Reader, t *metadata.Topic, at *source.Partition) *Pair {
	p := &Pair{Local: local.Partition{Cluster: cluster, TopicID: t.ID, Number: at.Number}, Source: at, Codecs: codecs}
	p.LocalCompacts = slices.Contains(configdef.CleanupPolicy.Of(cluster.TopicConfigs(image, t.Name)), "compact")
	p.SourceCompacts = p.LocalCompacts
	if state := image.Mirrors().Topic(t.ID); state != nil {
		p.SkippedBelow = state.Partitions[at.Number].StartOffset
		if _, known := state.Followed["cleanup.policy"]; known {
			p.SourceCompacts = SourceCompacts(state)
		}
	}
	at.Compacts = p.SourceCompacts
	return p
}

// SourceCompacts reports whether a mirror's source topic is known to be compacted.
func SourceCompacts(state *mirror.Topic) bool {
	return slices.Contains(configdef.SplitList(state.Followed["cleanup.policy"]), "compact")
}

// topic is a local topic and its source, for the time of one report.
type topic struct {
	*reports
	image *metadata.Image
	query report.ComparisonQuery
	began time.Time
	here  *metadata.Topic
	// state is empty for a topic that has none.
	state mirror.Topic

	// err says why the source's topic cannot be read. Otherwise the fields below are set.
	err error
	*contact
	there *kmsg.MetadataResponseTopic
	// sourceState is the topic's mirror state at a source that is Chancery. It is read only if the topic here is no mirror, as before a reversal.
	sourceState report.Mirror
	// isDeleted says that the source has the deletion of this topic, which is no mirror, on record.
	isDeleted bool
}

func answer[T any](ctx context.Context, r *reports, q report.ComparisonQuery, rows func(context.Context, []*topic) []T) (result report.Result[T]) {
	ctx, cancel := context.WithTimeout(ctx, reportTime)
	defer cancel()
	topics := r.topicsOf(q)
	if len(topics) == 0 || len(topics) < len(q.Topics) {
		result.Missing = []string{fmt.Sprintf("mirroring instance %d wants topics that exist", r.cluster.ID)}
		return result
	}
	select {
	case r.slots <- struct{}{}:
		defer func() { <-r.slots }()
		release := r.connect(ctx, topics...)
		defer release()
	case <-ctx.Done():
		failAll(topics, fmt.Errorf("mirroring instance %d is busy with other comparisons", r.cluster.ID))
	}
	result.Rows = rows(ctx, topics)
	return result
}

// topicsOf leaves out the topics that do not exist.
func (r *reports) topicsOf(q report.ComparisonQuery) []*topic {
	image := r.cluster.Metadata.Image()
	began := time.Now()
	return lists.Pick(q.Topics, func(name string) (*topic, bool) {
		t := &topic{reports: r, image: image, query: q, began: began, here: image.TopicByName(name)}
		if t.here == nil || !q.Tenant.Owns(name) {
			return nil, false
		}
		if state := image.Mirrors().Topic(t.here.ID); state != nil {
			t.state = *state
		}
		return t, true
	})
}

func (t *topic) sourceName() string { return t.link.Prefix.Cut(t.here.Name) }

// sourceID is empty if the source has no ids.
func (t *topic) sourceID() string {
	if t.there == nil || uuid.UUID(t.there.TopicID).IsZero() {
		return ""
	}
	return uuid.UUID(t.there.TopicID).String()
}

func (t *topic) pair(number int32) (*Pair, error) {
	if t.err != nil {
		return nil, t.err
	}
	i := slices.IndexFunc(t.there.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return p.Partition == number })
	if i < 0 {
		return nil, errors.New("the source has no such partition: add partitions there until it has as many as this topic")
	}
	p := &t.there.Partitions[i]
	if t.brokers[p.Leader] == nil {
		return nil, errors.New("the source's partition has no leader")
	}
	return NewPair(t.cluster, t.codecs, t.image, t.here, &source.Partition{
		Leader: t.brokers[p.Leader], Topic: t.sourceName(), TopicID: t.there.TopicID, Number: number, LeaderEpoch: source.LeaderEpoch(t.metadata, p),
	}), nil
}

func (t *topic) owns(partition int32) bool {
	return source.Live(t.image).PartitionOwner(t.here.ID, partition) == t.cluster.ID
}

// hasTime reports whether another partition may begin. One that begins late would only time out, and is left for the next report.
func (t *topic) hasTime() bool { return time.Since(t.began) < reportTime/2 }

func (t *topic) checks(ctx context.Context) (rows []report.Check) {
	for _, at := range t.query.Positions {
		if t.owns(at.Partition) {
			if end := t.state.Partitions[at.Partition].End; end != nil && at.EndOffset < 0 && !t.state.IsMirror() {
				at.EndOffset = end.Offset
			}
			rows = append(rows, report.Check{Position: at})
		}
	}
	workers.Each(len(rows), concurrentChecks, func(i int) {
		row := &rows[i]
		if pair, err := t.pair(row.Partition); err != nil {
			row.Error = err.Error()
		} else if t.hasTime() {
			*row = pair.Verify(ctx, row.Position)
			t.checkKeys(ctx, row)
		}
		if state := t.state.Partitions[row.Partition]; state.Unproven && isDone(row) {
			row.Error = (&report.Copy{Partition: state}).Problem()
		}
	})
	return rows
}

func (t *topic) checkKeys(ctx context.Context, c *report.Check) {
	c.KeysRunning = false
	if !c.KeysLeft || !isDone(c) || !t.state.IsMirror() { // After a mirror has ended, each side's own writes change its keys.
		return
	}
	number := c.Partition
	// The comparison of keys may outlast this report, which then releases its connections. So the comparison opens its own.
	own := &topic{reports: t.reports, image: t.image, query: t.query, here: t.here, state: t.state}
	t.keys.complete(ctx, t.here.ID, c, func(ctx context.Context) (string, error) {
		release := own.connect(ctx, own)
		defer release()
		pair, err := own.pair(number)
		if err != nil {
			return "", err
		}
		return pair.Keys(ctx)
	})
	if c.KeysRunning && !t.state.Copies(number) {
		c.Error = "its keys are compared while it is being copied: resume or resync it first"
	}
}

func comparisons(ctx context.Context, topics []*topic) (rows []report.Comparison) {
	var owners []*topic
	for _, t := range topics {
		for _, row := range t.emptyRows() {
			rows = append(rows, row)
			owners = append(owners, t)
		}
	}
	if reversed := lists.Filter(topics, func(t *topic) bool { return t.err == nil && !t.state.IsMirror() }); len(reversed) > 0 {
		reversed[0].readSourceStates(ctx, reversed)
		workers.Each(len(reversed), concurrentComparisons, func(i int) {
			t := reversed[i]
			t.sourceState.Overridden = t.differingConfigs(ctx, t.sourceState.OwnRetention())
		})
	}
	readDeletions(ctx, topics)
	workers.Each(len(rows), concurrentComparisons, func(i int) {
		row := &rows[i]
		t := owners[i]
		row.Replaced = t.isReplaced()
		row.DeletedAtSource = t.isDeleted
		if t.err == nil && !t.hasTime() {
			row.Error = report.NotCompared
		} else if err := t.compare(ctx, row); err != nil {
			row.Error = err.Error()
			row.TimedOut = ctx.Err() != nil
		}
	})
	return rows
}

// emptyRows has a row for each partition that this instance is to compare.
func (t *topic) emptyRows() (rows []report.Comparison) {
	asked := lists.Index(t.query.Positions, func(at report.Position) (int32, bool) { return at.Partition, true })
	empty := report.Comparison{
		SourceID: t.sourceID(), StartOffset: -1, EndOffset: -1, SourceStart: -1, SourceEnd: -1, CommonOffset: -1,
		Absent: t.isAbsent(),
	}
	if len(t.query.Topics) > 1 {
		empty.Topic = t.here.Name
	}
	for number := range int32(len(t.here.Partitions)) {
		if t.owns(number) && (len(asked) == 0 || asked[number]) {
			empty.Partition = number
			rows = append(rows, empty)
		}
	}
	return rows
}

// differingConfigs returns keys without the configs that are known to have the same value at the source as here. The keys are the source's
// overrides of retention, and any that remains makes the reversed topic an archive. Without this filter, an old primary that has kept its limits
// would make an archive of the other cluster too, at the next reversal.
func (t *topic) differingConfigs(ctx context.Context, keys []string) []string {
	if len(keys) == 0 {
		return nil
	}
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: t.sourceName(), ConfigNames: keys},
	}
	resp, err := req.RequestWith(ctx, t.brokers[t.metadata.Brokers[0].NodeID])
	if err != nil || len(resp.Resources) != 1 {
		return keys
	}
	here := t.cluster.TopicConfigs(t.image, t.here.Name)
	return slices.DeleteFunc(keys, func(key string) bool {
		d := configdef.Lookup(configdef.TopicResource, key)
		own := d.Format(here.TopicValue(d))
		return slices.ContainsFunc(resp.Resources[0].Configs, func(c kmsg.DescribeConfigsResponseResourceConfig) bool {
			return c.Name == key && c.Value != nil && own != nil && *c.Value == *own
		})
	})
}

func (t *topic) isAbsent() bool {
	return t.there != nil && errcode.Code(t.there.ErrorCode) == errcode.UnknownTopicOrPartition
}

// isReplaced reports whether the source's topic is known to be another one than this topic, which is no mirror: neither was copied from the
// other. That is not known if the source's state could not be read, which has the id that it was copied from.
func (t *topic) isReplaced() bool {
	id := t.sourceID()
	own := t.here.ID.String()
	return t.err == nil && !t.state.IsMirror() && id != "" && id != own && id != t.state.SourceID && t.sourceState.SourceID != own
}

// unrelated says why the topic cannot follow the source's, whatever their records are.
func (t *topic) unrelated(past *report.Mirror) string {
	switch id, own := t.sourceID(), t.here.ID.String(); {
	case id == "":
	case t.state.IsMirror():
		if t.state.SourceID != "" && id != t.state.SourceID {
			return fmt.Sprintf("the source's topic has the id %s, but this one was copied from %s", id, t.state.SourceID)
		}
	case t.isReplaced():
		return fmt.Sprintf("the source's topic has the id %s, and was not copied from this one, %s; "+
			"if it was recreated, save what you need of this one with 'chancery consume -o json', and delete it here", id, own)
	case past.IsReadOnly() || past.State == mirror.Fenced:
		return fmt.Sprintf("the source's topic is %s and takes no writes, so that no copy would; promote it or fail it over first", past.State)
	}
	return ""
}

// compare fills in one partition's row: where its log and the source's part, and what a resync (of a mirror) or a reversal (of any other topic)
// would have to keep or copy again.
func (t *topic) compare(ctx context.Context, row *report.Comparison) error {
	past := &t.sourceState
	row.Unrelated = t.unrelated(past)
	if row.Unrelated != "" {
		log, err := local.Partition{Cluster: t.cluster, TopicID: t.here.ID, Number: row.Partition}.Describe(ctx)
		if err == nil {
			row.StartOffset = log.GetStartOffset()
			row.EndOffset = log.GetEndOffset()
			row.CommonOffset = log.GetStartOffset()
		}
		// The bounds only say how much there is to copy. The source's topic may not even have this partition.
		if pair, pairErr := t.pair(row.Partition); pairErr == nil {
			if start, end, boundsErr := pair.Source.Bounds(ctx); boundsErr == nil {
				row.SourceStart = start
				row.SourceEnd = end
			}
		}
		return err
	}
	pair, err := t.pair(row.Partition)
	if err != nil {
		return err
	}
	promotedAt := int64(-1)
	if n := int(row.Partition); n < len(past.Copies) && past.Copies[n].End != nil {
		promotedAt = past.Copies[n].End.Offset
		row.SourceEnded = past.Copies[n].End
	} else if past.Link != "" {
		promotedAt = 0 // The source has added the partition after its mirror had ended.
	}
	f, err := pair.Common(ctx, promotedAt)
	if err != nil {
		return err
	}
	row.StartOffset = f.Start
	row.EndOffset = f.End
	row.SourceStart = f.SourceStart
	row.SourceEnd = f.SourceEnd
	row.CommonOffset = f.Common
	row.Unrelated = f.Mismatch
	configs := t.cluster.TopicConfigs(t.image, t.here.Name)
	tiered := configdef.RemoteStorageEnable.Of(configs) && row.Unrelated == ""
	if t.state.IsMirror() {
		row.KeepsOlder = !t.state.FollowsStart(configs.Resource)
		if tiered && row.CommonOffset < row.EndOffset {
			return cutBeforeTransactions(ctx, pair.Source, row)
		}
		return nil
	}
	row.KeepsOlder = becomesArchive(&t.state, t.link, configs.Resource)
	if t.state.Link == t.link.Name {
		row.SkippedBelow = pair.SkippedBelow
	}
	r := reversal{sourceState: &past.Topic, protected: configdef.DeletionProtectionEnable.In(configs.Resource), tiered: tiered}
	r.copiedWhole = past.WithTenant && past.SourceClusterID == t.image.ClusterID()
	return r.review(ctx, pair.Source, row)
}
