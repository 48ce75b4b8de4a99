// Package pacer makes reads from the remote tier (cold reads) yield to producers.
//
// It owns the rate of cold reads through a gateway. It must never delay a produce request, nor starve a cold reader.
//
// Without producers there is no limit. With them the rate starts at a floor. The gateway measures produce latency without cold
// reads (the baseline), and cold reads pause now and then to refresh it. The operator allows its 99th percentile to rise by some
// amount (the allowance), and requests beyond that are late. The rate grows while fewer than 1 % are late, and is cut otherwise.
//
// Without an allowance, it counts the requests that exceed the baseline's 95th and 99th percentile. The rate grows while those stay
// within 5 % and 1 %, and is cut when the excess is significant.
//
// Produce latency reflects every CPU, network and disk that both kinds of traffic share. Local CPU pressure would miss other
// machines, and include unrelated work.
//
// Governor decides, without a clock or a lock; Pacer adds both, and waits. Storage nodes pace the copying of new replicas in the same
// way, by the latency of their appends: see Shared.
package pacer
