package fairqueue

import (
	"math"
	"time"
)

const (
	// The heaviest tenant may queue so much at a resource, beyond what keeps the resource busy. Everybody else waits behind that.
	shortQueue      = 25 * time.Millisecond
	shortQueueBytes = 16 << 10
	// A tenant that is alone, or has had less than another, may queue so much. A newcomer waits behind that once.
	longQueue      = 250 * time.Millisecond
	longQueueBytes = 1 << 20

	// rateMemory is the time constant of the measured rate.
	rateMemory = 250 * time.Millisecond
	// maxDistance bounds what is taken for distance, although it may be the queue of another gateway.
	maxDistance = 500 * time.Millisecond
	// Up to trustedDistance, a round trip counts in full. With two requests in flight, followers that fetch in rounds look just like a
	// narrow link, and the window would not grow.
	trustedDistance = 125 * time.Millisecond
)

// window measures one tenant's requests on one group of paths, and says how many bytes may be in flight there: the measured rate, times
// the sum of the distance and of the time for which requests may queue. The distance is the latency of an empty path. At 100 MB/s and a
// distance of 5 ms, a queue of 25 ms allows about 3 MB.
//
// While nothing queues, that is more than the tenant has in flight, so the window grows. It needs no knowledge of what the bottleneck is.
type window struct {
	inFlightBytes int64
	// deliveredBytes were answered in busySeconds with something in flight, up to progressAt. Both sums decay.
	deliveredBytes, busySeconds float64
	progressAt                  time.Time
	// latency is the mean time to an answer, by bytes.
	latency time.Duration
	// distance is the latency on an empty path; see probe.go.
	distance time.Duration
	// requestBytes is the mean size of a request, by bytes.
	requestBytes int64
}

// limitBytes returns the window's size: what is delivered in some time, and some more bytes.
func (w *window) limitBytes(horizon time.Duration, queueBytes int64) int64 {
	if w.busySeconds == 0 {
		return queueBytes
	}
	return queueBytes + int64(w.deliveredBytes/w.busySeconds*horizon.Seconds())
}

// roundTrips returns the time of several round trips, with a request's own transfer counted only once.
//
// On a narrow link, a large request's transfer is nearly all of its round trip, and each further one would be a queue for the other
// tenants. On a distant path it only seems so while one request is in flight. Up to maxDistance, the window then still admits a second one,
// which raises the rate, and so shortens what is taken for the transfer.
//
// The price is paid on a path that takes over half a second even when it is idle, or whose followers take over 250 ms for a round:
// beside other tenants, the one in the lead may then be held to one or two requests of 1 MiB at a time.
func (w *window) roundTrips(trips int, distance time.Duration) time.Duration {
	transfer := w.transferTime(distance)
	return max(time.Duration(trips)*(distance-transfer)+transfer, time.Duration(trips)*min(distance, trustedDistance))
}

// transferTime returns the part of a round trip that a request takes at the measured rate.
func (w *window) transferTime(distance time.Duration) time.Duration {
	if w.deliveredBytes == 0 {
		return distance
	}
	seconds := float64(w.requestBytes) / w.deliveredBytes * w.busySeconds
	return min(time.Duration(seconds*float64(time.Second)), distance)
}

// wake begins a busy time, unless the window is in one.
func (w *window) wake(now time.Time) {
	if w.inFlightBytes == 0 {
		w.progressAt = now
	}
}

// measureRate counts the bytes of an answer, before answer is called for it.
func (w *window) measureRate(now time.Time, bytes int64) {
	busy := now.Sub(w.progressAt).Seconds()
	kept := math.Exp(-busy / (rateMemory + w.distance).Seconds())
	w.deliveredBytes = w.deliveredBytes*kept + float64(bytes)
	w.busySeconds = w.busySeconds*kept + busy
}

// answer notes the end of a request that has moved some bytes, and still counts as in flight. alone means that no other request was on
// its paths meanwhile, so that its time is a sample of the distance.
func (w *window) answer(now time.Time, took time.Duration, bytes int64, alone bool) {
	w.progressAt = now
	w.latency = towards(w.latency, took, bytes, w.inFlightBytes)
	w.requestBytes = towards(w.requestBytes, bytes, bytes, w.inFlightBytes)
	if alone {
		w.distance = towards(w.distance, min(took, maxDistance), bytes, shortQueueBytes)
		w.latency = max(w.latency, w.distance)
	}
	w.distance = min(w.distance, w.latency)
}

// towards moves a mean to a sample, by the sample's part of a whole.
func towards[N ~int64](mean, sample N, part, whole int64) N {
	weight := min(float64(part)/float64(whole), 1)
	return mean + N(weight*float64(sample-mean))
}
