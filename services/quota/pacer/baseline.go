package pacer

import (
	"math"
	"time"
)

const (
	// The buckets of a histogram are logarithmic, from a microsecond to over a minute.
	bucketsPerDoubling = 32
	histogramBuckets   = 26*bucketsPerDoubling + 1
	// generationSamples is how many samples a histogram takes before the next one begins.
	generationSamples = 1000
)

// baseline holds recent latencies. It keeps only two histograms, so that it follows a workload that changes.
type baseline struct{ current, previous histogram }

type histogram struct {
	count   int
	buckets [histogramBuckets]int32
}

func (b *baseline) count() int { return b.current.count + b.previous.count }

func (b *baseline) add(latency time.Duration) {
	if b.current.count >= generationSamples {
		b.previous = b.current
		b.current = histogram{}
	}
	bucket := 0
	if us := float64(latency) / float64(time.Microsecond); us > 1 {
		bucket = min(int(bucketsPerDoubling*math.Log2(us)), histogramBuckets-1)
	}
	b.current.buckets[bucket]++
	b.current.count++
}

// quantile returns the upper bound of the bucket that holds quantile q.
func (b *baseline) quantile(q float64) time.Duration {
	above := int((1 - q) * float64(b.count()))
	for i := histogramBuckets - 1; i > 0; i-- {
		above -= int(b.current.buckets[i]) + int(b.previous.buckets[i])
		if above < 0 {
			return time.Duration(math.Exp2(float64(i+1)/bucketsPerDoubling) * float64(time.Microsecond))
		}
	}
	return time.Microsecond
}
