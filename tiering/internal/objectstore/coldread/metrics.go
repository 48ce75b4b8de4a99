package coldread

import (
	"sync/atomic"

	"chancery.example/chancery.git/services/lib/telemetry"
)

// metrics is what a reader counts.
type metrics struct {
	blocks, indexes            lookups
	storeBytes, diskBytes      atomic.Int64
	evictedRead, evictedUnread atomic.Int64
	crcFailures                atomic.Int64
	windows                    *telemetry.Histogram
}

type lookups struct{ hits, misses atomic.Int64 }

func (l *lookups) count(hit bool) {
	if hit {
		l.hits.Add(1)
	} else {
		l.misses.Add(1)
	}
}

func (l *lookups) byResult() map[string]int64 {
	return map[string]int64{"hit": l.hits.Load(), "miss": l.misses.Load()}
}

func newMetrics() *metrics {
	return &metrics{windows: telemetry.NewSizeHistogram(0, 1<<20, 2<<20, 4<<20, 8<<20, 16<<20, 32<<20, 64<<20)}
}

func (m *metrics) evicted(unread bool) {
	if unread {
		m.evictedUnread.Add(1)
	} else {
		m.evictedRead.Add(1)
	}
}

func (r *Reader) collect(to *telemetry.Scrape) {
	m := r.metrics
	for result, n := range m.blocks.byResult() {
		to.Counter("chancery_coldread_blocks_total", "Blocks requested; a hit was in memory.", n, "result", result)
	}
	for result, n := range m.indexes.byResult() {
		to.Counter("chancery_coldread_index_reads_total", "Indexes requested; a hit was in memory.", n, "result", result)
	}
	for from, n := range map[string]int64{"store": m.storeBytes.Load(), "disk": m.diskBytes.Load()} {
		to.Counter("chancery_coldread_bytes_total", "Bytes loaded into memory, from the store or the disk cache.", n, "from", from)
	}
	for read, n := range map[string]int64{"true": m.evictedRead.Load(), "false": m.evictedUnread.Load()} {
		to.Counter("chancery_coldread_evictions_total", "Blocks evicted from memory, by whether anybody had read them.", n, "read", read)
	}
	to.Counter("chancery_coldread_crc_failures_total", "Blocks with a wrong checksum.", m.crcFailures.Load())
	to.Histogram("chancery_coldread_read_ahead_window_bytes", "Read-ahead window of a read.", m.windows)
	if r.disk != nil {
		to.Gauge("chancery_coldread_disk_bytes", "Disk space of cached blocks.", r.disk.bytes())
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	to.Gauge("chancery_coldread_memory_bytes", "Memory of blocks, including those being read.", r.memory.kept+r.memory.inFlight)
	to.Gauge("chancery_coldread_index_bytes", "Memory of indexes.", r.indexes.kept)
	to.Gauge("chancery_coldread_in_flight", "Blocks being read.", int64(len(r.flights)))
}
