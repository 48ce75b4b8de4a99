package share

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/base/backoff"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/sharestate"
	"chancery.example/chancery.git/storaged/internal/replica"
	"chancery.example/chancery.git/storaged/internal/sharewindow"
)

// This file loads and stores a share-partition's state, which the share coordinator keeps. Two epochs fence stale writers. The leader
// epoch is stored when a leader reads the state, which shuts out earlier leaders. The state epoch rises when the state is reset.

const (
	// A lasting failure is logged at the attempt firstWarning, and then every warningPeriod attempts.
	firstWarning  = 5
	warningPeriod = 60

	latestTimestamp = -1
)

var retryBackoff = backoff.Policy{Base: 20 * time.Millisecond, Max: time.Second}

// errMirrorEnds delays the loading of a share-partition while its topic's mirror ends. The group's start offsets may still be on their
// way from the source cluster, and consumers would repeat records that were finished there. A loaded share-partition goes on.
var errMirrorEnds = errors.New("the topic is a mirror that is ending, and the group's start offsets may not be final")

// backOff waits before another attempt, and returns false if the partition ends meanwhile.
func (p *partition) backOff(attempt int, message string, err error) bool {
	if attempt%warningPeriod == firstWarning {
		p.logger.Warn(message, "error", err)
	}
	return lifecycle.Sleep(p.ctx, backoff.Jitter(retryBackoff.Delay(attempt+1))) == nil
}

func (p *partition) callCoordinator(op kmsg.Key, state sharestate.State) (sharestate.State, error) {
	if err := p.ctx.Err(); err != nil {
		return state, err
	}
	state.LeaderEpoch = p.leaderEpoch
	result := p.manager.config.States.Do(p.ctx, op, p.group.id, []sharestate.Entry{{TopicIDPartition: p.replica.Key(), State: state}})[0]
	return result.State, result.Err
}

// fatal returns what clients are told about an error that ends the partition, or nil if it is worth retrying. The codes are among
// those that Java's share consumer survives.
func fatal(err error) error {
	switch errcode.Of(err) {
	case errcode.FencedLeaderEpoch, errcode.FencedStateEpoch, errcode.NotLeaderOrFollower:
		return errNotLeader
	case errcode.UnknownTopicOrPartition:
		return err
	case errcode.InvalidRequest, errcode.InvalidGroupId: // the group has not initialized the partition, or has deleted it
		return errcode.UnknownServerError.Errorf("%s", errcode.Text(err))
	default:
		return nil
	}
}

// load reads the state. Fetches find no records meanwhile, and wait.
func (p *partition) load() {
	for attempt := 0; ; attempt++ {
		state, err := p.readState()
		if err == nil {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.window = sharewindow.New(p.manager.now(), state, p.limits())
			p.stateEpoch = state.StateEpoch
			p.reconcileLocked()
			return
		}
		if reason := fatal(err); reason != nil {
			p.discard(reason)
			return
		}
		if !p.backOff(attempt, "cannot load a share-partition; retrying", err) {
			return
		}
	}
}

// readState returns the state to begin with. That is the stored one, with two exceptions: a group without a start offset gets one from
// its configs, and a state that covers records which the log has lost is reset.
func (p *partition) readState() (sharestate.State, error) {
	if p.replica.View().Check(p.leaderEpoch, true) != errcode.None {
		return sharestate.State{}, errNotLeader
	}
	if state := p.replica.View().Mirror; state.IsReadOnly() && state.HoldsClients() {
		return sharestate.State{}, errMirrorEnds
	}
	// Only the summary tells which leader wrote the state, and only until this leader has read it.
	summary, err := p.callCoordinator(kmsg.ReadShareGroupStateSummary, sharestate.State{})
	if err != nil {
		return summary, err
	}
	state, err := p.callCoordinator(kmsg.ReadShareGroupState, sharestate.State{})
	if err != nil {
		return state, err
	}
	if state.StartOffset < 0 {
		// The start is stored before anything is delivered. Another leader would resolve "latest" again, and skip records.
		state.StartOffset, err = p.findOffset(p.settings().StartTimestamp(p.manager.config.Clock.Now()))
		if err == nil {
			_, err = p.callCoordinator(kmsg.WriteShareGroupState, state)
		}
		return state, err
	}
	stored := sharewindow.New(p.manager.now(), state, p.limits()).Summary()
	v := p.replica.View()
	if v.Check(p.leaderEpoch, true) != errcode.None {
		return state, errNotLeader
	}
	// validEnd is how far the stored state can reach if the log has lost nothing. A state that an earlier leader wrote cannot cover
	// records of this leader's epoch.
	validEnd := v.LogEnd
	if summary.LeaderEpoch < p.leaderEpoch && summary.StateEpoch == state.StateEpoch {
		validEnd = v.EpochStart
	}
	if stored.EndOffset <= validEnd {
		return state, nil
	}
	// An unclean election has cut the log, and new records reuse offsets that the state calls done. Only a reset takes state back.
	state = sharestate.State{StateEpoch: state.StateEpoch + 1, StartOffset: min(stored.StartOffset, v.EpochStart)}
	p.logger.Warn("share state covers records that the log has lost; resetting it",
		"state_end_offset", stored.EndOffset, "truncated_at", validEnd, "start_offset", state.StartOffset)
	_, err = p.callCoordinator(kmsg.InitializeShareGroupState, state)
	return state, err
}

