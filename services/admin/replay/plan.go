package replay

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/mirror"
)

// Request says what to copy.
type Request struct {
	// Source reads, and Target writes. They may be of one cluster.
	Source, Target *kgo.Client
	// Query selects the records. Its Patience also bounds each exchange with the target.
	Query browse.Query
	// Topic is where they go. If it is empty they are dead letters, and each goes back to where it came from.
	Topic string
	// Create makes a missing Topic like the source.
	Create bool
	// Placement is Keep, Java for any placement by key, or empty to keep partitions only if both topics have equally many.
	Placement Placement
	// NewTimestamps gives the records the time of the copy. KeepExpired copies also those that retention will delete.
	NewTimestamps, KeepExpired bool
	// Name tells this copy from others between the same topics. A copy goes on where the last one of its name ended, unless Again is set.
	Name  string
	Again bool
	// Partial does without the records that retention has deleted before they were copied.
	Partial bool
	// Filter and Grep are the texts of the query's filter, by which copies of other names leave out what this one has sent.
	Filter, Grep string
}

// Plan is what a copy would do. Its JSON is a contract.
type Plan struct {
	// Inverted means that there is nothing to copy because From is after To.
	Inverted bool `json:"-"`
	// ID is the copy's transactional id, and the group that keeps its progress.
	ID      string `json:"id"`
	Resumed bool   `json:"resumed"`
	// Creates says that the target does not exist yet.
	Creates   bool      `json:"creates"`
	Placement Placement `json:"placement"`
	// SourceReplication and TargetReplication are set with Creates.
	SourceReplication *Replication `json:"source_replication,omitempty"`
	TargetReplication *Replication `json:"target_replication,omitempty"`
	// UnknownHash means that no known producer would have put the source's keys where they are.
	UnknownHash bool `json:"unknown_hash"`
	// Scanned counts the records in the range. Unstable counts the offsets behind an open transaction, which are left out, and
	// Deleted those that retention removed after an earlier run had reached them.
	Scanned  int64 `json:"scanned"`
	Unstable int64 `json:"unstable_offsets"`
	Deleted  int64 `json:"deleted_offsets"`
	// Unfiltered counts the records on which the filter failed, and FilterError is one such failure.
	Unfiltered  int64     `json:"filter_failures"`
	FilterError error     `json:"-"`
	Targets     []*Target `json:"targets"`
	// CopiedBefore counts the records that are left out because a copy of another name has sent them.
	CopiedBefore int64 `json:"copied_before,omitempty"`
	// Problems keep the copy from running.
	Problems []*Problem `json:"problems"`
	// SchemaIDs are those of the records to copy.
	SchemaIDs browse.SchemaIDs `json:"-"`

	request          Request
	sourcePartitions int
	spec             kafkaadmin.TopicSpec
	destinations     map[string]*Destination
	origins          origins
	// saved is the bookmark that the last run of this copy has left. rest is the offsets that this run copies.
	saved bookmark
	rest  browse.Cursor
	codec kgo.CompressionCodec
	// from has, for each of the source's partitions, the offset since which this copy has selected records by choice. Both go into the
	// bookmark, so that a copy of another name can tell which records this one has sent. earlier are the bookmarks of such other copies.
	from    []int64
	choice  choice
	earlier []bookmark
}

// Target is what one topic would get.
type Target struct {
	Topic      string `json:"topic"`
	Partitions int    `json:"partitions"`
	Records    int64  `json:"records"`
	Bytes      int64  `json:"bytes"`
	// Unchecked means that the user may not read its configs.
	Unchecked bool `json:"unchecked"`
}

// Problem counts the records that have one trouble with one topic.
type Problem struct {
	Trouble Trouble `json:"trouble"`
	Records int64   `json:"records"`
	// First names the first such record of the source, and Text says what would happen to them.
	First string `json:"first"`
	Text  string `json:"text"`
}

// NewPlan reads all records of a request, and writes nothing.
func NewPlan(ctx context.Context, r Request, progress func(browse.Progress)) (*Plan, error) {
	p := &Plan{request: r, destinations: map[string]*Destination{}, origins: origins{client: r.Source, patience: r.Query.Patience}}
	step, cancel := p.step(ctx)
	defer cancel()
	if err := p.prepare(step); err != nil {
		return nil, err
	}
	return p, p.survey(ctx, progress)
}

// HasGap reports whether the copy would lack records that it was not told to do without. It does not run then.
func (p *Plan) HasGap() bool { return p.Deleted > 0 && !p.request.Partial }

