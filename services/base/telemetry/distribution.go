package telemetry

import "slices"

// Distribution is what a histogram had counted at one time. The zero value has counted nothing.
type Distribution struct {
	bounds []float64
	counts []uint64
}

// Distribution returns the counts so far.
func (h *Histogram) Distribution() Distribution {
	p := h.snapshot()
	return Distribution{p.Bounds, p.BucketCounts}
}

// Since leaves out what the same histogram had counted earlier.
func (d Distribution) Since(earlier Distribution) Distribution {
	d.counts = slices.Clone(d.counts)
	for i, n := range earlier.counts {
		d.counts[i] -= n
	}
	return d
}

// Quantile interpolates within a bucket, as Prometheus does. The result is in the exported unit, and 0 if nothing was counted.
func (d Distribution) Quantile(q float64) float64 {
	var rank, lower float64
	for _, n := range d.counts {
		rank += q * float64(n)
	}
	if rank == 0 {
		return 0
	}
	for i, upper := range d.bounds {
		n := float64(d.counts[i])
		if rank <= n {
			return lower + (upper-lower)*rank/n
		}
		rank -= n
		lower = upper
	}
	return lower
}