// findOffset resolves a ListOffsets timestamp in both tiers. If no record is that new, the result is the end of the log.
func (p *partition) findOffset(timestamp int64) (int64, error) {
	find := func(timestamp int64) replica.Offset {
		return p.replica.FindOffset(&storagev1.ListOffsetsRequest{ReplicaId: storage.ConsumerReplicaID},
			&storagev1.ListOffsetsPartition{CurrentLeaderEpoch: p.leaderEpoch, Timestamp: timestamp})
	}
	end := find(latestTimestamp) // first, so that a record appended during the search is not skipped
	found := find(timestamp)
	if found.Code == errcode.None && found.SearchTier {
		ctx, cancel := context.WithTimeout(p.ctx, callTimeout)
		defer cancel()
		key := p.replica.Key()
		remote, err := p.manager.config.Tiering.FindOffset(ctx, &tieringv1.FindOffsetRequest{
			TopicId: key.TopicID[:], Partition: key.Partition, TimestampMs: timestamp,
			LogStartOffset: found.LogStart, LocalLogStartOffset: found.LocalStart, LeaderEpoch: found.CurrentLeaderEpoch,
		})
		if err != nil || remote.GetFound() {
			return remote.GetOffset(), err
		}
	}
	if found.Code == errcode.None && found.Offset < 0 {
		found = end
	}
	return found.Offset, found.Code.Err()
}

// writeState writes until nothing is unsaved. Changes that arrive during one write share the next.
func (p *partition) writeState() {
	metrics := &p.manager.metrics
	p.mu.Lock()
	defer p.mu.Unlock()
	for attempt := 0; p.window.Summary().Unsaved; {
		change := p.window.BeginWrite()
		covered := len(p.acknowledgers)
		change.StateEpoch = p.stateEpoch
		p.mu.Unlock()
		began := time.Now()
		err := p.write(change)
		metrics.writeTime.Observe(time.Since(began))
		retry := err != nil && fatal(err) == nil && p.backOff(attempt, "cannot write share state; retrying", err)
		p.mu.Lock()
		if err == nil {
			attempt = 0
			p.writtenLocked(covered)
			continue
		}
		metrics.failedWrites.Add(1)
		attempt++
		if !retry || p.closed != nil {
			p.closeLocked(cmp.Or(fatal(err), errNotLeader))
			break
		}
	}
	p.endWritingLocked()
}

// writtenLocked notes that a write is durable, and answers the acknowledgers that it covered.
func (p *partition) writtenLocked(covered int) {
	p.window.Written()
	p.reconcileLocked()
	p.answerLocked(covered, nil)
}

func (p *partition) endWritingLocked() {
	p.writing = false
	p.answerLocked(len(p.acknowledgers), p.closed)
	if p.closed != nil {
		p.cancel()
	}
}

// write stores a change. If this node has got a new leader epoch meanwhile, it first reads the state, which is how the coordinator learns
// of an epoch. Otherwise the state would cover records of the new epoch under the old one, which readState takes for a loss of records.
func (p *partition) write(change sharestate.State) error {
	if stored, current := p.leaderEpoch, p.seenEpoch.Load(); current != stored {
		p.leaderEpoch = current
		if _, err := p.callCoordinator(kmsg.ReadShareGroupState, sharestate.State{}); err != nil {
			p.leaderEpoch = stored
			return err
		}
	}
	_, err := p.callCoordinator(kmsg.WriteShareGroupState, change)
	return err
}

// answerLocked gives the n oldest acknowledgers their outcome.
func (p *partition) answerLocked(n int, err error) {
	for _, done := range p.acknowledgers[:n] {
		done <- err
	}
	p.acknowledgers = slices.Delete(p.acknowledgers, 0, n)
}
