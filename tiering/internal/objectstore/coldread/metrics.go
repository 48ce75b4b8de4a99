package coldread

import (
	"sync/atomic"

	"chancery.example/chancery.git/services/base/telemetry"
)

// metrics is what a reader counts.
type metrics struct {
	// blocks and indexes are split by whether they were in memory, evictions by whether the block was read.
	blocks, indexes, evictions split
	storeBytes, diskBytes      atomic.Int64
	crcFailures                atomic.Int64
	windows                    *telemetry.Histogram
}

// split counts two kinds of an event.
type split struct{ yes, no atomic.Int64 }

func (s *split) count(yes bool) {
	if yes {
		s.yes.Add(1)
	} else {
		s.no.Add(1)
	}
}

func (s *split) labelled(yes, no string) map[string]int64 {
	return map[string]int64{yes: s.yes.Load(), no: s.no.Load()}
}

func (r *Reader) collect(to *telemetry.Scrape) {
	m := &r.metrics
	for result, n := range m.blocks.labelled("hit", "miss") {
		to.Counter("chancery_coldread_blocks_total", "Blocks requested; a hit was in memory.", n, "result", result)
	}
	for result, n := range m.indexes.labelled("hit", "miss") {
		to.Counter("chancery_coldread_index_reads_total", "Indexes requested; a hit was in memory.", n, "result", result)
	}
	for from, n := range map[string]int64{"store": m.storeBytes.Load(), "disk": m.diskBytes.Load()} {
		to.Counter("chancery_coldread_bytes_total", "Bytes loaded into memory, from the store or the disk cache.", n, "from", from)
	}
	for read, n := range m.evictions.labelled("true", "false") {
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
	to.Gauge("chancery_coldread_index_bytes", "Memory of indexes.", r.indexMemory())
	to.Gauge("chancery_coldread_in_flight", "Blocks being read.", int64(len(r.flights)))
}
