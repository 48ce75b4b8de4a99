package kafkaadmin

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/sharestate"
)

// This file finds the offsets of groups, and how far they are behind. Chancery reports the lag itself. For Apache Kafka, and for
// partitions that the report lacks, it is computed from the log's bounds and a few small fetches.

// GroupOffset is a group's progress in a partition of one of its topics.
type GroupOffset struct {
	TopicPartition
	// Committed is the start offset in a share group.
	Committed   *int64 `json:"committed"`
	Metadata    string `json:"metadata"`
	StartOffset *int64 `json:"start_offset"`
	// EndOffset is the last stable offset.
	EndOffset *int64 `json:"end_offset"`
	// Lag leaves out records that retention has deleted, and the transaction markers at the end. Chancery also leaves out
	// the other markers, and aborted and compacted records.
	Lag *int64 `json:"lag"`
	// LagSeconds is the age of the first unread record.
	LagSeconds *int64 `json:"lag_seconds"`
	// Blocked counts the offsets after the group's that an open transaction hides. Only Chancery tells.
	Blocked int64 `json:"blocked,omitempty"`
	// Members holds the ids of the members that read the partition; only share groups have several.
	Members []string `json:"members"`
	// NotBegunRecords is what a partition holds in which the group has no offset. It is no part of the lag, because only a consumer knows
	// where it would start. A queue that starts at the earliest offset has Lag instead.
	NotBegunRecords *int64 `json:"not_begun_records,omitempty"`

	// fromStart is set for such a queue.
	fromStart bool
	// finished counts the offsets after Committed that a share group is done with. Only a reset sets it.
	finished int64
}

// hasPosition reports whether it is known where the group would read next, so that the partition counts for its lag.
func (o *GroupOffset) hasPosition() bool { return o.Committed != nil || o.fromStart }

// position returns the offset that the group reads next.
func (o *GroupOffset) position() int64 { return max(deref(o.Committed), deref(o.StartOffset)) }

// addOffsets reads the committed offsets of the groups. Share groups have start offsets instead, and a request of their own.
func (a *Admin) addOffsets(ctx context.Context, groups []Group) error {
	committing := lists.Pick(groups, func(g Group) (string, bool) { return g.Name, g.Type != ShareGroup })
	sharing := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	sharing.Groups = lists.Pick(groups, func(g Group) (kmsg.DescribeShareGroupOffsetsRequestGroup, bool) {
		return sharestate.DescribePastFinished(g.Name), g.Type == ShareGroup
	})
	var errs []error
	offsets := map[string][]GroupOffset{}
	add := func(group string, o GroupOffset, err error) {
		if err != nil {
			errs = append(errs, about("group", group, o.wrap(withMessage(err, ""))))
		} else if o.Committed != nil {
			offsets[group] = append(offsets[group], o)
		}
	}
	for name, r := range a.kadm.FetchManyOffsets(ctx, committing...) {
		errs = append(errs, about("group", name, withMessage(r.Err, "")))
		r.Fetched.Each(func(o kadm.OffsetResponse) {
			add(name, GroupOffset{TopicPartition: TopicPartition{o.Topic, o.Partition}, Committed: known(o.At), Metadata: o.Metadata}, o.Err)
		})
	}
	if len(sharing.Groups) > 0 {
		described, err := sharing.RequestWith(ctx, a.client)
		errs = append(errs, err)
		for _, g := range deref(described).Groups {
			errs = append(errs, about("group", g.GroupID, withMessage(kerr.ErrorForCode(g.ErrorCode), "")))
			for _, t := range g.Topics {
				for _, p := range t.Partitions {
					o := GroupOffset{TopicPartition: TopicPartition{t.Topic, p.Partition}, Committed: known(p.StartOffset), Lag: known(p.Lag)}
					add(g.GroupID, o, kerr.ErrorForCode(p.ErrorCode))
				}
			}
		}
	}
	for i := range groups {
		groups[i].setOffsets(offsets[groups[i].Name])
	}
	return errors.Join(errs...)
}

