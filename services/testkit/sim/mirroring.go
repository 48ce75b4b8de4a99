package sim

import (
	"fmt"
	"time"

	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/storaged/simulation"
)

const linkName = "link"

// mirroring models the mirroring service and the operator, with the real rules of controllers and nodes behind them.
type mirroring struct {
	sources []*source
	// truncations is how many of a thousand events at a source are unclean elections.
	truncations int
	// followsStart is false where the mirror keeps records longer than its source.
	followsStart bool
	// failoverAt is the number of events after which the operator fails over; 0 for a promotion when all is healed.
	failoverAt int
	// ends are the first answers of EndMirror.
	ends map[int32]*simulation.MirrorEnd
}

// change asks the controller once. Whoever wants it asks again until the metadata shows it.
func (w *World) change(c *client, change mirror.Change) {
	if change.Link == nil {
		change.Topic = topicName
	}
	w.request(&c.process, mirror.Request(false, change), ignore)
}

// createMirror takes the place of createTopic.
func (w *World) createMirror(configs map[string]string) {
	switch image := w.quorum.image; {
	case image.TopicByName(topicName) != nil:
		return
	case image.Mirrors().Link(linkName) == nil:
		w.change(w.admin, mirror.Change{Action: mirror.CreateLink, Link: &mirror.Link{
			Name: linkName, Source: []string{"source:9092"}, Topics: mirror.Selection{Include: []string{topicName}}, StartMs: mirror.Earliest,
			ReplicationFactor: replicationFactor, Configs: configs,
		}})
	default:
		w.change(w.admin, mirror.Change{Action: mirror.Follow, LinkName: linkName, PartitionCount: int32(w.shape.partitions)})
	}
	w.after(time.Second, func() { w.createMirror(configs) })
}

// beginMirroring starts the sources, and two instances that both copy every partition.
func (w *World) beginMirroring() {
	m := &w.mirroring
	m.truncations = pick(w, []int{0, 12})
	m.followsStart = w.chance(50)
	m.ends = map[int32]*simulation.MirrorEnd{}
	if w.chance(60) {
		m.failoverAt = w.report.Events + w.events()/2 + w.draw(w.events()/3)
	}
	for _, k := range w.keys() {
		s := &source{key: k, epochs: []kafka.EpochStart{{Epoch: int32(w.draw(5))}}}
		if w.chance(30) {
			s.start = int64(w.draw(20))
			s.end = s.start
		}
		m.sources = append(m.sources, s)
		w.grow(s)
	}
	for i := range 2 {
		c := w.newClient("copier %d", i+1)
		c.repeats = true
		w.launch(c)
		for _, s := range m.sources {
			w.copySource(c, s)
		}
		w.endMirror(c)
	}
}

// copySource finds out where the mirror ends, and then does the next step.
func (w *World) copySource(c *client, s *source) {
	again := func() { w.copySource(c, s) }
	w.later(&c.process, w.between(20*time.Millisecond, 400*time.Millisecond), func() {
		to, _ := w.leader(c, s.key)
		state := c.image.Mirrors().Topic(s.key.TopicID)
		if !state.IsMirror() {
			return
		}
		if to == nil {
			again()
			return
		}
		offset := c.image.Offset()
		w.call(&c.process, &to.process, requestTimeout, func(answer func(func())) {
			log := to.core.DescribeMirror(s.key)
			current := to.core.AppliedOffset() >= offset
			answer(func() {
				if errcode.Code(log.GetErrorCode()) != errcode.None || !current || w.repair(c, s, state.Partitions[s.key.Partition], log) {
					again()
					return
				}
				w.appendFromSource(c, s, to, log, max(log.GetEndOffset(), state.Partitions[s.key.Partition].StartOffset), again)
			})
		}, again)
	})
}

// repair stops a partition that cannot go on, and resyncs it as an operator would. It reports whether there was anything to do.
func (w *World) repair(c *client, s *source, state mirror.Partition, log *simulation.MirrorLog) bool {
	p := mirror.PartitionChange{Number: s.key.Partition, SourceEpoch: s.epoch()}
	action := mirror.Resync
	common := s.commonEnd(log)
	switch {
	case state.CutOffset != nil:
		if log.GetEndOffset() > *state.CutOffset {
			return true
		}
		action = mirror.ConfirmCut
		p.CutOffset = state.CutOffset
	case common < log.GetEndOffset():
		p.Stop = &mirror.Stop{Reason: mirror.Diverged}
		p.CutOffset = &common
	case max(log.GetEndOffset(), state.StartOffset) < s.start && log.GetStartOffset() < log.GetEndOffset():
		p.Stop = &mirror.Stop{Reason: mirror.Overtaken}
		p.StartOffset = s.start
	case state.Stop == nil:
		return false
	}
	if action == mirror.Resync && state.Stop == nil {
		action = mirror.StopPartitions
	}
	w.note("%s asks for %s of partition %d, which ends at %d and has %d in common", c.name, action, p.Number, log.GetEndOffset(), common)
	w.change(c, mirror.Change{Action: action, Partitions: []mirror.PartitionChange{p}})
	return true
}

