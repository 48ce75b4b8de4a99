package heartbeat

import (
	"encoding/binary"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Log is what a node says about a replica's log, so that the controller can compare it with the other replicas and the metadata.
type Log struct {
	kafka.TopicIDPartition
	// LeaderEpoch is the epoch of the replica's current role. While that epoch has no leader, the log does not change.
	LeaderEpoch int32
	// LastEpoch is the leader epoch of the last record, or -1 if that is not known.
	LastEpoch int32
	// HighestEpoch is the highest leader epoch that the replica has seen in records or files, or -1.
	HighestEpoch int32
	EndOffset    int64
	// Lost means that the node has lost some or all of the replica's records, and that the replica has not been in the ISR since.
	Lost bool
	// Offline means that the log cannot be used.
	Offline bool
}

const (
	lostFlag = 1 << iota
	offlineFlag
)

// logsVersion is the first byte of the field. A controller ignores a version that it does not know.
const logsVersion = 0

// SetLogs reports logs. An empty list still tells the controller that this node reports them when they matter.
func SetLogs(req *kmsg.BrokerHeartbeatRequest, logs []Log) {
	b := []byte{logsVersion}
	for _, l := range logs {
		var flags int64
		if l.Lost {
			flags |= lostFlag
		}
		if l.Offline {
			flags |= offlineFlag
		}
		b = append(b, l.TopicID[:]...)
		for _, n := range []int64{int64(l.Partition), int64(l.LeaderEpoch), int64(l.LastEpoch), int64(l.HighestEpoch), l.EndOffset, flags} {
			b = binary.AppendVarint(b, n)
		}
	}
	req.UnknownTags.Set(logsTag, b)
}

// Logs returns what SetLogs has set. It returns false if the field is absent or malformed.
func Logs(req *kmsg.BrokerHeartbeatRequest) (logs []Log, ok bool) {
	b := value(&req.UnknownTags, logsTag)
	if len(b) == 0 || b[0] != logsVersion {
		return nil, false
	}
	b = b[1:]
	ok = true
	number := func(limit int64) int64 {
		n, size := binary.Varint(b)
		if size <= 0 || n < -1 || n > limit {
			ok = false
			return 0
		}
		b = b[size:]
		return n
	}
	small := func() int32 { return int32(number(math.MaxInt32)) }
	for ok && len(b) >= len(uuid.Zero) {
		var l Log
		b = b[copy(l.TopicID[:], b):]
		l.Partition = small()
		l.LeaderEpoch = small()
		l.LastEpoch = small()
		l.HighestEpoch = small()
		l.EndOffset = number(math.MaxInt64)
		flags := small()
		l.Lost = flags&lostFlag != 0
		l.Offline = flags&offlineFlag != 0
		logs = append(logs, l)
	}
	if !ok || len(b) > 0 {
		return nil, false
	}
	return logs, true
}