// setOffsets gives the group a row for each partition that it has an offset for, or that a member is assigned.
func (g *Group) setOffsets(committed []GroupOffset) {
	index := indexOf(committed)
	for _, m := range g.Members {
		for _, tp := range m.Assigned {
			o := index[tp]
			o.TopicPartition = tp
			o.Members = append(o.Members, m.ID)
			index[tp] = o
		}
	}
	g.Offsets = sortByPartition(slices.Collect(maps.Values(index)))
	g.Topics = sortedKeys(setOf(g.Offsets))
}

// addLag fills in the lag of the groups' offsets, and their totals. It leaves the lag unknown where a partition's leader does not
// answer. withAge also asks for LagSeconds where that costs fetches.
func (a *Admin) addLag(ctx context.Context, groups []Group, withAge bool) error {
	unlisted := a.addNotBegun(ctx, groups)
	reported := a.reportedLag(ctx, groups)
	var rest []*GroupOffset
	for _, g := range groups {
		for i := range g.Offsets {
			o := &g.Offsets[i]
			if p, ok := reported[groupPartition{g.Name, o.key()}]; ok {
				o.setReported(p)
			} else {
				rest = append(rest, o)
			}
		}
	}
	err := a.computeLag(ctx, rest, withAge)
	for i := range groups {
		groups[i].sumLag()
	}
	return cmp.Or(unlisted, err)
}

// addNotBegun gives each group a row for the other partitions of its topics. It leaves out a topic that the members no longer read.
func (a *Admin) addNotBegun(ctx context.Context, groups []Group) error {
	names := lists.Flat(groups, func(g Group) []string { return g.Topics })
	if len(names) == 0 {
		return nil
	}
	topics, _, err := a.metadata(ctx, names)
	partitions := lists.Index(topics, func(t Topic) (string, []Partition) { return t.Name, t.Partitions })
	for i := range groups {
		g := &groups[i]
		listed := setOf(g.Offsets)
		read := setOf(lists.Flat(g.Members, func(m Member) []TopicPartition { return m.Assigned }))
		for _, topic := range g.Topics {
			for _, p := range partitions[topic] {
				if !listed.Lookup(topic, p.Partition) && (len(read) == 0 || len(read[topic]) > 0) {
					g.Offsets = append(g.Offsets, GroupOffset{TopicPartition: p.key()})
				}
			}
		}
		sortByPartition(g.Offsets)
	}
	return err
}

// countsFromStart reports whether a partition without an offset has a lag, because its queue starts at the earliest offset.
func countsFromStart(p report.PartitionLag) bool { return p.Committed < 0 && p.NotBegun == 0 }

func (o *GroupOffset) setReported(p report.PartitionLag) {
	o.Committed = known(p.Committed)
	o.StartOffset = known(p.LogStart)
	o.EndOffset = known(p.End)
	o.Blocked = p.Blocked
	o.fromStart = countsFromStart(p)
	o.Lag = nil
	o.LagSeconds = nil
	switch {
	case p.Unknown > 0:
	case p.NotBegun > 0:
		o.NotBegunRecords = new(p.NotBegunRecords)
	default:
		o.Lag = new(p.Records)
		o.LagSeconds = new(int64(p.Seconds))
	}
}

type groupPartition struct {
	group string
	TopicPartition
}

// reportedLag returns what Chancery knows; Apache Kafka reports nothing.
func (a *Admin) reportedLag(ctx context.Context, groups []Group) map[groupPartition]report.PartitionLag {
	q := report.LagQuery{Partitions: true, NotBegun: true, Groups: lists.Pick(groups, func(g Group) (string, bool) { return g.Name, len(g.Offsets) > 0 })}
	bytes := lists.Sum(q.Groups, func(name string) int { return len(name) + len(`"",`) })
	if bytes == 0 {
		return nil
	}
	if bytes > report.MaxRequestBytes/2 {
		// The names would not fit into the request, so it asks for all groups.
		q.Groups = nil
	}
	result, _ := report.Lag.Get(ctx, a.client, q)
	lags := map[groupPartition]report.PartitionLag{}
	for _, g := range result.Rows {
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				lags[groupPartition{g.Group, TopicPartition{t.Topic, p.Partition}}] = p
			}
		}
	}
	return lags
}

