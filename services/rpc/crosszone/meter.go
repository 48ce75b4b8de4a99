// Package crosszone counts the record bytes that a process moves between its zone and others, for metrics, reports and bills.
//
// The process that makes a call counts it, whichever way the records go, so the sum over all processes has each byte once. The
// package must never choose a route, and costs nothing in a process without a zone.
package crosszone

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/quota/tenantusage"
	"chancery.example/chancery.git/services/rpc/reportrpc"
)

const (
	windowSlots = int64(report.RateWindow/report.SampleInterval) + 1
	// maxTopicSeries bounds the series of the metric by topic. The report has all topics.
	maxTopicSeries = 500
)

// Config is what a Meter needs.
type Config struct {
	// Self is the process, and Zone its broker.rack.
	Self  metadata.Member
	Zone  string
	Image func() metadata.Reader
	// Usage gets the tenants' bytes for their bills; it may be nil.
	Usage *tenantusage.Meter
}

// Meter holds the counters of a process. It is safe for concurrent use. Nil stands for no zone, and counts nothing.
type Meter struct {
	config Config
	began  time.Time

	mu    sync.Mutex
	flows map[flowKey]*flow
	// ended has the totals of deleted topics, so that no counter falls.
	ended map[totalKey]int64
}

type flowKey struct {
	topic    uuid.UUID
	purpose  report.ZonePurpose
	peerZone string
	// sharedAs is the stored name under which another tenant reads the topic; empty for the owner.
	sharedAs string
}

type totalKey struct {
	tenant   tenant.Prefix
	purpose  report.ZonePurpose
	peerZone string
}

// flow counts the bytes of one topic that have crossed to or from one zone for one purpose: all of them for the metrics, and the recent
// ones for the report.
type flow struct {
	topic string
	total int64
	// recent is a ring of intervals, of which newest is the number of the last one that has bytes.
	recent [windowSlots]int64
	newest int64
}

// New returns the meter of a process; nil if it has no zone.
func New(c Config) *Meter {
	if c.Zone == "" {
		return nil
	}
	return &Meter{config: c, began: time.Now(), flows: map[flowKey]*flow{}, ended: map[totalKey]int64{}}
}

// Crosses reports whether a peer is known to be in another zone.
func (m *Meter) Crosses(peerZone string) bool {
	return m != nil && peerZone != "" && peerZone != m.config.Zone
}

// Add counts bytes of a topic that went to or came from a zone, unless that is the process's own.
func (m *Meter) Add(purpose report.ZonePurpose, peerZone string, topicID uuid.UUID, bytes int) {
	m.AddRead(context.Background(), purpose, peerZone, topicID, bytes)
}

type readerKey struct{}

// WithReader returns the context for the reads of a tenant's consumers, or with the empty prefix for the operator's.
func WithReader(ctx context.Context, reader tenant.Prefix) context.Context {
	return context.WithValue(ctx, readerKey{}, reader)
}

// AddRead is Add for a read. If the topic is shared with the context's tenant, the bytes count for that tenant.
func (m *Meter) AddRead(ctx context.Context, purpose report.ZonePurpose, peerZone string, topicID uuid.UUID, bytes int) {
	if bytes <= 0 || !m.Crosses(peerZone) {
		return
	}
	key := flowKey{topic: topicID, purpose: purpose, peerZone: peerZone}
	if reader, ok := ctx.Value(readerKey{}).(tenant.Prefix); ok {
		if shared := m.config.Image().SharedWith(reader).Topic(topicID); shared != nil {
			key.sharedAs = shared.Name
		}
	}
	interval := int64(time.Since(m.began) / report.SampleInterval)
	m.mu.Lock()
	f := m.flows[key]
	if f == nil {
		topic := m.config.Image().Topic(topicID)
		if topic == nil {
			m.ended[totalKey{"", purpose, peerZone}] += int64(bytes)
			m.mu.Unlock()
			return
		}
		f = &flow{topic: cmp.Or(key.sharedAs, topic.Name), newest: interval}
		m.flows[key] = f
	}
	f.advance(interval)
	f.recent[f.newest%windowSlots] += int64(bytes)
	f.total += int64(bytes)
	m.mu.Unlock()
	if owner := tenant.PrefixOf(f.topic); owner != "" && !m.isOperators(ctx, purpose, topicID) {
		m.config.Usage.Of(owner).AddCrossZone(purpose, int64(bytes))
	}
}

