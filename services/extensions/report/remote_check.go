package report

import (
	"fmt"
	"time"
)

// RemoteCheck is what tiering's continuous check knows of a partition's objects.
type RemoteCheck struct {
	// Ended is when a check last had an answer for every object; zero if none has since the instance got the partition.
	Ended time.Time `json:"ended,omitzero"`
	// Overdue means that no check has ended for much longer than remote.log.check.interval.ms.
	Overdue bool `json:"overdue,omitempty"`
	// Unchecked says what the last attempt could not check. Only the cluster's operators see it.
	Unchecked string        `json:"unchecked,omitempty"`
	Faults    []RemoteFault `json:"faults,omitempty"`
	// Repaired counts the objects that were replaced since the last day without a repair.
	Repaired int `json:"repaired,omitempty"`
	// LostAgain means that the store has also lost what a repair had uploaded.
	LostAgain bool `json:"lost_again,omitempty"`
	// RepairFailure is why the last repair has failed. Only the cluster's operators see it.
	RepairFailure string `json:"repair_failure,omitempty"`
}

// FaultKind is what is wrong with an object.
type FaultKind string

// The kinds of faults. A truncated object is damaged. An unreadable one is refused by the store, as after its key was revoked.
const (
	ObjectMissing    FaultKind = "missing"
	ObjectDamaged    FaultKind = "damaged"
	ObjectArchived   FaultKind = "archived"
	ObjectUnreadable FaultKind = "unreadable"
)

// IsLoss reports whether the store no longer has the object's bytes.
func (k FaultKind) IsLoss() bool { return k == ObjectMissing || k == ObjectDamaged }

// RemoteFault is a range of remote segments with the same fault. In a partition with many faults it may include intact segments.
type RemoteFault struct {
	Kind FaultKind `json:"kind"`
	// Segments counts the affected segments, and Segment is the id of the first, or of their index object.
	Segments    int    `json:"segments"`
	Segment     string `json:"segment"`
	FirstOffset int64  `json:"first_offset"`
	LastOffset  int64  `json:"last_offset"`
	// AfterMs is the largest timestamp of the segment before, and UntilMs that of the range. Each is 0 if there is none.
	AfterMs int64 `json:"after_ms,omitempty"`
	UntilMs int64 `json:"until_ms,omitempty"`
	// Oldest means that the range begins with the partition's oldest segment.
	Oldest bool `json:"oldest,omitempty"`
	// Index means that the fault is that of the segments' index object.
	Index bool `json:"index,omitempty"`
	// Local means that a replica still has the records.
	Local bool `json:"local,omitempty"`
	// PointsOnly means that the segments have left the log, and that only recovery points need them.
	PointsOnly bool `json:"points_only,omitempty"`
	// Failure is the store's answer for the first object. Only the cluster's operators see it.
	Failure string `json:"failure,omitempty"`
}

// Overlaps reports whether the range has one of the offsets from first to last.
func (f RemoteFault) Overlaps(first, last int64) bool {
	return f.FirstOffset <= last && first <= f.LastOffset
}

// String names the offsets, their times and the fault.
func (f RemoteFault) String() string {
	stamp := func(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }
	text := fmt.Sprintf("offsets %d-%d", f.FirstOffset, f.LastOffset)
	if f.AfterMs > 0 && f.AfterMs <= f.UntilMs {
		text += " from " + stamp(f.AfterMs)
	}
	if f.UntilMs > 0 {
		text += " until " + stamp(f.UntilMs)
	}
	switch {
	case f.Index:
		return fmt.Sprintf("%s: the index object %s is %s", text, f.Segment, f.Kind)
	case f.Segments == 1:
		return fmt.Sprintf("%s: the segment %s is %s", text, f.Segment, f.Kind)
	}
	return fmt.Sprintf("%s: %d segments are %s, beginning with %s", text, f.Segments, f.Kind, f.Segment)
}

// CheckSummary sums up the checks of the partitions that have remote segments.
type CheckSummary struct {
	// Checked counts the partitions with a check that has ended, and Oldest is the earliest of their last checks.
	Checked int       `json:"checked"`
	Oldest  time.Time `json:"oldest,omitzero"`
	// Unchecked counts the partitions that have had no check yet, or whose last one has left something out.
	Unchecked int `json:"unchecked"`
	// Faulty counts the partitions with a fault.
	Faulty int `json:"faulty"`
}

// SummarizeChecks sums up the rows of the report Tiering.
func SummarizeChecks(tiers []TierState) (s CheckSummary) {
	for _, t := range tiers {
		if len(t.Check.Faults) > 0 {
			s.Faulty++
		}
		switch {
		case t.RemoteSegments+t.DeleteLagSegments == 0:
		case t.Check.Ended.IsZero() || t.Check.Unchecked != "":
			s.Unchecked++
		default:
			s.Checked++
			if s.Oldest.IsZero() || t.Check.Ended.Before(s.Oldest) {
				s.Oldest = t.Check.Ended
			}
		}
	}
	return s
}

// String is empty if no partition has remote segments.
func (s CheckSummary) String() string {
	if s == (CheckSummary{}) {
		return ""
	}
	text := fmt.Sprintf("%d of %d partitions checked", s.Checked, s.Checked+s.Unchecked)
	if s.Checked > 0 {
		text += " since " + s.Oldest.UTC().Format(time.RFC3339)
	}
	return fmt.Sprintf("%s, %d with faults", text, s.Faulty)
}
