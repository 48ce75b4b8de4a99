package inspect

import (
	"maps"
	"slices"
	"time"

	"chancery.example/chancery.git/services/base/backoff"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/uuid"
)

const (
	// maxRanges and maxSuspects bound what is kept of a partition, however much of it is lost.
	maxRanges   = 16
	maxSuspects = 256
	// trustTime is how long a segment that was read whole is not suspected again.
	trustTime = 10 * time.Minute
	// minGrace is how late a check may always be.
	minGrace = 5 * time.Minute
	day      = 24 * time.Hour
)

// Schedule is when a partition is checked.
type Schedule struct {
	// Interval is the length of a round. Phase is the partition's place in each, which is the same for all instances.
	Interval, Phase time.Duration
	// Retry spaces the checks while something is wrong, and the repairs while the store loses what they upload.
	Retry backoff.Policy
}

func (s Schedule) round(now time.Time) int64 { return now.Add(-s.Phase).UnixNano() / int64(s.Interval) }

// untilNext returns the time until the partition's next round.
func (s Schedule) untilNext(now time.Time) time.Duration {
	return s.Interval - time.Duration(now.Add(-s.Phase).UnixNano())%s.Interval
}

// Plan is what one check reads beside the listing.
type Plan struct {
	Round, RoundsPerDay uint64
	// SampleBytes is the partition's share of the round's sample.
	SampleBytes float64
	// Suspects are the segments in which a read has found a fault, and where.
	Suspects map[uuid.UUID]Part
	// Thorough is for a caller that may give segments up: a read confirms each loss, and no lack of answers ends the check.
	Thorough bool
	// ReadsAll reads every byte, in every storage class.
	ReadsAll bool
}

// State is what the continuous check knows of one partition's objects: the faults, the suspects that reads have named, and when the next
// check is due. Its owner calls Begin and End around each check, and Repaired after the repairs that End asks for. It is pure, and lives
// only in memory.
type State struct {
	schedule Schedule
	due      time.Time
	// since is when the instance got the partition, or when the last check has ended.
	since time.Time
	// sampled is the last round that has had its sample, and troubled counts the checks in a row with a fault or without an answer.
	sampled  uint64
	troubled int
	known    report.RemoteCheck

	suspects map[uuid.UUID]Part
	// trusted has the segments that a check has read whole, with the time until which they are not suspected again.
	trusted map[uuid.UUID]time.Time

	// repaired are the offsets that the last repair has uploaded, and relapses counts the repairs in a row of such offsets.
	repaired   []report.RemoteFault
	repairedAt time.Time
	relapses   int
}

// NewState returns the state of a partition whose first check is due after a pause.
func NewState(s Schedule, now time.Time, pause time.Duration) *State {
	return &State{schedule: s, since: now, due: now.Add(pause), suspects: map[uuid.UUID]Part{}, trusted: map[uuid.UUID]time.Time{}}
}

// Due returns when the next check should begin.
func (s *State) Due() time.Time { return s.due }

// CheckBy brings the next check forward. The zero time puts it before all others.
func (s *State) CheckBy(t time.Time) {
	if t.Before(s.due) {
		s.due = t
	}
}

// Suspect lets the next check read a part of a segment. It reports whether that is news: the segment is no suspect yet, and no
// check has just found it intact.
func (s *State) Suspect(now time.Time, id uuid.UUID, part Part) bool {
	_, known := s.suspects[id]
	if known || len(s.suspects) >= 2*maxSuspects || part == Whole && now.Before(s.trusted[id]) {
		return false
	}
	s.suspects[id] = part
	return true
}

// Suspects returns the segments in which a read has found a fault, and where.
func (s *State) Suspects() map[uuid.UUID]Part { return maps.Clone(s.suspects) }

// FaultAt returns the known fault of an offset of the log.
func (s *State) FaultAt(offset int64) (report.RemoteFault, bool) {
	for _, f := range slices.Backward(s.known.Faults) {
		if !f.PointsOnly && f.Overlaps(offset, offset) {
			return f, true
		}
	}
	return report.RemoteFault{}, false
}

// Begin starts a check. Only the first of each round reads the sample.
func (s *State) Begin(now time.Time, sampleBytes float64) Plan {
	s.due = now.Add(s.schedule.untilNext(now))
	plan := Plan{Round: uint64(s.schedule.round(now)), RoundsPerDay: uint64(day / s.schedule.Interval), Suspects: s.Suspects()}
	if plan.Round != s.sampled {
		plan.SampleBytes = sampleBytes
	}
	return plan
}

