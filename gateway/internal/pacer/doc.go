// Package pacer makes reads from the remote tier (cold reads) yield to producers.
//
// It owns the rate of cold reads through a gateway. It must never delay a produce request, nor starve a cold reader.
//
// Without producers there is no limit. With them the rate starts at Floor. The gateway counts the produce requests that, during
// cold reads, exceed the 95th and 99th percentile latency measured without cold reads. The rate grows, faster and faster, while
// those stay within 5 % and 1 %, and is cut when the excess is significant. Cold reads pause now and then to refresh the baseline.
// Grants are few and large, because each delays a request or two whatever its size.
//
// Produce latency reflects every CPU, network and disk that both kinds of traffic share. Local CPU pressure would miss other
// machines, and include unrelated work.
//
// Governor decides, without a clock or a lock; Pacer adds both, and waits.
package pacer
