// Package termination encodes a tagged field of InitProducerId, with which an operator aborts one transaction and no later one of the same
// transactional id. A coordinator that does not know the field aborts whichever transaction is open, as Kafka does.
//
// It owns that encoding, and must never decide anything.
package termination

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// startTag is far above the numbers that Kafka assigns.
const startTag = 0x43484f

// Confine lets a request change nothing, and fail with INVALID_TXN_STATE, unless the transaction that began at a time is still open.
func Confine(req *kmsg.InitProducerIDRequest, startMs int64) {
	req.UnknownTags.Set(startTag, binary.BigEndian.AppendUint64(nil, uint64(startMs)))
}

// StartOf returns the time that Confine has given a request; nil for one of Kafka's.
func StartOf(req *kmsg.InitProducerIDRequest) (startMs *int64) {
	req.UnknownTags.Each(func(tag uint32, value []byte) {
		if tag == startTag && len(value) == 8 {
			startMs = new(int64(binary.BigEndian.Uint64(value)))
		}
	})
	return startMs
}