// End takes the result of a check, and returns what to repair now.
func (s *State) End(now time.Time, plan Plan, r Result) []Finding {
	faults := rangesOf(r.Findings)
	if r.Unchecked == nil {
		s.since = now
		s.sampled = plan.Round
		s.known.Ended = now
		s.known.Unchecked = ""
		s.clear(now, plan.Suspects)
	} else {
		// Without an answer, what was wrong before is still wrong.
		s.known.Unchecked = r.Unchecked.Error()
		for _, f := range s.known.Faults {
			if !overlaps(faults, f) && len(faults) < 2*maxRanges {
				faults = append(faults, f)
			}
		}
	}
	s.known.Faults = faults
	for _, f := range r.Findings {
		if f.Hidden && len(s.suspects) < maxSuspects { // As many places stay free for what reads find.
			delete(s.trusted, f.Entry.ID)
			s.Suspect(now, f.Entry.ID, f.Part)
		}
	}
	if len(faults) == 0 && r.Unchecked == nil {
		s.troubled = 0
		s.known.LostAgain = false
		s.known.RepairFailure = ""
		return nil
	}
	s.troubled++
	s.CheckBy(now.Add(s.schedule.Retry.Delay(s.troubled)))
	return s.repairsDue(now, r.Findings)
}

// clear forgets the suspects that a check has read. Those that were named meanwhile stay.
func (s *State) clear(now time.Time, read map[uuid.UUID]Part) {
	maps.DeleteFunc(s.trusted, func(_ uuid.UUID, until time.Time) bool { return !now.Before(until) })
	for id, part := range read {
		delete(s.suspects, id)
		if part == Whole {
			s.trusted[id] = now.Add(trustTime)
		}
	}
}

// repairsDue holds all repairs back while the store loses what they upload, as it does under a rule that expires every object.
func (s *State) repairsDue(now time.Time, found []Finding) []Finding {
	due := slices.DeleteFunc(slices.Clone(found), func(f Finding) bool { return !f.Kind.IsLoss() || f.PointsOnly })
	s.known.LostAgain = slices.ContainsFunc(due, func(f Finding) bool { return (f.Local || f.Index) && overlaps(s.repaired, f.RemoteFault) })
	next := s.repairedAt.Add(s.schedule.Retry.Delay(s.relapses + 1))
	if s.known.LostAgain && now.Before(next) {
		s.CheckBy(next)
		return nil
	}
	return due
}

// Repaired takes the outcome of the repairs that End has asked for. Only the next check says that their faults are gone.
func (s *State) Repaired(now time.Time, done []Finding, failure error) {
	s.known.RepairFailure = ""
	if failure != nil {
		s.known.RepairFailure = failure.Error()
	}
	if len(done) == 0 {
		return
	}
	s.relapses++
	if !s.known.LostAgain {
		s.relapses = 0
	}
	s.known.Repaired = s.Report(now).Repaired + len(done)
	s.repaired = rangesOf(done)
	s.repairedAt = now
	s.CheckBy(time.Time{})
}

// Report returns what the operator is told.
func (s *State) Report(now time.Time) report.RemoteCheck {
	r := s.known
	r.Overdue = now.Sub(s.since) > s.schedule.Interval+max(s.schedule.Interval/2, minGrace)
	if now.Sub(s.repairedAt) > day {
		r.Repaired = 0
	}
	return r
}

// overlaps reports whether one of some faults is about the same objects as another.
func overlaps(faults []report.RemoteFault, f report.RemoteFault) bool {
	return slices.ContainsFunc(faults, func(other report.RemoteFault) bool {
		return other.Index == f.Index && other.PointsOnly == f.PointsOnly && other.Overlaps(f.FirstOffset, f.LastOffset)
	})
}

// rangesOf joins neighbors with the same fault. Beyond maxRanges it also joins those with intact segments between them.
func rangesOf(found []Finding) (ranges []report.RemoteFault) {
	lastOf := map[report.RemoteFault]int{}
	for _, f := range found {
		class := report.RemoteFault{Kind: f.Kind, Index: f.Index, Local: f.Local, PointsOnly: f.PointsOnly}
		i, seen := lastOf[class]
		if !seen || len(ranges) < maxRanges && (f.Index || f.FirstOffset > ranges[i].LastOffset+1) {
			lastOf[class] = len(ranges)
			ranges = append(ranges, f.RemoteFault)
			continue
		}
		r := &ranges[i]
		r.Segments += f.Segments
		r.LastOffset = max(r.LastOffset, f.LastOffset)
		r.UntilMs = max(r.UntilMs, f.UntilMs)
	}
	return ranges
}