// Refusal asks whether the cluster would refuse to create the targets or to write to them. It is for a preview: Run does not call it, and
// meets the refusal itself.
func (p *Plan) Refusal(ctx context.Context) error {
	ctx, cancel := p.step(ctx)
	defer cancel()
	target := kafkaadmin.New(p.request.Target)
	if p.Creates {
		spec := p.spec
		spec.ValidateOnly = true
		_, err := target.CreateTopics(ctx, spec, p.request.Topic)
		return err
	}
	_, err := target.Admitted(ctx, kafkaadmin.Writing, lists.Map(p.Targets, func(t *Target) string { return t.Topic })...)
	return err
}

func (p *Plan) step(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, p.request.Query.Patience)
}

func (p *Plan) shelf(client *kgo.Client) shelf {
	return shelf{client, p.ID, cmp.Or(p.request.Topic, p.request.Query.Topic)}
}

// prepare finds the topics, the bookmark and the offsets.
func (p *Plan) prepare(ctx context.Context) error {
	r := p.request
	source := kafkaadmin.New(p.request.Source)
	all, err := source.Partitions(ctx, kafkaadmin.Selection{Topic: r.Query.Topic})
	if err != nil {
		return err
	}
	cluster, err := source.Cluster(ctx)
	if err != nil {
		return err
	}
	p.sourcePartitions = len(all)
	id := sha256.Sum256(fmt.Appendf(nil, "%q", []any{cluster.ID, r.Query.Topic, all[0].TopicID, r.Topic, r.Name}))
	p.ID = fmt.Sprintf("%s%.8x", kafkaadmin.CopyPrefix, id)
	if r.Topic != "" {
		if err := p.findTarget(ctx, cluster.ID, all); err != nil {
			return err
		}
	}
	if !p.Creates {
		p.saved, err = p.shelf(r.Target).load(ctx, false)
		if err != nil {
			return err
		}
	}
	// Unlike the id, the route lacks the copy's name, so it is the same for all copies between these two topics.
	route := sha256.Sum256(fmt.Appendf(nil, "%q", []any{cluster.ID, r.Query.Topic, all[0].TopicID, r.Topic}))
	filtersWithRegistry := r.Query.Registry != nil && r.Filter+r.Grep != ""
	p.choice = choice{Route: fmt.Sprintf("%.8x", route), Filter: r.Filter, Grep: r.Grep, Registry: filtersWithRegistry}
	p.Resumed = len(p.saved.Next) > 0 && !r.Again
	selected, err := kafkaadmin.Selection{Topic: r.Query.Topic, Partitions: r.Query.Partitions}.Of(all)
	if err != nil {
		return err
	}
	if err := p.findOffsets(ctx, source, selected); err != nil {
		return err
	}
	return p.findEarlier(ctx)
}

func (p *Plan) findTarget(ctx context.Context, sourceCluster string, source []kafkaadmin.Partition) error {
	r := p.request
	target := kafkaadmin.New(p.request.Target)
	cluster, err := target.Cluster(ctx)
	if err != nil {
		return err
	}
	if cluster.ID == sourceCluster && r.Topic == r.Query.Topic {
		return fmt.Errorf("the target is topic %q itself: name another topic or cluster", r.Topic)
	}
	d, err := Describe(ctx, target, r.Topic)
	if r.Create && errors.Is(err, kerr.UnknownTopicOrPartition) {
		err = p.planCreation(ctx, source, len(cluster.Nodes))
		d = NewDestination(r.Topic, p.sourcePartitions, p.spec.Configs)
	}
	p.destinations[r.Topic] = d
	return err
}

func (p *Plan) planCreation(ctx context.Context, source []kafkaadmin.Partition, nodes int) error {
	// These decide which records a topic takes and keeps.
	configs, err := configsOf(ctx, kafkaadmin.New(p.request.Source), p.request.Query.Topic,
		"cleanup.policy", "retention.ms", "retention.bytes", "max.message.bytes", "delete.retention.ms", "min.compaction.lag.ms",
		"max.compaction.lag.ms", mirror.MinISRConfig)
	if err != nil {
		return err
	}
	minISR, _ := strconv.Atoi(configs[mirror.MinISRConfig]) // A source that does not tell demands none.
	delete(configs, mirror.MinISRConfig)
	// A partition that is moving has more replicas.
	settled := slices.MinFunc(source, func(a, b kafkaadmin.Partition) int { return cmp.Compare(len(a.Replicas), len(b.Replicas)) })
	p.Creates = true
	p.SourceReplication = &Replication{len(settled.Replicas), minISR}
	p.spec = kafkaadmin.TopicSpec{Partitions: int32(p.sourcePartitions), Configs: configs}
	p.planReplication(ctx, nodes)
	return nil
}

