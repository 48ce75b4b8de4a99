package heartbeat

import (
	"encoding/binary"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const readyNoticesTag = 10_130

// SetReadyNotices reports notices by their offsets. For each, the in-sync replicas have everything that this leader has acknowledged.
func SetReadyNotices(req *kmsg.BrokerHeartbeatRequest, notices []int64) {
	var b []byte
	for _, offset := range notices {
		b = binary.BigEndian.AppendUint64(b, uint64(offset))
	}
	if b != nil {
		req.UnknownTags.Set(readyNoticesTag, b)
	}
}

// ReadyNotices returns what SetReadyNotices has set.
func ReadyNotices(req *kmsg.BrokerHeartbeatRequest) (notices []int64) {
	const entryBytes = 8
	for b := range slices.Chunk(value(&req.UnknownTags, readyNoticesTag), entryBytes) {
		if len(b) == entryBytes {
			notices = append(notices, int64(binary.BigEndian.Uint64(b)))
		}
	}
	return notices
}
