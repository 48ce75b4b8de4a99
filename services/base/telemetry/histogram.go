package telemetry

import (
	"maps"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/sdk/metric/metricdata"
)

// defaultBuckets is the number of powers of two from 1 µs to 67 s.
const defaultBuckets = 27

// Histogram counts values in fixed buckets. Observing takes two atomic additions and never allocates, so it may be on the
// path of every request.
type Histogram struct {
	// bounds are the buckets' inclusive upper bounds, ascending.
	bounds []int64
	// perUnit converts to the exported unit: 1e9 for nanoseconds to seconds.
	perUnit float64
	// shards keep processors off each other's cache lines. Each holds a count per bound, the overflow count, and the sum.
	shards [][]atomic.Int64

	mu sync.Mutex
	// exemplars holds the latest one of each bucket.
	exemplars map[int]metricdata.Exemplar[float64]
}

// SpanRef identifies a span of an exported trace.
type SpanRef struct{ TraceID, SpanID []byte }

// NewHistogram returns a histogram of durations, exported in seconds. Without bounds it has powers of two from 1 µs to 67 s.
func NewHistogram(bounds ...time.Duration) *Histogram {
	var nanos []int64
	for _, b := range bounds {
		nanos = append(nanos, int64(b))
	}
	if nanos == nil {
		for i := range defaultBuckets {
			nanos = append(nanos, int64(time.Microsecond)<<i)
		}
	}
	h := NewSizeHistogram(nanos...)
	h.perUnit = float64(time.Second)
	return h
}

// NewSizeHistogram returns a histogram of bytes or other counts.
func NewSizeHistogram(bounds ...int64) *Histogram {
	h := &Histogram{bounds: bounds, perUnit: 1, shards: make([][]atomic.Int64, min(8, runtime.GOMAXPROCS(0)))}
	for i := range h.shards {
		h.shards[i] = make([]atomic.Int64, len(bounds)+2)
	}
	return h
}

// Observe counts a duration.
func (h *Histogram) Observe(d time.Duration) { h.add(int64(d), 1) }

// ObserveN counts a duration n times.
func (h *Histogram) ObserveN(d time.Duration, n int64) { h.add(int64(d), n) }

// ObserveSize counts a size.
func (h *Histogram) ObserveSize(value int64) { h.add(value, 1) }

func (h *Histogram) add(value, n int64) {
	value = max(0, value)
	// The low bits of a duration are random enough to choose a shard.
	shard := h.shards[uint32(value)%uint32(len(h.shards))]
	bucket, _ := slices.BinarySearch(h.bounds, value)
	shard[bucket].Add(n)
	shard[len(shard)-1].Add(n * value)
}

// SetExemplar links the bucket of an observed duration to a trace.
func (h *Histogram) SetExemplar(d time.Duration, at time.Time, span SpanRef) {
	bucket, _ := slices.BinarySearch(h.bounds, int64(d))
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.exemplars == nil {
		h.exemplars = map[int]metricdata.Exemplar[float64]{}
	}
	h.exemplars[bucket] = metricdata.Exemplar[float64]{Time: at, Value: max(0, d).Seconds(), TraceID: span.TraceID, SpanID: span.SpanID}
}

// snapshot adds up the shards. Writers go on meanwhile, so Count is derived from the buckets, as Prometheus requires.
func (h *Histogram) snapshot() metricdata.HistogramDataPoint[float64] {
	p := metricdata.HistogramDataPoint[float64]{Bounds: make([]float64, len(h.bounds)), BucketCounts: make([]uint64, len(h.bounds)+1)}
	for i, b := range h.bounds {
		p.Bounds[i] = float64(b) / h.perUnit
	}
	for _, shard := range h.shards {
		for i := range p.BucketCounts {
			n := uint64(shard[i].Load())
			p.BucketCounts[i] += n
			p.Count += n
		}
		p.Sum += float64(shard[len(shard)-1].Load()) / h.perUnit
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	p.Exemplars = slices.Collect(maps.Values(h.exemplars))
	return p
}