// advance empties the intervals that have left the window.
func (f *flow) advance(interval int64) {
	for i := max(f.newest, interval-windowSlots) + 1; i <= interval; i++ {
		f.recent[i%windowSlots] = 0
	}
	f.newest = max(f.newest, interval)
}

// forgetDeleted drops the flows of deleted topics, and the totals of deleted tenants. The caller holds mu.
func (m *Meter) forgetDeleted(image metadata.Reader) {
	for key, f := range m.flows {
		if image.Topic(key.topic) == nil {
			m.ended[totalKey{tenant.PrefixOf(f.topic), key.purpose, key.peerZone}] += f.total
			delete(m.flows, key)
		}
	}
	for key, n := range m.ended {
		if key.tenant != "" && image.Tenants().Get(key.tenant) == nil {
			delete(m.ended, key)
			key.tenant = ""
			m.ended[key] += n
		}
	}
}

// Update frees what belongs to the topics that a change of the metadata has deleted.
func (m *Meter) Update(delta *metadata.Delta) {
	if m == nil {
		return
	}
	for change := range delta.Topics() {
		if change.New == nil {
			m.mu.Lock()
			m.forgetDeleted(delta.Image())
			m.mu.Unlock()
			return
		}
	}
}

// Provide adds the process's part of report.CrossZone.
func (m *Meter) Provide(sources *reportrpc.Sources) {
	reportrpc.Provide(sources, report.CrossZone, func(_ context.Context, q report.TopicsQuery) report.Result[report.ZoneFlow] {
		return report.Result[report.ZoneFlow]{Rows: m.Flows(q)}
	})
}

// Flows returns the flows of the last minute that a query selects, in no order.
func (m *Meter) Flows(q report.TopicsQuery) (rows []report.ZoneFlow) {
	if m == nil {
		return nil
	}
	age := time.Since(m.began)
	selects := q.Selects(q.Topics)
	seconds := max(1, min(age, report.RateWindow+age%report.SampleInterval).Seconds())
	m.mu.Lock()
	defer m.mu.Unlock()
	for key, f := range m.flows {
		f.advance(int64(age / report.SampleInterval))
		sum := int64(0)
		for _, n := range f.recent {
			sum += n
		}
		if sum > 0 && selects(f.topic) {
			rows = append(rows, report.ZoneFlow{
				Topic: f.topic, Purpose: key.purpose, Zone: m.config.Zone, PeerZone: key.peerZone, BytesPerSecond: float64(sum) / seconds,
			})
		}
	}
	return rows
}

// labels are a purpose with a zone, a tenant or a topic.
type labels struct{ name, purpose string }

// totals sums the flows by peer's zone, by tenant and by topic.
func (m *Meter) totals() (zones, tenants, topics map[labels]int64) {
	zones = map[labels]int64{}
	tenants = map[labels]int64{}
	topics = map[labels]int64{}
	known := m.config.Image().Tenants()
	add := func(key totalKey, n int64) {
		zones[labels{key.peerZone, string(key.purpose)}] += n
		if t := known.Get(key.tenant); t != nil {
			tenants[labels{t.Name, string(key.purpose)}] += n
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for key, n := range m.ended {
		add(key, n)
	}
	for key, f := range m.flows {
		add(totalKey{tenant.PrefixOf(f.topic), key.purpose, key.peerZone}, f.total)
		topics[labels{f.topic, string(key.purpose)}] += f.total
	}
	return zones, tenants, topics
}

// Collect reports the counters.
func (m *Meter) Collect(to *telemetry.Scrape) {
	if m == nil {
		return
	}
	zones, tenants, topics := m.totals()
	for l, n := range zones {
		to.Counter("chancery_cross_zone_bytes_total", "Record bytes that this process's calls moved between its zone and another.",
			n, "purpose", l.purpose, "zone", m.config.Zone, "peer_zone", l.name)
	}
	for l, n := range tenants {
		to.Counter("chancery_cross_zone_tenant_bytes_total", "Record bytes between zones, by tenant.", n, "tenant", l.name, "purpose", l.purpose)
	}
	heaviest := slices.SortedFunc(maps.Keys(topics), func(a, b labels) int {
		return cmp.Or(cmp.Compare(topics[b], topics[a]), cmp.Compare(a.name, b.name), cmp.Compare(a.purpose, b.purpose))
	})
	for _, l := range heaviest[:min(len(heaviest), maxTopicSeries)] {
		to.Counter("chancery_cross_zone_topic_bytes_total", "Record bytes between zones, for the 500 largest pairs of topic and purpose.",
			topics[l], "topic", l.name, "purpose", l.purpose)
	}
}
