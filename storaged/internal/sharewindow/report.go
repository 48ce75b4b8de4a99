package sharewindow

import (
	"time"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/sharestate"
)

// Report describes the records that have been delivered and are not finished.
func (w *Window) Report(now time.Duration) report.QueuePartition {
	out := report.QueuePartition{StartOffset: w.start, EndOffset: w.end}
	for _, r := range w.runs {
		row := report.QueueRange{FirstOffset: r.first, LastOffset: r.last, Deliveries: r.count}
		switch {
		case r.state == sharestate.Acquired:
			row.State = report.QueueLocked
			row.Member = r.owner.Member
			row.LockSeconds = max(0, r.deadline-now).Seconds()
			out.Locked += r.size()
		case r.state == sharestate.Archiving:
			row.State = report.QueueDeadLetter
			out.DeadLetters += r.size()
		case r.state == sharestate.Available && r.count > 0:
			row.State = report.QueueWaiting
			row.RetrySeconds = max(0, r.deadline-now).Seconds()
			out.Waiting += r.size()
		default:
			continue
		}
		if len(out.Ranges) < report.MaxQueueRanges {
			out.Ranges = append(out.Ranges, row)
		} else {
			out.OmittedRanges++
		}
	}
	return out
}
