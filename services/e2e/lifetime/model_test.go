package lifetime

import (
	"fmt"
	"slices"
	"time"
)

// outcome is what has become of an acknowledged record.
type outcome string

const (
	committed outcome = "committed"
	open      outcome = "in an open transaction"
	aborted   outcome = "aborted"
	// stranded records had not reached the standby when it took over.
	stranded outcome = "left behind by a failover"
)

// maxOffsetBytes is the most that one offset takes in a log, with a batch of its own.
const maxOffsetBytes = 256

type record struct {
	id        int
	key       string
	tombstone bool
	timestamp time.Time
	offset    int64
	outcome   outcome
	// transactional records are stranded also if only their marker is.
	transactional bool
	// wasAborted is the outcome that a stranded record had in the old primary.
	wasAborted bool
	// mayRepeat is set for a producer without idempotence.
	mayRepeat bool
	// expired and compacted allow the record's removal. They are never taken back.
	expired, compacted bool
	// mirrored is set once a check has read the record in the standby.
	mirrored bool
	// neverAt is the site whose link begins after this record.
	neverAt string
}

func (r *record) String() string {
	kind := "record"
	if r.tombstone {
		kind = "tombstone"
	}
	return fmt.Sprintf("%s %d (key %s, offset %d, %s)", kind, r.id, r.key, r.offset, r.outcome)
}

// policy is what a topic's configs allow the cluster to remove. Zero means no limit.
type policy struct {
	compact        bool
	retention      time.Duration
	retentionBytes int64
}

func (p policy) expires() bool { return p.retention > 0 || p.retentionBytes > 0 }

// partition is everything that was acknowledged in one partition, in the order of the acknowledgements.
type partition struct {
	records []*record
	// compactedBelow is where the log ended when it was last under compaction.
	compactedBelow int64
}

func (p *partition) find(id int) *record {
	if i, found := slices.BinarySearchFunc(p.records, id, func(r *record, id int) int { return r.id - id }); found {
		return p.records[i]
	}
	return nil
}

// end follows the last acknowledged record that is still part of the log.
func (p *partition) end() int64 {
	for _, r := range slices.Backward(p.records) {
		if r.outcome != stranded {
			return r.offset + 1
		}
	}
	return 0
}

// stableEnd is how far a read_committed consumer must get.
func (p *partition) stableEnd() int64 {
	if i := slices.IndexFunc(p.records, func(r *record) bool { return r.outcome == open }); i >= 0 {
		return p.records[i].offset
	}
	return p.end()
}

// allowRemovals marks the records that a policy lets the cluster remove by now.
func (p *partition) allowRemovals(by policy, now time.Time) {
	// A marker may follow the last record.
	end := p.end() + 1
	superseded := map[string]bool{}
	if by.compact {
		p.compactedBelow = max(p.compactedBelow, end)
	}
	for _, r := range slices.Backward(p.records) {
		old := by.retention > 0 && now.Sub(r.timestamp) >= by.retention
		over := by.retentionBytes > 0 && (end-r.offset)*maxOffsetBytes >= by.retentionBytes
		r.expired = r.expired || old || over
		if by.compact && r.outcome == committed {
			r.compacted = r.compacted || superseded[r.key] || r.tombstone
			superseded[r.key] = true
		}
	}
}

// mayBeCompacted reports whether compaction was allowed to remove an offset. One without a committed record has an aborted one or a marker.
func (p *partition) mayBeCompacted(offset int64) bool {
	needed := slices.ContainsFunc(p.records, func(r *record) bool {
		return r.offset == offset && (r.outcome == open || r.outcome == committed && !r.compacted)
	})
	return offset < p.compactedBelow && !needed
}

// viewpoint says which of a partition's records a site must have.
type viewpoint struct {
	site string
	// archive is set for a mirror that keeps what its source expires.
	archive bool
	// gaps is set if the log may go on after records that its source had removed.
	gaps bool
}

// owed returns the records that a read_committed consumer must get.
func (p *partition) owed(v viewpoint) (owed []*record) {
	stableEnd := p.stableEnd()
	for _, r := range p.records {
		kept := !r.expired || v.archive && r.mirrored
		if r.outcome == committed && r.offset < stableEnd && kept && !r.compacted && r.neverAt != v.site {
			owed = append(owed, r)
		}
	}
	return owed
}

// sighting is a record as a consumer got it.
type sighting struct {
	id     int
	offset int64
	intact bool
}

