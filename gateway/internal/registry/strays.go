package registry

import (
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
)

const strayInterval = 10 * time.Second

// strays are the records in further partitions of the topic. A registry uses only the first, and partitions that were added by mistake
// cannot be removed, so such records are reported and do no harm.
type strays struct {
	// lookedAt belongs to the log's goroutine, and reported to the goroutine that has set looking.
	lookedAt time.Time
	looking  atomic.Bool
	// reported has the end offset of each partition at its last warning.
	reported map[int32]int64
}

// lookForStrays does not wait for the other partitions' leaders, which may be away.
func (l *log) lookForStrays() {
	topic := l.deps.Image().TopicByName(l.topic)
	if topic == nil || len(topic.Partitions) == 1 {
		return
	}
	now := l.deps.Now()
	if now.Sub(l.strays.lookedAt) < strayInterval || l.strays.looking.Load() {
		return
	}
	l.strays.lookedAt = now
	l.strays.looking.Store(true)
	l.running.Go(func() {
		defer l.strays.looking.Store(false)
		l.reportStrays(topic)
	})
}

func (l *log) reportStrays(topic *metadata.Topic) {
	if l.strays.reported == nil {
		l.strays.reported = map[int32]int64{}
	}
	for i := int32(1); int(i) < len(topic.Partitions); i++ {
		end, err := l.listOffset(l.ctx, position{topicID: topic.ID, partition: i, epoch: topic.Partitions[i].LeaderEpoch}, latest)
		if err != nil || end == 0 || end == l.strays.reported[i] {
			continue
		}
		l.strays.reported[i] = end
		l.deps.Logger.Warn("the schema registry ignores records outside partition 0; stop the producer that writes them",
			"topic", l.topic, "partition", i, "end_offset", end)
	}
}
