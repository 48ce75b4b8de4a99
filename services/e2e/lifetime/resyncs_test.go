package lifetime

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

func (l *life) standbyWasPrimary() bool { return l.link.createdAt[l.primary.name] }

// mayLackOlderRecords reports whether a mirror may start after its source, which has records that were allowed to go. As in Kafka:
//   - A start within a segment is stored only by a periodic checkpoint, so it falls back if all the source's replicas crash before that.
//   - Each replica applies retention to its own segments, so a follower of an old primary may have deleted more than its leader.
func (l *life) mayLackOlderRecords(t *topic, number int) bool {
	s := l.standby
	if !l.primary.crashed && !l.standbyWasPrimary() {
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

// resyncProtected follows the runbook for a protected mirror, which stops rather than drop the records before a gap.
func (l *life) resyncProtected() (resynced bool) {
	s := l.standby
	for _, t := range l.allTopics() {
		if !t.wasProtected || l.isArchived(t) || !t.mayHaveOutrunItsMirror() {
			continue
		}
		name := s.stored(t)
		if strings.Contains(s.run("mirrors", "list", name, "--partitions").out, "overtaken") {
			s.mustRun("configs", "set", "topic", name, "deletion.protection.enable=false")
			s.mustRun("mirrors", "resync", name, "--discard", "--execute")
			l.excuses.add(excuseProtectedResync)
			resynced = true
		}
	}
	return resynced
}

// otherKeys is how a mirror reports that it has stopped as compacted.
const otherKeys = "Compaction has left other keys"

// resyncCompactedArchives follows the runbook for the archives that have missed a tombstone. They do not copy their source again by
// themselves, because that drops their history.
func (l *life) resyncCompactedArchives() (resynced bool) {
	s := l.standby
	for _, t := range l.allTopics() {
		name := s.stored(t)
		if !l.isArchived(t) || !t.mayHavePurgedAnUncopiedTombstone() || !strings.Contains(s.run("mirrors", "list", name, "--partitions").out, otherKeys) {
			continue
		}
		if t.wasProtected {
			s.mustRun("configs", "set", "topic", name, "deletion.protection.enable=false")
		}
		s.mustRun("mirrors", "resync", name, "--discard", "--execute")
		l.excuses.add(excuseTombstoneResync)
		t.forgetHistory(l.primary)
		resynced = true
	}
	return resynced
}

func (t *topic) mayHavePurgedAnUncopiedTombstone() bool {
	t.allowRemovals()
	return slices.ContainsFunc(t.partitions, func(p *partition) bool {
		return slices.ContainsFunc(p.records, func(r *record) bool { return r.tombstone && r.compacted && !r.mirrored })
	})
}

// forgetHistory stops demanding of a mirror what its source need not have.
func (t *topic) forgetHistory(source *site) {
	for _, p := range t.partitions {
		for _, r := range p.records {
			r.expired = r.expired || r.neverAt == source.name
			r.mirrored = r.mirrored && !r.expired
		}
	}
}