// computeLag uses only Kafka's requests. With withAge, the offsets must be those of one group.
func (a *Admin) computeLag(ctx context.Context, all []*GroupOffset, withAge bool) error {
	partitions, err := a.existing(ctx, setOf(all))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, detailTimeout)
	defer cancel()
	bounds, _ := a.Bounds(ctx, partitions, ReadCommitted)
	slowest := Offsets{}
	for _, o := range all {
		o.StartOffset, o.EndOffset = lookup(bounds.Start, o.key()), lookup(bounds.End, o.key())
		if other, ok := slowest[o.key()]; o.Committed != nil && (!ok || o.position() < other) {
			slowest[o.key()] = o.position()
		}
	}
	a.skipMarkers(ctx, partitions, bounds.End, slowest)
	for _, o := range all {
		if o.EndOffset == nil {
			continue
		}
		if o.Committed == nil {
			o.NotBegunRecords = new(max(0, *o.EndOffset-o.position()))
			continue
		}
		// Only the broker knows what a share group has acknowledged out of order.
		if o.Lag == nil {
			o.Lag = new(max(0, bounds.End[o.key()]-o.position()))
		}
		if *o.Lag == 0 {
			o.LagSeconds = new(int64)
		}
	}
	if withAge {
		a.addAges(ctx, partitions, all)
	}
	return nil
}

// skipMarkers moves each end back over the transaction markers before it, but not below its floor, the position of the slowest group. A
// marker takes an offset, so a group that has read every record would otherwise seem to lag. Each round fetches the last offset of the
// partitions that may still end with a marker. Without the right to read a topic its ends stay.
func (a *Admin) skipMarkers(ctx context.Context, partitions []Partition, ends, floors Offsets) {
	const maxMarkers, markerBytes = 64, 128
	index := indexOf(partitions)
	for range maxMarkers {
		from := Offsets{}
		var ask []Partition
		for _, p := range partitions {
			if floor, ok := floors[p.key()]; ok && ends[p.key()] > floor {
				ask = append(ask, p)
				from[p.key()] = ends[p.key()] - 1
			}
		}
		partitions = nil
		for _, f := range a.Fetch(ctx, ask, from, FetchOptions{PartitionMaxBytes: markerBytes}) {
			if records, _, _ := f.Records(); len(records) > 0 && records[0].Attrs.IsControl() {
				ends[f.key()]--
				partitions = append(partitions, index[f.key()])
			}
		}
	}
}

// addAges reads the first unread record of each partition that lags. The first fetch is small, which is usually enough. Larger ones
// follow for the partitions in which it has found only markers or aborted records.
func (a *Admin) addAges(ctx context.Context, partitions []Partition, offsets []*GroupOffset) {
	from := Offsets{}
	waiting := map[TopicPartition]*GroupOffset{}
	for _, o := range offsets {
		if deref(o.Lag) > 0 && o.LagSeconds == nil {
			from[o.key()] = o.position()
			waiting[o.key()] = o
		}
	}
	options := FetchOptions{PartitionMaxBytes: 16 << 10, MaxWait: 500 * time.Millisecond}
	for progress := true; progress; options.PartitionMaxBytes = 1 << 20 {
		progress = false
		ask := slices.DeleteFunc(slices.Clone(partitions), func(p Partition) bool { return waiting[p.key()] == nil })
		for _, f := range a.Fetch(ctx, ask, from, options) {
			records, next, _ := f.Records()
			progress = progress || next > from[f.key()]
			from[f.key()] = next
			if i := slices.IndexFunc(records, func(r *kgo.Record) bool { return !r.Attrs.IsControl() }); i >= 0 {
				if written := records[i].Timestamp; written.UnixMilli() >= 0 {
					waiting[f.key()].LagSeconds = new(max(0, int64(time.Since(written).Seconds())))
				}
				delete(waiting, f.key())
			}
		}
	}
}

// sumLag sets the group's Lag to the sum over the partitions in which it has a position, and LagSeconds to their maximum. One unknown value makes
// the total unknown.
func (g *Group) sumLag() {
	lag := new(int64)
	seconds := new(int64)
	for _, o := range g.Offsets {
		g.NotBegunRecords += deref(o.NotBegunRecords)
		if !o.hasPosition() {
			continue
		}
		lag = sum(lag, o.Lag)
		if seconds != nil && (o.LagSeconds == nil || *o.LagSeconds > *seconds) {
			seconds = o.LagSeconds
		}
		g.Lag = lag
		g.LagSeconds = seconds
	}
}