// findOffsets sets the offsets to copy. A resumed copy begins at its bookmark, or at the log's start if retention has passed the bookmark.
func (p *Plan) findOffsets(ctx context.Context, source *kafkaadmin.Admin, partitions []kafkaadmin.Partition) error {
	q := p.request.Query
	stretches, err := source.Stretches(ctx, partitions, q.From, q.To, kafkaadmin.ReadCommitted)
	p.Inverted = kafkaadmin.Inverted(q.From, q.To, stretches)
	p.from = make([]int64, p.sourcePartitions)
	for _, s := range stretches {
		if p.Resumed && int(s.Partition) < len(p.saved.Next) {
			s.From = max(p.saved.Next[s.Partition], s.Start)
			p.Deleted += max(0, min(s.From, s.To)-p.saved.Next[s.Partition])
		}
		p.rest = append(p.rest, browse.Span{Partition: s.Partition, Next: s.From, End: max(s.To, s.From)})
		p.from[s.Partition] = s.From
		p.Unstable += s.Unstable
	}
	// The bookmark's range goes on only if this run selects records as the last one did. The same filter selects other records with a
	// registry than without one, so the whole choice is compared.
	if p.Resumed && p.saved.Choice == p.choice {
		copy(p.from, p.saved.From)
	}
	return err
}

// scan reads a part of the source.
func (p *Plan) scan(ctx context.Context, part browse.Cursor, onProgress func(browse.Progress) error, emit func(*browse.Record) error) (browse.Progress, error) {
	q := p.request.Query
	q.Resume = part
	q.OnProgress = onProgress
	q.From = kafkaadmin.Position{}
	return browse.Scan(ctx, p.request.Source, q, func(r *browse.Record) error {
		if sent, err := p.sentBefore(ctx, r); sent || err != nil {
			return err
		}
		return emit(r)
	})
}

// findEarlier loads the bookmarks of the copies between the same topics that have other names.
func (p *Plan) findEarlier(ctx context.Context) error {
	if p.Creates || p.request.Again {
		return nil
	}
	groups, err := kafkaadmin.New(p.request.Target).Groups(ctx)
	for _, g := range groups {
		if !strings.HasPrefix(g.Name, kafkaadmin.CopyPrefix) || len(g.Name) != len(p.ID) || g.Name == p.ID {
			continue
		}
		b, err := shelf{p.request.Target, g.Name, p.shelf(nil).topic}.load(ctx, true)
		if err != nil && !errors.Is(err, kerr.GroupAuthorizationFailed) {
			return err
		}
		b.filter, err = browse.NewFilter(b.Choice.Filter, b.Choice.Grep)
		if err == nil && b.Choice.Route == p.choice.Route {
			p.earlier = append(p.earlier, b)
		}
	}
	return err
}

// sentBefore reports whether a copy of another name has sent a record: the record is within that copy's offsets, and matches its filter.
func (p *Plan) sentBefore(ctx context.Context, r *browse.Record) (bool, error) {
	for _, e := range p.earlier {
		if int(r.Partition) >= len(e.From) || r.Offset < e.From[r.Partition] || r.Offset >= e.Next[r.Partition] {
			continue
		}
		var registry *browse.Registry // The filter must see the record decoded as the earlier copy saw it.
		if e.Choice.Registry {
			registry = p.request.Query.Registry
		}
		match, err := e.filter.Match(ctx, browse.NewRecord(r.Record, registry))
		if (e.Choice.Registry && registry == nil) || errors.Is(err, browse.ErrRegistry) {
			return false, errors.New("only a schema registry can tell what an earlier copy has sent; add --schema-registry, or --again")
		} else if match {
			return true, nil
		}
	}
	return false, ctx.Err()
}

// outgoing returns the record that is written for one of the source, before it is placed, and its destination. Both are nil for a
// dead letter that cannot be sent back.
func (p *Plan) outgoing(ctx context.Context, r *kgo.Record) (_ *kgo.Record, _ *Destination, err error) {
	topic := p.request.Topic
	if topic == "" {
		id, ok := originOf(r)
		if _, known := p.destinations[id.Topic]; ok && !known {
			step, cancel := p.step(ctx)
			defer cancel()
			p.destinations[id.Topic], err = Describe(step, kafkaadmin.New(p.request.Target), id.Topic)
			if err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) && !errors.Is(err, kerr.InvalidTopicException) {
				return nil, nil, err
			}
		}
		topic = id.Topic
		if !ok || p.destinations[topic] == nil {
			return nil, nil, nil
		}
		r, err = p.origins.restore(ctx, r, id)
		if r == nil {
			return nil, nil, err
		}
	}
	out := &kgo.Record{Topic: topic, Partition: r.Partition, Key: r.Key, Value: r.Value, Headers: r.Headers}
	if !p.request.NewTimestamps {
		out.Timestamp = r.Timestamp
	}
	return out, p.destinations[topic], nil
}

