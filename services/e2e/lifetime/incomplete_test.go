package lifetime

import (
	"regexp"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"
)

// mayLackOlderRecords reports whether a mirror may start after its source, which has records that were allowed to go. As in Kafka:
//   - A start within a segment is stored only by a periodic checkpoint, so it falls back if all the source's replicas crash before that.
//   - Each replica applies retention to its own segments, so a follower of an old primary may have deleted more than its leader.
func (l *life) mayLackOlderRecords(t *topic, number int) bool {
	s := l.standby
	wasPrimary := l.link.createdAt[l.primary.name]
	if !l.primary.crashed && !wasPrimary {
		return false
	}
	start, err := scan{s, zones[0], t, s.describe(t).TopicID, int32(number), kgo.ReadUncommitted(), 0}.start()
	t.allowRemovals()
	isOwed := func(r *record) bool { return r.offset < start && r.outcome == committed && !r.expired && !r.compacted }
	return err == nil && !slices.ContainsFunc(t.partitions[number].records, isOwed)
}

var incompleteMirror = regexp.MustCompile(`(\S+):(\d+) lacks \d+ of the source's oldest offsets`)

// resyncIncomplete follows the runbook for a mirror that a list has called incomplete, if the model explains that.
func (l *life) resyncIncomplete(listed result) bool {
	found := incompleteMirror.FindStringSubmatch(listed.errors)
	if found == nil {
		return false
	}
	s := l.standby
	name := found[1]
	number, _ := strconv.Atoi(found[2])
	topics := l.allTopics()
	i := slices.IndexFunc(topics, func(t *topic) bool { return s.stored(t) == name })
	if i < 0 || !l.mayLackOlderRecords(topics[i], number) {
		return false
	}
	if topics[i].wasProtected {
		s.mustRun("configs", "set", "topic", name, "deletion.protection.enable=false")
	}
	s.mustRun("mirrors", "resync", name, "--recreate", "--discard", "--execute")
	l.excuses.add(excuseStartResync)
	return true
}
