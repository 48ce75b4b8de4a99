// Package ratelimit has the rate and concurrency limiters of all services.
//
//   - Bucket is a token bucket without a clock or a lock, for state machines that compute a throttle time.
//   - Buckets is a Bucket for each of many keys.
//   - Log limits log lines.
//   - Limiter is a Bucket that blocks its callers.
//   - Quota measures a rate over sampled windows, as Kafka's replication quotas do.
//   - Semaphore bounds concurrency and can be resized.
//   - Slots bounds concurrency, with a smaller bound for each owner.
//   - Budget bounds the bytes that are held in memory.
//
// It owns the accounting and the waiting. It must never know what is counted, nor choose a limit.
package ratelimit

import "math"

// Unlimited is the rate that limits nothing, and Kafka's default for its quotas.
const Unlimited = math.MaxInt64
