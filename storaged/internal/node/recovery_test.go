package node_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

func (b *bucket) FindEnd(_ context.Context, req *tieringv1.FindEndRequest) (*tieringv1.FindEndResponse, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.asked = append(b.asked, req)
	if b.end == nil {
		return nil, errors.New("connection refused")
	}
	return b.end, nil
}

func (h history) answer(end *tieringv1.FindEndResponse) {
	h.store.change(func() { h.store.end = end })
	pass(3 * time.Second)
}

// intactTo returns the answer for a store that has node 1's segments up to an offset.
func (h history) intactTo(t *testing.T, end int64) *tieringv1.FindEndResponse {
	producers, err := h.logOf(1).ProducersAt(end)
	if err != nil {
		t.Fatal(err)
	}
	return &tieringv1.FindEndResponse{EndOffset: remoteEnd, Start: &storagev1.TierDescription{
		LocalLogStartOffset: end, Epochs: storage.ProtoEpochs(h.logOf(1).Epochs()), ProducerSnapshot: producers,
	}}
}

// electUnclean makes the first of some replicas the leader.
func (h history) electUnclean(replicas ...int32) {
	h.elect(h.id, metadata.NoLeader, 1)
	h.commit(h.uncleanElection(replicas...))
	synctest.Wait()
}

func (h history) uncleanElection(replicas ...int32) *metarecord.PartitionChangeRecord {
	change := metarecord.NewPartitionChange(h.id, 0)
	change.Replicas = replicas
	change.Leader = replicas[0]
	change.ISR = replicas[:1]
	change.LeaderRecoveryState = metarecord.Recovering
	return change
}

// electLost leaves the partition to node 2, with a log that replaces a lost one.
func (h history) electLost(t *testing.T) {
	h.stop(1)
	h.electUnclean(1, 2)
	if err := h.logOf(2).Losses().MarkLost(); err != nil {
		t.Fatal(err)
	}
	h.electUnclean(2)
}

// electAdded moves the partition from a dead node to node 2, and elects that with the replicas that are still being added.
func (h history) electAdded(adding []int32) {
	h.stop(1)
	h.elect(h.id, metadata.NoLeader, 1)
	change := metarecord.NewPartitionChange(h.id, 0)
	change.Replicas = []int32{2, 1}
	change.AddingReplicas = []int32{2}
	h.commit(change)
	synctest.Wait()
	change = h.uncleanElection(2, 1)
	change.AddingReplicas = adding
	h.commit(change)
	synctest.Wait()
}

func (h history) accept(losses string) {
	h.commit(&metarecord.ConfigRecord{ResourceType: 4, Name: "log.accepted.losses", Value: &losses})
}

const waits = -1

// wantNext writes a record, and compares its offset.
func (h history) wantNext(t *testing.T, id int32, want int64) {
	t.Helper()
	got := produce(h.node(id), appendRequest(h.id, storage.AcksAll, batch("new")))
	if want == waits && got.Error != errcode.NotLeaderOrFollower || want != waits && (got.Error != errcode.None || got.BaseOffset != want) {
		t.Fatalf("got %+v, want the offset %d", got, want)
	}
}

