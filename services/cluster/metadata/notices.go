package metadata

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

// HandoverTimeout is how long a planned change of leader waits for the followers to get what the leader has acknowledged.
const HandoverTimeout = 5 * time.Second

// Stamp ties an entry about a partition to a moment, so that one which an older controller has left behind does no harm.
type Stamp struct {
	LeaderEpoch int32
	// Offset is that of the entry's record, and so identifies it. It is 0 for no entry.
	Offset int64
}

// Stamps are entries by partition. They are stored as configs, which releases that do not know them keep and ignore.
type Stamps map[kafka.TopicIDPartition]Stamp

// Notices returns the partitions whose leaders are about to be replaced. A notice holds only in its leader epoch.
func Notices(image Reader) Stamps { return parseStamps(image.Config(ResourceNotices, "")) }

// NoticeRecord stores a notice, or with the zero Stamp removes it.
func NoticeRecord(k kafka.TopicIDPartition, s Stamp) metarecord.Record {
	return stampRecord(ResourceNotices, "", k, s)
}

// WholeTopic stands for the partition in the removal of a topic that was deleted.
const WholeTopic int32 = -1

// Removals returns the replicas that were taken from a node since the last metadata that it is known to have applied. The leader
// epoch of each is the first one without the replica.
func Removals(image Reader, node int32) Stamps {
	return parseStamps(image.Config(ResourceRemovals, strconv.Itoa(int(node))))
}

// RemovalRecord stores a removal, or with the zero Stamp forgets it.
func RemovalRecord(node int32, k kafka.TopicIDPartition, s Stamp) metarecord.Record {
	return stampRecord(ResourceRemovals, strconv.Itoa(int(node)), k, s)
}

func stampRecord(kind ResourceType, resource string, k kafka.TopicIDPartition, s Stamp) metarecord.Record {
	r := &metarecord.ConfigRecord{ResourceType: int8(kind), ResourceName: resource, Name: balance.MarkKey(k)}
	if s.Offset != 0 {
		r.Value = new(fmt.Sprintf("%d:%d", s.LeaderEpoch, s.Offset))
	}
	return r
}

// parseStamps leaves out entries that it cannot read, which a later release may have written.
func parseStamps(stored map[string]string) Stamps {
	stamps := make(Stamps, len(stored))
	for key, value := range stored {
		k, ok := balance.ParseMarkKey(key)
		epochText, offsetText, _ := strings.Cut(value, ":")
		epoch, epochErr := strconv.ParseInt(epochText, 10, 32)
		offset, offsetErr := strconv.ParseInt(offsetText, 10, 64)
		if ok && epochErr == nil && offsetErr == nil {
			stamps[k] = Stamp{LeaderEpoch: int32(epoch), Offset: offset}
		}
	}
	return stamps
}
