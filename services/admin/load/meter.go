package load

import (
	"math"
	"sync"
	"time"
)

// Each bucket of latencies is 1% wider than the one before, from a microsecond to hours.
const (
	bucketGrowth = 1.01
	buckets      = 2400
)

// Figures sum up records, in constant memory.
type Figures struct {
	Records, Bytes int64
	Max            time.Duration
	counts         [buckets]int64
}

// Add counts other records too.
func (f *Figures) Add(other *Figures) {
	f.Records += other.Records
	f.Bytes += other.Bytes
	f.Max = max(f.Max, other.Max)
	for i, n := range other.counts {
		f.counts[i] += n
	}
}

// Quantile returns the latency that a share of the records stayed within. It is up to 1% too high.
func (f *Figures) Quantile(share float64) time.Duration {
	left := int64(math.Ceil(share * float64(f.Records)))
	for i, n := range f.counts[:buckets-1] {
		left -= n
		if left <= 0 {
			return min(f.Max, time.Duration(math.Ceil(math.Pow(bucketGrowth, float64(i+1))*float64(time.Microsecond))))
		}
	}
	return f.Max
}

// Meter collects figures. It is safe for concurrent use.
type Meter struct {
	mu      sync.Mutex
	figures Figures
}

// Observe is an Observer.
func (m *Meter) Observe(bytes int, latency time.Duration) {
	bucket := min(int(math.Log(max(float64(latency)/float64(time.Microsecond), 1))/math.Log(bucketGrowth)), buckets-1)
	m.mu.Lock()
	defer m.mu.Unlock()
	f := &m.figures
	f.Records++
	f.Bytes += int64(bytes)
	f.Max = max(f.Max, latency)
	f.counts[bucket]++
}

// Take returns the figures since the last call.
func (m *Meter) Take() *Figures {
	m.mu.Lock()
	defer m.mu.Unlock()
	taken := m.figures
	m.figures = Figures{}
	return &taken
}