// The rules that a life can break. Shortening keeps a life only if it breaks the same one.
const (
	ruleLost        = "an acknowledged record is lost"
	ruleFalse       = "a record is read that must not be"
	ruleKeyReturns  = "a deleted or replaced value has returned"
	ruleKept        = "a record is kept that must go"
	rulePipeline    = "the pipeline's output is not its input exactly once"
	ruleSkipped     = "a group skips or repeats records"
	ruleStuck       = "something does not work again by itself"
	ruleEndless     = "work in the background does not end"
	ruleLeftOver    = "a file or object is left over"
	ruleOutsidePool = "a replica is outside its pool"
	ruleTwoSchemas  = "an id names two schemas"
	ruleInvalid     = "an invalid record is not refused"
	ruleAccepted    = "a request is not refused as it must be"
	ruleReport      = "a command reports what is not so"
)

// violation is a broken rule.
type violation struct{ rule, detail string }

func (v *violation) Error() string { return v.rule + ": " + v.detail }

func violated(rule, format string, args ...any) *violation {
	return &violation{rule, fmt.Sprintf(format, args...)}
}

// identify returns the record that a read_committed consumer has got, if it may get it.
func (p *partition) identify(s sighting) (*record, *violation) {
	r := p.find(s.id)
	switch {
	case r == nil:
		return nil, violated(ruleFalse, "offset %d has record %d, which was not written to this partition", s.offset, s.id)
	case r.outcome != committed:
		return nil, violated(ruleFalse, "%v is read as committed", r)
	case !s.intact:
		return nil, violated(ruleFalse, "%v has another key or value than was written", r)
	case s.offset != r.offset && !r.mayRepeat:
		return nil, violated(ruleFalse, "%v is read at offset %d", r, s.offset)
	}
	return r, nil
}

func offsetsOf(read []sighting) (offsets []int64) {
	for _, s := range read {
		offsets = append(offsets, s.offset)
	}
	return offsets
}

func (p *partition) withKey(key string) []*record {
	return slices.DeleteFunc(slices.Clone(p.records), func(r *record) bool { return r.key != key })
}

// judge compares everything that a read_committed consumer got from the partition with the model.
func (p *partition) judge(read []sighting, v viewpoint, excuses *tally) *violation {
	seen := map[*record]bool{}
	newest := map[string]*record{}
	previous := int64(-1)
	for _, s := range read {
		r, wrong := p.identify(s)
		if wrong != nil {
			return wrong
		}
		if s.offset <= previous {
			return violated(ruleFalse, "offset %d is read after offset %d", s.offset, previous)
		}
		if s.offset != r.offset {
			excuses.add(excuseRepeat)
		}
		seen[r] = true
		newest[r.key] = r
		previous = s.offset
	}
	owed := p.owed(v)
	if len(owed) == 0 {
		excuses.add(excuseNothingOwed)
	}
	if missing := slices.DeleteFunc(slices.Clone(owed), func(r *record) bool { return seen[r] }); len(missing) > 0 {
		return violated(ruleLost, "%d of %d are missing, from %v to %v", len(missing), len(owed), missing[0], missing[len(missing)-1])
	}
	stableEnd := p.stableEnd()
	for _, r := range p.records {
		if r.outcome != committed || r.offset >= stableEnd || seen[r] {
			continue
		}
		if r.neverAt == v.site {
			excuses.add(excuseHistory)
		}
		// Retention and trims remove only the start of a log. An archive has gaps where its source was faster.
		inGap := len(read) > 0 && r.offset > read[0].offset && !r.compacted
		if inGap {
			excuses.add(excuseGap)
		}
		if v.gaps && r.expired {
			continue
		}
		if inGap && !v.archive {
			return violated(ruleLost, "%v is missing, although the log still has the offsets %v. The key's records are %v",
				r, offsetsOf(read), p.withKey(r.key))
		}
		// Whatever removes a record has first removed the earlier ones of its key.
		if last := newest[r.key]; last != nil && r.offset > last.offset {
			return violated(ruleKeyReturns, "the key ends with %v, although %v came after it", last, r)
		}
	}
	return nil
}

// values returns the id of each key's current value.
func (p *partition) values(read []sighting) map[string]int {
	values := map[string]int{}
	for _, s := range read {
		if r := p.find(s.id); r.tombstone {
			delete(values, r.key)
		} else {
			values[r.key] = r.id
		}
	}
	return values
}