func (w *World) appendFromSource(c *client, s *source, to *node, log *simulation.MirrorLog, from int64, again func()) {
	from = max(from, s.start)
	records, next := s.read(from, 1+w.draw(8))
	p := storage.PartitionAppend{TopicID: s.key.TopicID, Partition: s.key.Partition, EndOffset: log.GetEndOffset()}
	empty := log.GetStartOffset() == log.GetEndOffset()
	if records == nil && (empty || s.epochAt(s.end-1) == log.GetLastEpoch()) {
		p.SkipTo = s.end
		next = s.end
	}
	if w.mirroring.followsStart {
		p.StartOffset = s.start
	}
	if t := w.checker.truth(s.key); empty {
		t.deleted = max(t.deleted, p.SkipTo, from)
	} else {
		t.deleted = max(t.deleted, p.StartOffset)
	}
	w.call(&c.process, &to.process, requestTimeout, func(answer func(func())) {
		p.Records = mem.BufferSlice{mem.SliceBuffer(records)}
		w.use(to, func() {
			to.core.AppendMirrored(p, func(res storage.PartitionAppendResult) {
				w.checker.look(w, to)
				w.note("%s answers the copy of offsets %d to %d of partition %d: %s %s", to.name, p.EndOffset, next, s.key.Partition, res.Error.Name(), res.ErrorMessage)
				if res.Error == errcode.None {
					w.checker.copiedBy(w, to, s.key, records)
				}
				answer(func() {
					w.copied(c, s, &res)
					again()
				})
			})
		})
	}, again)
}

func (w *World) copied(c *client, s *source, res *storage.PartitionAppendResult) {
	switch res.Error {
	case errcode.FencedLeaderEpoch:
		w.change(c, mirror.Change{Action: mirror.RaiseEpochs, Partitions: []mirror.PartitionChange{{Number: s.key.Partition, SourceEpoch: s.epoch()}}})
	case errcode.None, errcode.OffsetOutOfRange, errcode.PolicyViolation, errcode.InvalidRecord:
		// An append that was delayed may have an older epoch than a log that was cut and filled again.
	default:
		if !isRetriable(res.Error) {
			w.fail("%s: a copy to partition %d was refused with %s: %s", c.name, s.key.Partition, res.Error.Name(), res.ErrorMessage)
		}
	}
}

// endMirror takes the topic to its failover or its promotion. It goes on asking EndMirror, whose answer must stay the same.
func (w *World) endMirror(c *client) {
	w.later(&c.process, w.between(50*time.Millisecond, 500*time.Millisecond), func() {
		m := &w.mirroring
		switch state := c.image.Mirrors().Topic(m.sources[0].key.TopicID); {
		case !state.IsMirror():
			w.askEnd(c, pick(w, m.sources).key)
			if state.State == mirror.Sealed && len(m.ends) == len(m.sources) {
				w.change(c, w.finishChange())
			}
		case m.failoverAt > 0 && w.report.Events >= m.failoverAt:
			w.change(c, mirror.Change{Action: mirror.FailOver})
		case m.failoverAt > 0 || !w.healed:
		case state.State != mirror.Promoting:
			w.change(c, mirror.Change{Action: mirror.Promote})
		case w.uncopied() == "":
			w.change(c, mirror.Change{Action: mirror.Seal})
		}
		w.endMirror(c)
	})
}

func (w *World) askEnd(c *client, k kafka.TopicIDPartition) {
	if to, _ := w.leader(c, k); to != nil {
		w.send(&c.process, &to.process, func() {
			var end *simulation.MirrorEnd
			w.use(to, func() { end = to.core.EndMirror(k) })
			if to.up && errcode.Code(end.GetErrorCode()) == errcode.None {
				w.checkEnd(to, k, end)
			}
		}, nil)
	}
}

func (w *World) finishChange() mirror.Change {
	change := mirror.Change{Action: mirror.Finish}
	for number := range int32(len(w.mirroring.ends)) {
		p := mirror.PartitionChange{Number: number}
		end := w.mirroring.ends[number]
		p.End = &mirror.End{Offset: end.GetOffset(), Epoch: end.GetEpoch()}
		change.Partitions = append(change.Partitions, p)
	}
	return change
}

// mirrorMissing says what is still missing until the mirror has ended; empty for nothing.
func (w *World) mirrorMissing() string {
	for _, s := range w.mirroring.sources {
		if state := w.quorum.image.Mirrors().Topic(s.key.TopicID); state.IsMirror() || state.HoldsClients() {
			return fmt.Sprintf("the topic is %s: %s", state.State, w.uncopied())
		}
		for _, id := range w.quorum.image.Partition(s.key.TopicID, s.key.Partition).Replicas {
			if r, _ := w.nodeOf(id).core.State(s.key); r.LastStable < r.HighWatermark {
				return fmt.Sprintf("partition %d has the last stable offset %d of %d on node %d", s.key.Partition, r.LastStable, r.HighWatermark, id)
			}
		}
	}
	return ""
}
