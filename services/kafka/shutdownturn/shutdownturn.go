// Package shutdownturn is our tagged field in BrokerHeartbeat, with which storage nodes take turns to shut down. A controller
// that does not know the field ignores it and starts the controlled shutdown at once, as Kafka does.
//
// It owns the field's encoding, and must never decide whose turn it is.
package shutdownturn

import "github.com/twmb/franz-go/pkg/kmsg"

// tag is far above the numbers that Kafka assigns.
const tag = 10_100

// Offer marks a shutdown request as one that the controller may defer.
func Offer(req *kmsg.BrokerHeartbeatRequest) { req.UnknownTags.Set(tag, []byte{1}) }

// Offered reports whether the controller may defer the shutdown.
func Offered(req *kmsg.BrokerHeartbeatRequest) bool {
	return req.WantShutdown && value(&req.UnknownTags) != ""
}

// Defer tells a node why it has to wait.
func Defer(resp *kmsg.BrokerHeartbeatResponse, reason string) {
	resp.UnknownTags.Set(tag, []byte(reason))
}

// Deferred returns why the node has to wait, or "" if it does not.
func Deferred(resp *kmsg.BrokerHeartbeatResponse) string { return value(&resp.UnknownTags) }

func value(tags *kmsg.Tags) (found string) {
	tags.Each(func(key uint32, v []byte) {
		if key == tag {
			found = string(v)
		}
	})
	return found
}
