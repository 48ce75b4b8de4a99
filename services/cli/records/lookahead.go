package records

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/admin/replay"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/cli/output"
)

// Input that names partitions or timestamps, or that must fit a schema, is held back until it ends, or has reached one of these bounds. A pipe may never end.
const (
	lookaheadBytes = 256 << 20
	lookaheadTime  = 10 * time.Second
	// lookaheadRecordBytes is the memory of a record beside its contents.
	lookaheadRecordBytes = 256
)

// lookahead stands between the input of 'chancery produce' and the producer. Records that were saved from another topic may not fit
// this one: their partitions may not exist, or their timestamps may be past its retention. A failure halfway would leave a part of them
// sent. So lookahead holds such records back, checks them all together, and then sends all or none. Beyond its bounds, and for plain
// input, it checks and sends each record by itself.
type lookahead struct {
	replayFlags
	// partition is that of a record whose input names none.
	partition int32
	// holdsAll is set to hold back records without partitions and timestamps too.
	holdsAll    bool
	destination *replay.Destination
	send        func(line int64, r *kgo.Record)
	// stop ends the reading if the check fails while it waits for input.
	stop func(error)

	mu    sync.Mutex
	held  []numberedRecord
	bytes int
	timer *time.Timer
	// passed is set once records go straight through; err once none will.
	passed bool
	err    error
}

type numberedRecord struct {
	line int64
	*kgo.Record
}

// add takes the next record. The first record decides whether any are held back: that is so if it has a timestamp or a partition of its
// own, or with holdsAll. The timer is set from then on.
func (l *lookahead) add(line int64, r *kgo.Record) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	replayed := !r.Timestamp.IsZero() || r.Partition != l.partition
	switch {
	case l.err != nil:
	case l.passed || l.timer == nil && !replayed && !l.holdsAll:
		if trouble := l.check(r); trouble != "" {
			return fmt.Errorf("line %d %s; the lines before it were sent, so sending them again would repeat them", line, l.destination.Explain(trouble))
		}
		l.passed = true
		l.send(line, r)
	default:
		if l.timer == nil {
			l.timer = time.AfterFunc(lookaheadTime, func() {
				if err := l.release(); err != nil {
					l.stop(err)
				}
			})
		}
		l.held = append(l.held, numberedRecord{line, r})
		l.bytes += browse.NewRecord(r, nil).Size() + lookaheadRecordBytes
		if l.bytes >= lookaheadBytes {
			l.releaseLocked()
		}
	}
	return l.err
}

// check returns why a record should not be sent. An expired one passes if the user has asked to keep the timestamps. Unless records are
// held back, a missing key is left to the cluster, whose refusal has its own advice.
func (l *lookahead) check(r *kgo.Record) replay.Trouble {
	trouble := l.destination.Check(r, time.Now())
	if trouble == replay.Expired && l.timestamps == timestampsKeep || trouble == replay.NoKey && l.timer == nil {
		return ""
	}
	return trouble
}

// release sends what is held back, or nothing.
func (l *lookahead) release() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.releaseLocked()
	return l.err
}

// discard drops what is held back, and reports whether there was any.
func (l *lookahead) discard() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	held := len(l.held) > 0
	l.held = nil
	l.releaseLocked()
	return held
}

func (l *lookahead) releaseLocked() {
	if l.timer != nil {
		l.timer.Stop()
	}
	if l.err == nil {
		l.err = l.checkHeld()
	}
	for i := 0; l.err == nil && i < len(l.held); i++ {
		l.send(l.held[i].line, l.held[i].Record)
	}
	l.held = nil
	l.passed = true
}

// produceRemedy is remedy for a command that has no filter.
func produceRemedy(t replay.Trouble) string {
	if t == replay.NoKey {
		return "Give them a key, such as with --key or --key-separator."
	}
	return remedy(t)
}

// checkHeld checks all held records, and returns one error for each kind of trouble. It also refuses records from a topic with fewer
// partitions, if this topic's producers would put the same keys into other partitions.
func (l *lookahead) checkHeld() error {
	var troubles []replay.Trouble
	records := map[replay.Trouble]int{}
	firstLine := map[replay.Trouble]int64{}
	var census replay.KeyCensus
	width := 0
	for _, r := range l.held {
		if trouble := l.check(r.Record); trouble != "" {
			records[trouble]++
			if records[trouble] == 1 {
				troubles = append(troubles, trouble)
				firstLine[trouble] = r.line
			}
		}
		// Only consume's output has a topic. Partitions that were written by hand are meant.
		if r.Topic != "" && r.Partition != browse.AnyPartition {
			census.Add(r.Key, r.Partition, l.destination.Partitions)
			width = max(width, int(r.Partition)+1)
		}
	}
	errs := output.Map(troubles, func(t replay.Trouble) error {
		return fmt.Errorf("%s, first in line %d, %s. %s", phrase.Count(records[t], "record"), firstLine[t], l.destination.Explain(t), produceRemedy(t))
	})
	if _, fits := census.Placement(); !fits && width < l.destination.Partitions && !l.keepPartitions {
		errs = append(errs, fmt.Errorf("the input has %s and topic %q has %d, so its producers would put the same keys elsewhere; "+
			"add --repartition to place the records by their keys, or --keep-partitions", phrase.Count(width, "partition"), l.destination.Topic, l.destination.Partitions))
	}
	if len(errs) > 0 {
		errs = append(errs, errors.New("nothing was sent"))
	}
	return errors.Join(errs...)
}
