package coordinatord

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"chancery.example/chancery.git/coordinatord/internal/group"
	"chancery.example/chancery.git/coordinatord/internal/lag"
	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/hash"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/sharestate"
	"chancery.example/chancery.git/services/rpc/reportrpc"
	"chancery.example/chancery.git/services/rpc/sharestateclient"
)

// This file measures how far this coordinator's groups are behind, for the lag report and for the metrics. It collects their offsets from
// the shards, and package lag then asks the partitions' leaders what lies beyond those.

const (
	lagTimeout = reportrpc.Timeout - time.Second
	// lagMetricsAge is how long scrapes reuse a measurement.
	lagMetricsAge    = 2 * time.Second
	shareStateAskers = 16
	// earliestTimestamp stands for the start of a log, as in ListOffsets.
	earliestTimestamp = -2
)

func (s *Server) reports() *reportrpc.Sources {
	sources := new(reportrpc.Sources)
	reportrpc.Provide(sources, report.Lag, s.lag)
	reportrpc.Provide(sources, report.LagHistory, s.lagHistory.report)
	s.deps.CrossZone.Provide(sources)
	return sources
}

// lag measures the groups that a query selects, now.
func (s *Server) lag(ctx context.Context, q report.LagQuery) report.Result[report.GroupLag] {
	ctx, cancel := context.WithTimeout(ctx, lagTimeout)
	defer cancel()
	image := s.image.Load()
	groups, complete := s.positions(ctx, image, q)
	groups, missing := s.addShareOffsets(ctx, image, groups, q.Selects(q.Topics))
	out := lag.Measure(ctx, s.deps.Leaders, image, groups, q, s.deps.Clock.Now)
	out.Missing = append(out.Missing, missing...)
	if !complete {
		out.Missing = append(out.Missing, fmt.Sprintf("coordinator %d has not loaded all its groups", s.config.NodeID))
	}
	return out
}

// positions asks this instance's shards for the offsets of the groups that a query selects. complete is false if a shard has not
// answered.
func (s *Server) positions(ctx context.Context, image metadata.Reader, q report.LagQuery) (groups []group.Positions, complete bool) {
	topic := image.TopicByName(internaltopic.ConsumerOffsets)
	if topic == nil {
		return nil, true
	}
	named := map[int32][]string{}
	for _, id := range slices.Compact(slices.Sorted(slices.Values(q.Groups))) {
		number := hash.GroupPartition(id, len(topic.Partitions))
		named[number] = append(named[number], id)
	}
	selectsTopic := q.Selects(q.Topics)
	complete = true
	for number, o := range s.groups.All() {
		if len(named) > 0 && named[number] == nil {
			continue
		}
		reply, err := o.Shard.Do(ctx, &group.ListPositions{
			IDs: named[number], SelectsGroup: q.Tenant.Owns, SelectsTopic: selectsTopic, OnlyReaders: len(q.Topics) > 0 && !q.WholeTopics,
			WithSubscriptions: q.NotBegun,
		})
		some, _ := reply.([]group.Positions)
		groups = append(groups, some...)
		complete = complete && err == nil
	}
	return groups, complete
}

// addShareOffsets fetches the start offsets of share groups, and drops a group for which that fails.
func (s *Server) addShareOffsets(ctx context.Context, image metadata.Reader, groups []group.Positions, selects func(string) bool) (_ []group.Positions, missing []string) {
	ctx, cancel := context.WithTimeout(ctx, lagTimeout/3)
	defer cancel()
	states := sharestateclient.Client{Image: images{s.deps.Metadata}.Image, Coordinators: s.deps.Coordinators}
	var askers errgroup.Group
	askers.SetLimit(shareStateAskers)
	for i := range groups {
		g := &groups[i]
		if len(g.Shared) > 0 {
			config := s.settings.node.ShareGroup(image.Config(metadata.ResourceGroup, g.Group))
			g.ReadUncommitted = !config.ReadCommitted
			g.FromEarliest = config.StartTimestamp(s.deps.Clock.Now()) == earliestTimestamp
		}
		image := metadata.ReadByGroup(image, g.Group)
		var entries []sharestate.Entry
		for _, p := range g.Shared {
			if t := image.Topic(p.TopicID); t != nil && selects(t.Name) {
				entries = append(entries, sharestate.Entry{TopicIDPartition: p, State: sharestate.State{LeaderEpoch: sharestate.PastFinished}})
			}
		}
		if entries == nil {
			continue
		}
		askers.Go(func() error {
			for _, e := range states.Do(ctx, kmsg.ReadShareGroupStateSummary, g.Group, entries) {
				if e.Err != nil {
					g.Unknown++
					return e.Err
				}
				g.Offsets = append(g.Offsets, group.Position{
					TopicPartition: kafka.TopicPartition{Topic: image.Topic(e.TopicID).Name, Partition: e.Partition},
					Offset:         e.StartOffset, Completed: int64(max(0, e.DeliveryCompleteCount)),
				})
			}
			return nil
		})
	}
	if askers.Wait() != nil {
		missing = []string{"the state of some share groups is unavailable"}
	}
	return slices.DeleteFunc(groups, func(g group.Positions) bool { return g.Unknown > 0 }), missing
}

// lagMetrics is the last measurement for scrapes.
type lagMetrics struct {
	mu      sync.Mutex
	at      time.Time
	series  []lagSeries
	omitted int
}

type lagSeries struct {
	group, topic string
	active       bool
	records      int64
	seconds      float64
}

func (s *Server) collectLag(to *telemetry.Scrape) {
	limit := configdef.GroupLagMetricsMaxSeries.Of(s.settings.node)
	if limit == 0 || s.deps.Leaders == nil {
		return
	}
	m := &s.lagMetrics
	m.mu.Lock()
	defer m.mu.Unlock()
	if time.Since(m.at) > lagMetricsAge {
		m.series, m.omitted = chooseSeries(s.lag(s.life, report.LagQuery{}).Rows, limit)
		m.at = time.Now()
	}
	for _, l := range m.series {
		to.Gauge("chancery_coordinator_group_lag_records", "Records that a group has yet to read.", l.records, "group", l.group, "topic", l.topic)
		to.FloatGauge("chancery_coordinator_group_lag_seconds", "Age of the first record that a group has yet to read.", l.seconds,
			"group", l.group, "topic", l.topic)
	}
	to.Gauge("chancery_coordinator_group_lag_omitted_series", "Pairs of group and topic beyond group.lag.metrics.max.series, or with an unknown lag.",
		int64(m.omitted))
}

// chooseSeries keeps the furthest behind. Lagging groups with members come first, because abandoned ones would crowd them out.
func chooseSeries(groups []report.GroupLag, limit int) (series []lagSeries, omitted int) {
	all := 0
	for _, g := range groups {
		all += len(g.Topics)
		for _, t := range g.Topics {
			if t.Unknown == 0 {
				series = append(series, lagSeries{g.Group, t.Topic, g.Members > 0, t.Records, t.Seconds})
			}
		}
	}
	if len(series) > limit {
		slices.SortFunc(series, func(a, b lagSeries) int {
			return cmp.Or(cmp.Compare(telemetry.OneIf(b.active && b.records > 0), telemetry.OneIf(a.active && a.records > 0)),
				cmp.Compare(b.seconds, a.seconds), cmp.Compare(a.group, b.group), cmp.Compare(a.topic, b.topic))
		})
		series = slices.Clone(series[:limit])
	}
	return series, all - len(series)
}