// keepsPartitions reports whether records stay in their partitions.
func (p *Plan) keepsPartitions() bool {
	r := p.request
	if p.Resumed {
		return p.saved.Placement == Keep
	}
	if r.Topic == "" || r.Placement == Keep { // Without a topic, they are dead letters that go back to their own partitions.
		return true
	}
	return r.Placement == "" && p.destinations[r.Topic].Partitions == p.sourcePartitions
}

// survey reads all records of the copy, and writes none. It counts them for each target, collects the problems, and chooses the placement and
// the compression.
func (p *Plan) survey(ctx context.Context, progress func(browse.Progress)) error {
	var census KeyCensus
	var offered int64
	var bytesByCodec [8]int64
	targets := map[string]*Target{}
	problems := map[string]*Problem{}
	keeps := p.keepsPartitions()
	now := time.Now()
	report := func(scanned browse.Progress) error { progress(scanned); return nil }
	scanned, err := p.scan(ctx, p.rest, report, func(r *browse.Record) error {
		offered++
		out, d, err := p.outgoing(ctx, r.Record)
		if err != nil {
			return err
		}
		trouble := NoOrigin
		if out != nil {
			if !keeps {
				census.Add(r.Key, r.Partition, p.sourcePartitions)
				out.Partition = 0 // The placement is chosen only after the survey, and will give a partition that exists.
			}
			p.SchemaIDs.Add(out)
			trouble = p.check(out, d, r.Attrs.CompressionType() != 0, now)
			if targets[d.Topic] == nil {
				targets[d.Topic] = &Target{Topic: d.Topic, Partitions: d.Partitions, Unchecked: d.Unchecked}
			}
			size := int64(browse.NewRecord(out, nil).Size())
			targets[d.Topic].Records++
			targets[d.Topic].Bytes += size
			bytesByCodec[r.Attrs.CompressionType()] += size
		}
		if trouble != "" {
			text := d.Explain(trouble)
			if problems[text] == nil {
				problems[text] = &Problem{Trouble: trouble, First: fmt.Sprintf("%s:%d@%d", r.Topic, r.Partition, r.Offset), Text: text}
			}
			problems[text].Records++
		}
		return nil
	})
	p.Scanned = scanned.Scanned
	p.Unfiltered = scanned.FilterFailures
	p.FilterError = scanned.FilterError
	p.CopiedBefore = scanned.Matched - offered
	p.Targets = slices.SortedFunc(maps.Values(targets), func(a, b *Target) int { return cmp.Compare(a.Topic, b.Topic) })
	p.Problems = slices.SortedFunc(maps.Values(problems), func(a, b *Problem) int { return cmp.Compare(a.Text, b.Text) })
	p.codec = commonCodec(bytesByCodec[:])
	switch placement, known := census.Placement(); {
	case keeps:
		p.Placement = Keep
	case p.Resumed:
		p.Placement = p.saved.Placement
	default:
		p.Placement = placement
		p.UnknownHash = !known
	}
	return err
}

// check returns what would keep a destination from taking or keeping a record, or "". It does not judge the size of a record that came
// compressed, because the copy is compressed too, and only the cluster sees the resulting size.
func (p *Plan) check(out *kgo.Record, d *Destination, compressed bool, now time.Time) Trouble {
	trouble := d.Check(out, now)
	if trouble == Expired && p.request.KeepExpired {
		trouble = ""
	}
	if trouble == "" && !compressed && !d.Unchecked && LeastBatchBytes(out) > d.MaxBatchBytes {
		return TooLarge
	}
	return trouble
}

// commonCodec returns the codec that most of the source's compressed bytes have, or none if nothing is compressed. bytesByCodec is indexed by
// Kafka's compression type. Uncompressed bytes do not count, since a few large records may fit the target only if compressed.
func commonCodec(bytesByCodec []int64) kgo.CompressionCodec {
	codecs := []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()}
	compressed := bytesByCodec[1:len(codecs)]
	if most := slices.Max(compressed); most > 0 {
		return codecs[1+slices.Index(compressed, most)]
	}
	return codecs[0]
}
