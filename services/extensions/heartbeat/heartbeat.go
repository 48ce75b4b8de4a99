// Package heartbeat encodes our additions to a storage node's session: tagged fields in BrokerHeartbeat, and the lock in its
// incarnation id. A controller that does not know them ignores them and acts as Kafka does.
//
// It owns their encoding, and must never decide anything.
package heartbeat

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/uuid"
)

// The tags are far above those that Kafka assigns.
const (
	turnTag     = 10_100
	fullDirsTag = 10_101
	logsTag     = 10_102
)

// OfferToWait marks a shutdown request as one that the controller may defer.
func OfferToWait(req *kmsg.BrokerHeartbeatRequest) { req.UnknownTags.Set(turnTag, []byte{1}) }

// OffersToWait reports whether the controller may defer the shutdown.
func OffersToWait(req *kmsg.BrokerHeartbeatRequest) bool {
	return req.WantShutdown && len(value(&req.UnknownTags, turnTag)) > 0
}

// Defer tells a node why it has to wait.
func Defer(resp *kmsg.BrokerHeartbeatResponse, reason string) {
	resp.UnknownTags.Set(turnTag, []byte(reason))
}

// Deferred returns why the node has to wait, or "" if it does not.
func Deferred(resp *kmsg.BrokerHeartbeatResponse) string {
	return string(value(&resp.UnknownTags, turnTag))
}

// SetFullDirs reports the log directories that refuse produce for lack of space.
func SetFullDirs(req *kmsg.BrokerHeartbeatRequest, full []uuid.UUID) { setDirs(req, fullDirsTag, full) }

// FullDirs returns what SetFullDirs has set.
func FullDirs(req *kmsg.BrokerHeartbeatRequest) []uuid.UUID { return dirs(req, fullDirsTag) }

func setDirs(req *kmsg.BrokerHeartbeatRequest, tag uint32, dirs []uuid.UUID) {
	var ids []byte
	for _, d := range dirs {
		ids = append(ids, d[:]...)
	}
	if ids != nil {
		req.UnknownTags.Set(tag, ids)
	}
}

func dirs(req *kmsg.BrokerHeartbeatRequest, tag uint32) (dirs []uuid.UUID) {
	for b := range slices.Chunk(value(&req.UnknownTags, tag), len(uuid.Zero)) {
		if id, ok := uuid.FromBytes(b); ok {
			dirs = append(dirs, id)
		}
	}
	return dirs
}

func value(tags *kmsg.Tags, tag uint32) (found []byte) {
	tags.Each(func(key uint32, v []byte) {
		if key == tag {
			found = v
		}
	})
	return found
}
