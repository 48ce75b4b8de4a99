package passes

import (
	"iter"
	"time"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/tiering/internal/keeper"
)

// Progress is what the passes over a partition have come to.
type Progress struct {
	Topic string
	// Due is when the next pass begins, and Ended when the last one ended.
	Due, Ended time.Time
	// Running is set during a pass or a repair.
	Running  bool
	Failures int
	// Lag is what the last pass found, or what was measured since while the next one waited.
	Lag keeper.Lag
}

// Measured reports whether Lag says anything. It is zero until a pass has got as far as counting.
func (p Progress) Measured() bool {
	hasSucceeded := !p.Ended.IsZero() && p.Failures == 0
	return hasSucceeded || p.Lag != keeper.Lag{}
}

// task tracks the sequential passes over one partition. The scheduler's mutex guards it.
type task struct {
	Progress
	// done is closed when the running pass or repair ends. repairs counts those that wait for it; they go before the next pass.
	done    chan struct{}
	repairs int
	// changed says that the topic, its configs or the leader have changed since the pass in progress began.
	changed bool
	// passGoesFirst is set from a step of a round of compaction until the next pass, so that a round's steps cannot keep a due pass
	// waiting.
	passGoesFirst bool
	measured      time.Time
	// listed counts what the shard has of the partition, until that is measured. It is nil for nothing.
	listed *keeper.Lag
}

// Of returns the progress of a partition; it is zero if this instance does not manage that.
func (s *Scheduler) Of(p kafka.TopicIDPartition) Progress {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t := s.tasks[p]; t != nil {
		return t.Progress
	}
	return Progress{}
}

// All yields the managed partitions. It holds the mutex, so the loop's body must not call the scheduler.
func (s *Scheduler) All() iter.Seq2[kafka.TopicIDPartition, Progress] {
	return func(yield func(kafka.TopicIDPartition, Progress) bool) {
		s.mu.Lock()
		defer s.mu.Unlock()
		for p, t := range s.tasks {
			if !yield(p, t.Progress) {
				return
			}
		}
	}
}

// Stored visits the counts of each partition's remote segments, and returns the shards whose partitions those are. It does not wait
// for a first pass, which can be far back in the queue. It holds the mutex, as All does.
func (s *Scheduler) Stored(visit func(topic string, counted *keeper.Lag)) (shards []int32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.tasks {
		if t.Measured() {
			visit(t.Topic, &t.Lag)
		} else if t.listed != nil {
			visit(t.Topic, t.listed)
		}
	}
	return s.listedShards
}

// Len returns the number of managed partitions.
func (s *Scheduler) Len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.tasks)
}

// outdated reports whether something has changed since a pass began.
func (s *Scheduler) outdated(t *task) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return t.changed
}

// forgetTasks drops the tasks of partitions that this instance no longer owns.
func (s *Scheduler) forgetTasks(jobs []Job) {
	ours := make(map[kafka.TopicIDPartition]bool, len(jobs))
	for _, j := range jobs {
		ours[j.Partition] = true
	}
	forgotten := false
	for p, t := range s.tasks {
		if !ours[p] && !t.Running && t.repairs == 0 {
			delete(s.tasks, p)
			delete(s.turns, t.Topic)
			forgotten = true
		}
	}
	if forgotten {
		s.dropUnwantedMetrics()
	}
}
