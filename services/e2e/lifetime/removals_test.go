package lifetime

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"
)

// segment is a file of a replica, or an object.
type segment struct{ base, bytes int64 }

// remains is what a site still has of a partition.
type remains struct {
	start int64
	// reads has what a read_uncommitted consumer gets in each zone, and bytes is the size of the batches in one of them.
	reads    [][]sighting
	bytes    int64
	replicas map[int32][]segment
	objects  []segment
	// sourceBytes is the size of a mirror's source. The mirror follows its start, whose steps are the source's segments.
	sourceBytes int64
}

// demand is what must go of a partition, given time.
type demand struct {
	policy
	// below is where the log ended when the wait began. Later records only make segments roll.
	below int64
	// tiered logs must be in the store, and remoteOnly ones nowhere else.
	tiered, remoteOnly bool
}

// judgeRemovals returns the first thing that should have gone.
func (p *partition) judgeRemovals(left remains, d demand) *violation {
	if d.retention > 0 && left.start < d.below {
		return violated(ruleKept, "the log starts at offset %d, although all below %d has expired", left.start, d.below)
	}
	if d.retention > 0 && len(left.objects) > 0 && left.objects[0].base < d.below {
		return violated(ruleKept, "the store has a segment from offset %d, although all below %d has expired", left.objects[0].base, d.below)
	}
	for node, segments := range left.replicas {
		if (d.retention > 0 || d.remoteOnly) && segments[0].base < d.below {
			return violated(ruleKept, "node %d has a segment from offset %d, although all below %d is past its local retention",
				node, segments[0].base, d.below)
		}
	}
	if limit := max(left.sizeLimit(d), left.sourceBytes); d.retentionBytes > 0 && left.bytes > limit {
		return violated(ruleKept, "the log has %d bytes, want at most %d with retention.bytes=%d", left.bytes, limit, d.retentionBytes)
	}
	if !d.compact {
		return nil
	}
	for _, read := range left.reads {
		if wrong := p.judgeCompaction(read, d.below); wrong != nil {
			return wrong
		}
	}
	return nil
}

// sizeLimit allows for the first segment, since only whole ones go. Tiering may be off by one more, because it estimates how much
// the segments of different leaders overlap.
func (r remains) sizeLimit(d demand) int64 {
	all := slices.Clone(r.objects)
	for _, segments := range r.replicas {
		all = append(all, segments...)
	}
	var largest int64
	for _, s := range all {
		largest = max(largest, s.bytes)
	}
	if d.tiered {
		return d.retentionBytes + 2*largest
	}
	return d.retentionBytes + largest
}

// judgeCompaction wants nothing below an offset but one value for each key.
func (p *partition) judgeCompaction(read []sighting, below int64) *violation {
	values := map[string]*record{}
	for _, s := range read {
		r := p.find(s.id)
		switch {
		case s.offset >= below:
			return nil
		case r == nil:
			return violated(ruleKept, "compaction has left offset %d, which was never acknowledged", s.offset)
		case r.tombstone || r.outcome != committed:
			return violated(ruleKept, "compaction has left %v", r)
		case values[r.key] != nil:
			return violated(ruleKept, "compaction has left %v, although %v replaces it", values[r.key], r)
		}
		values[r.key] = r
	}
	return nil
}

// ends returns where each partition ends now.
func (l *life) ends() map[*partition]int64 {
	ends := map[*partition]int64{}
	for _, t := range l.allTopics() {
		for _, p := range t.partitions {
			ends[p] = p.end()
		}
	}
	return ends
}

// checkRemovals waits until a site has removed all that it should below earlier ends, and sees that it has removed no more.
func (l *life) checkRemovals(s *site, t *topic, ends map[*partition]int64) {
	d := demand{policy: t.policy(), tiered: t.tieredAt[s.name]}
	// Local retention does not follow a link.
	d.remoteOnly = d.tiered && t.has(remoteOnly) && t.createdAt == s
	switch {
	case !d.compact && !d.expires() && !d.remoteOnly:
		return
	case s == l.standby && l.isArchived(t):
		l.excuses.add(excuseOwnRetention)
		return
	// Compaction and uploads stop at the segment in which a transaction begins, and a mirror deletes only what its source has deleted.
	case t.transaction != nil && (d.compact || d.tiered || t.tieredAt[l.primary.name]):
		l.excuses.add(excuseOpenRemoval)
		return
	}
	producer := l.producer(t.id)
	defer producer.Close()
	for number, p := range t.partitions {
		d.below = ends[p]
		l.await(ruleKept, fmt.Sprintf("the removals from %s-%d in %s", t.name, number, s.name), func() error {
			wrong := p.judgeRemovals(s.remains(t, int32(number)), d)
			if wrong == nil {
				return nil
			}
			// An object that was put back after its segment had been deleted or copied again is an orphan, for the daily sweep.
			// Tombstones also wait for one that a crash has left.
			if d.tiered && (l.objectsPutBack || d.compact && l.faulted) && s.readsStore() && s.hasOrphans() {
				l.excuses.add(excuseSweep)
				s.sweepNow()
			}
			// The cleaner would merge new records into the first segment, which then never expires, as in Kafka.
			awaitsCleaner := d.compact && d.retention <= 0
			if awaitsCleaner || d.tiered { // Both take only closed segments, and the cleaner only visits a log that has new ones.
				l.must("a producer", l.send(l.context(), producer, t, record{key: tickKey, outcome: committed}))
			}
			return wrong
		})
		read := scan{s, zones[number%len(zones)], t, s.describe(t).TopicID, int32(number), kgo.ReadCommitted(), p.stableEnd()}.read()
		t.allowRemovals()
		if wrong := p.judge(read, l.viewpoint(s, t), l.excuses); wrong != nil {
			l.fail(wrong.rule, "%s-%d in %s, after its removals: %s", t.name, number, s.name, wrong.detail)
		}
	}
}

func (s *site) remains(t *topic, number int32) remains {
	described := s.describe(t)
	left := remains{replicas: map[int32][]segment{}, objects: segmentsOf(s.objects(s.stored(t), fmt.Sprint(number)))}
	for _, node := range described.Partitions[number].Replicas {
		files, _ := filepath.Glob(filepath.Join(s.disk(node), fmt.Sprint(s.stored(t), "-", number), "*.log"))
		if segments := segmentsOf(files); len(segments) > 0 { // A replica that the balancer is moving may have none.
			left.replicas[node] = segments
		}
	}
	whole := scan{s, zones[0], t, described.TopicID, number, kgo.ReadUncommitted(), 0}
	s.l.await(ruleStuck, "the start of "+t.name, func() (err error) {
		left.start, err = whole.start()
		return err
	})
	if t.policy().retentionBytes > 0 {
		_, left.bytes = whole.readWithSize()
		if s == s.l.standby {
			left.sourceBytes = s.l.primary.remains(t, number).bytes
		}
	}
	if t.policy().compact {
		for _, whole.zone = range zones {
			left.reads = append(left.reads, whole.read())
		}
	}
	return left
}

// segmentsOf describes the files that are still there, in the order of their offsets.
func segmentsOf(files []string) (segments []segment) {
	for _, file := range files {
		info, err := os.Stat(file)
		if err != nil {
			continue
		}
		base, _ := strconv.ParseInt(info.Name()[:offsetDigits], 10, 64)
		segments = append(segments, segment{base, info.Size()})
	}
	slices.SortFunc(segments, func(a, b segment) int { return int(a.base - b.base) })
	return segments
}