func TestAnUncleanLeaderOfATieredPartition(t *testing.T) {
	storeAway := &tieringv1.FindEndResponse{EndOffset: remoteEnd, Reason: "the store is away"}
	for name, run := range map[string]func(*testing.T, history){
		"goes on behind the remote segments, and an old disk follows": func(t *testing.T, h history) {
			h.answer(h.intactTo(t, remoteEnd))
			h.electUnclean(2, 1)
			h.awaitISR(t, h.id, 2, 1)
			h.wantNext(t, 2, remoteEnd+1)
			pass(time.Second)
			for _, id := range []int32{1, 2} {
				h.wantAbortedAt(t, id, remoteEnd)
				if l := h.logOf(id); l.LogStartOffset() != 0 || l.LastStableOffset() != remoteEnd+2 {
					t.Errorf("node %d is stable from %d to %d, want 0 to 10", id, l.LogStartOffset(), l.LastStableOffset())
				}
			}
		},
		"waits for the store, also without tiering and after a restart": func(t *testing.T, h history) {
			intact := h.intactTo(t, remoteEnd)
			h.answer(storeAway)
			h.electUnclean(2, 1)
			h.stop(2)
			h.start(2)
			pass(2 * time.Minute)
			h.answer(nil)
			h.wantNext(t, 2, waits)
			if got := h.node(2).Replicas().RecoveringLeaders(); len(got) != 1 || got[0].Offsets.String() != "0-7" {
				t.Errorf("got the report %+v, want a wait for 0-7", got)
			}
			if end := h.logOf(1).LogEndOffset(); end != 10 {
				t.Errorf("the follower ends at %d, want 10", end)
			}
			h.answer(intact)
			h.wantNext(t, 2, remoteEnd+1)
		},
		"gives up only what the operator names": func(t *testing.T, h history) {
			partly := h.intactTo(t, 6)
			h.answer(partly)
			h.electUnclean(2)
			h.accept("a:0:0-0,a:0:7-7,a:0:6-6,a:1:0-9")
			h.answer(partly)
			h.answer(nil)
			h.accept("a:0:6-7")
			h.answer(nil)
			h.answer(storeAway)
			h.wantNext(t, 2, waits)
			h.answer(partly)
			h.wantNext(t, 2, 7)
		},
		"waits a minute for tiering if it has kept its log, even an empty one": func(t *testing.T, h history) {
			h.electUnclean(2)
			pass(58 * time.Second)
			h.wantNext(t, 2, waits)
			pass(4 * time.Second)
			h.wantNext(t, 2, 0)
		},
		"waits for tiering without a limit if it has lost its log, also after a restart": func(t *testing.T, h history) {
			intact := h.intactTo(t, remoteEnd)
			h.electLost(t)
			pass(3 * time.Minute)
			h.stop(2)
			h.start(2)
			pass(3 * time.Minute)
			h.wantNext(t, 2, waits)
			h.answer(intact)
			h.wantNext(t, 2, remoteEnd+1)
		},
		"waits for tiering without a limit if a move has added it, also once that is complete": func(t *testing.T, h history) {
			intact := h.intactTo(t, remoteEnd)
			h.electAdded([]int32{2})
			change := metarecord.NewPartitionChange(h.id, 0)
			change.Replicas = []int32{2}
			change.AddingReplicas = []int32{}
			h.commit(change)
			h.stop(2)
			h.start(2)
			pass(3 * time.Minute)
			h.wantNext(t, 2, waits)
			h.answer(intact)
			h.wantNext(t, 2, remoteEnd+1)
		},
		"waits for tiering without a limit if it hears of its election and of its move's end at once": func(t *testing.T, h history) {
			h.electAdded([]int32{})
			pass(3 * time.Minute)
			h.wantNext(t, 2, waits)
		},
		"lets the move that has added it end if there is no history": func(t *testing.T, h history) {
			h.answer(&tieringv1.FindEndResponse{})
			h.electAdded([]int32{2})
			pass(3 * time.Second)
			if recovering := h.partition(h.id).RecoveringUnclean; recovering || !h.logOf(2).Losses().LostAll() {
				t.Errorf("want the loss to be reported, and the recovery to end; it goes on: %v", recovering)
			}
		},
		"waits for tiering without a limit if it has lost its log, whatever the election says": func(t *testing.T, h history) {
			intact := h.intactTo(t, remoteEnd)
			h.electLost(t)
			change := metarecord.NewPartitionChange(h.id, 0)
			change.LastKnownELR = []int32{2}
			h.commit(change)
			pass(3 * time.Minute)
			h.wantNext(t, 2, waits)
			h.answer(intact)
			h.wantNext(t, 2, remoteEnd+1)
		},
		"begins at offset 0 without its log once tiering knows no segment": func(t *testing.T, h history) {
			h.electLost(t)
			h.answer(&tieringv1.FindEndResponse{})
			h.wantNext(t, 2, 0)
		},
		"gives up a lost log's history only for the wait that the operator names": func(t *testing.T, h history) {
			h.electLost(t)
			pass(3 * time.Second)
			got := h.node(2).Replicas().RecoveringLeaders()
			if len(got) != 1 || !got[0].NoTimeout {
				t.Fatalf("got the report %+v, want the wait of a lost log", got)
			}
			began := got[0].BeganMs
			h.accept(fmt.Sprintf("a:0:0-0,a:0:0-%[1]d,a:2:0-%[1]d,lost-logs/b/node:2:0-%[1]d,lost-logs/node:1:0-%[1]d,lost-logs/node:2:0-%d", began, began-1))
			pass(3 * time.Second)
			h.wantNext(t, 2, waits)
			h.accept(configdef.LossOfUnknown("a", 2, began, began).String())
			pass(3 * time.Second)
			h.wantNext(t, 2, 0)
		},
		"gives up a lost log's history with all others of its node": func(t *testing.T, h history) {
			h.electLost(t)
			h.accept(configdef.LossOfUnknown("", 2, 0, time.Now().UnixMilli()).String())
			pass(3 * time.Second)
			h.wantNext(t, 2, 0)
		},
		"waits for tiering as a mirror that has lost its log, also in a promotion": func(t *testing.T, h history) {
			archive := &mirrored{cluster: h.cluster, topic: h.id}
			archive.enter(mirror.Paused, mirror.Partition{})
			h.electLost(t)
			for _, state := range []mirror.State{mirror.Paused, mirror.Promoting} {
				archive.enter(state, mirror.Partition{})
				pass(3 * time.Minute)
				if got := h.node(2).Replicas().RecoveringLeaders(); len(got) != 1 {
					t.Fatalf("%s: got the report %+v, want a wait", state, got)
				}
			}
		},
		"waits for tiering without a limit if it has missed what the lost disks had": func(t *testing.T, h history) {
			intact := h.intactTo(t, remoteEnd)
			h.stop(1)
			h.electUnclean(2, 1)
			pass(3 * time.Minute)
			h.wantNext(t, 2, waits)
			if got := h.node(2).Replicas().RecoveringLeaders(); len(got) != 1 || !got[0].NoTimeout {
				t.Errorf("got the report %+v, want a wait without a timeout", got)
			}
			h.answer(intact)
			if got := h.logOf(2).LogEndOffset(); got != remoteEnd+1 {
				t.Errorf("the log ends at %d, want it to go on behind the remote segments", got)
			}
		},
		"goes on waiting, also after a restart, if a reassignment removes the lost replicas": func(t *testing.T, h history) {
			intact := h.intactTo(t, remoteEnd)
			h.stop(1)
			h.electUnclean(2, 1)
			h.commit(h.uncleanElection(2))
			pass(3 * time.Minute)
			h.wantNext(t, 2, waits)
			h.stop(2)
			h.start(2)
			pass(3 * time.Minute)
			h.wantNext(t, 2, waits)
			h.answer(intact)
			h.wantNext(t, 2, remoteEnd+1)
		},
		"asks once if the election vouches for it, and waits a minute if its topic allows stale leaders": func(t *testing.T, h history) {
			h.setTopic("a", map[string]string{"unclean.leader.election.enable": "true"})
			h.electUnclean(1, 2)
			pass(58 * time.Second)
			h.wantNext(t, 1, waits)
			pass(4 * time.Second)
			h.wantNext(t, 1, 10)
			h.elect(h.id, metadata.NoLeader, 1)
			change := h.uncleanElection(1, 2)
			change.LastKnownELR = []int32{1}
			h.commit(change)
			synctest.Wait()
			h.wantNext(t, 1, 11)
		},
		"asks once after the crash of an only replica, and not after a clean election": func(t *testing.T, h history) {
			h.electUnclean(1)
			h.wantNext(t, 1, 10)
			pass(time.Second)
			h.elect(h.id, metadata.NoLeader, 1)
			h.elect(h.id, 1, 1)
			h.wantNext(t, 1, 11)
			if got := len(h.store.asked); got != 1 {
				t.Errorf("got %d questions, want 1", got)
			}
		},
		"aborts only the transactions that had ended": func(t *testing.T, h history) {
			produce(h.node(1), txnAppend(h.id, 12, txnBatch(1, 0, "open")))
			h.answer(&tieringv1.FindEndResponse{StableOffset: 10})
			h.electUnclean(1)
			h.wantNext(t, 1, 11)
			h.answer(&tieringv1.FindEndResponse{StableOffset: 11})
			h.electUnclean(1)
			h.wantNext(t, 1, 13)
		},
		"starts again after a crash that has lost its producers": func(t *testing.T, h history) {
			h.answer(h.intactTo(t, remoteEnd))
			h.electUnclean(2)
			dir := h.logOf(2).Dir()
			h.stop(2)
			err := errors.Join(os.RemoveAll(dir+"/00000000000000000008.snapshot"), os.WriteFile(dir+"/replica-lost", nil, 0o644))
			files, _ := filepath.Glob(dir + "/00000000000000000008.*")
			for _, file := range files {
				err = errors.Join(err, os.Truncate(file, 0))
			}
			if err != nil {
				t.Fatal(err)
			}
			h.electUnclean(2)
			h.start(2)
			synctest.Wait()
			h.wantAbortedAt(t, 2, remoteEnd)
			if got := h.store.asked[1].GetLog().GetLogEndOffset(); got >= remoteEnd {
				t.Errorf("it has asked for the segments from %d on, want the last one too", got)
			}
		},
	} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { run(t, newHistory(t, 9)) }) })
	}
}
