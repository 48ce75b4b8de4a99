package node_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/sharestate"
	"chancery.example/chancery.git/storaged/internal/share"
	"chancery.example/chancery.git/storaged/internal/sharewindow"
)

func TestShareLocksExpireUnlessRenewed(t *testing.T) {
	onQueue(t, func(t *testing.T, q *queue) {
		q.send("a")
		q.send("b")
		q.send("c")
		q.receives("x", `[{0 2 1}] ["a" "b" "c"]`)
		pass(20 * time.Second)
		q.acks("x", 1, 1, sharewindow.Renew, errcode.None)
		q.receives("y", "")
		pass(7 * time.Second)
		q.receives("y", `[{0 0 2} {2 2 2}] ["a" "c"]`)
		q.acks("x", 0, 0, sharewindow.Accept, errcode.InvalidRecordState)
		pass(19 * time.Second)
		q.receives("y", `[{1 1 2}] ["b"]`)
	})
}

func TestShareWaitersAreServedInOrder(t *testing.T) {
	onQueue(t, func(t *testing.T, q *queue) {
		one := func(member string) *storage.FetchRequest {
			req := q.request(member, 1)
			req.Share.RecordLimit = true
			return req
		}
		greedy := one("greedy")
		greedy.MinBytes = 1000
		gone, disconnect := context.WithCancel(t.Context())
		ctx := t.Context()
		patient := q.waiting(ctx, greedy)
		dead := q.waiting(gone, one("dead"))
		x := q.waiting(ctx, one("x"))
		y := q.waiting(ctx, one("y"))
		disconnect()
		q.send("a", "b", "c")
		synctest.Wait()
		q.want("responses before the timeout", []int{len(patient), len(x), len(y)}, "[0 1 1]")
		q.want("disconnected", <-dead, "")
		q.want("first", <-x, `[{0 0 1}] ["a" "b" "c"]`)
		q.want("second", <-y, `[{1 1 1}] ["a" "b" "c"]`)
		q.want("below MinBytes, at its timeout", <-patient, `[{2 2 1}] ["a" "b" "c"]`)
	})
}

func TestALaggingShareConsumerDoesNotWaitForMinBytes(t *testing.T) {
	onQueue(t, func(t *testing.T, q *queue) {
		q.send("a")
		q.send("b")
		req := q.request("x", 100)
		req.MaxWaitMs = 5000
		req.MaxBytes = int32(batch("a").Len() + 1)
		req.MinBytes = req.MaxBytes
		began := time.Now()
		q.want("the batch that fits", q.run(t.Context(), req), `[{0 0 1}] ["a"]`)
		q.want("the wait with more to read", time.Since(began), "0s")
		q.want("the last batch", q.run(t.Context(), req), `[{1 1 1}] ["b"]`)
		q.want("the wait at the end", time.Since(began), "5s")
	})
}

func TestAShareFetchThatAcquiresNothingCountsBytes(t *testing.T) {
	onQueue(t, func(t *testing.T, q *queue) {
		q.send("a")
		req := q.request("x", 0)
		req.MinBytes = 1000
		res, err := q.leader().Fetch(t.Context(), req)
		if err != nil {
			t.Fatal(err)
		}
		q.want("available bytes", res.Partitions[0].AvailableBytes, fmt.Sprint(batch("a").Len()))
		q.receives("y", `[{0 0 1}] ["a"]`)
	})
}

func TestShareMaxBytesIsSplit(t *testing.T) {
	onQueue(t, func(t *testing.T, q *queue) {
		other := q.topic("b", 1, 1)
		req := q.request("x", 100)
		req.Partitions = append(req.Partitions, storage.FetchPartition{TopicID: other})
		q.want("empty", q.run(t.Context(), req), "")
		for range 3 {
			q.send("a")
			q.append(appendRequest(other, storage.AcksAll, batch("b")))
		}
		req.MaxBytes = int32(2 * batch("a").Len())
		q.want("room for two batches", q.run(t.Context(), req), `[{0 0 1}] ["a"][{0 0 1}] ["b"]`)
		req.MaxBytes = 1
		q.want("fewer bytes than partitions", q.run(t.Context(), req), `[{1 1 1}] ["a"]`)
	})
}

func TestAWithheldBatchUsesUpNoDelivery(t *testing.T) {
	onQueue(t, func(t *testing.T, q *queue) {
		q.send("a")
		size := int32(batch("a").Len())
		req := q.request("x", 100)
		req.MaxBytes = 1
		req.Share.MaxFirstBatchBytes = size - 1
		began := time.Now()
		res, err := q.leader().Fetch(t.Context(), req)
		if err != nil {
			t.Fatal(err)
		}
		p := res.Partitions[0]
		q.want("withheld, sent and waited", fmt.Sprint(p.WithheldBytes, p.Records.Len(), time.Since(began)), fmt.Sprint(size, " 0 0s"))
		req.Share.MaxFirstBatchBytes = size
		q.want("with room", q.run(t.Context(), req), `[{0 0 1}] ["a"]`)
	})
}

func TestShareStartOffsetSurvivesTheLeader(t *testing.T) {
	for reset, want := range map[string]string{
		"latest": `[{2 2 1}] ["next"]`, "by_duration:PT1S": `[{2 2 1}] ["next"]`, "by_duration:PT90S": `[{1 2 1}] ["recent" "next"]`,
	} {
		onQueue(t, func(t *testing.T, q *queue) {
			q.groupConfig("share.auto.offset.reset", reset)
			for _, value := range []string{"old", "recent"} {
				q.send(value)
				pass(time.Minute)
			}
			q.want(reset, q.run(t.Context(), q.request("x", 0)), "")
			q.send("next")
			q.moveLeader()
			q.receives("x", want)
		})
	}
}

func TestShareLeaderHandsOverCountsNotLocks(t *testing.T) {
	onQueue(t, func(t *testing.T, q *queue) {
		q.groupConfig("share.delivery.count.limit", "2")
		q.send("a", "b", "c")
		q.receives("x", `[{0 2 1}] ["a" "b" "c"]`)
		q.elect(q.id, 1, 1, 2) // a new epoch of the same leader keeps the locks
		synctest.Wait()
		q.acks("x", 1, 1, sharewindow.Accept, errcode.None)
		y := q.waiting(t.Context(), q.request("y", 1))
		z := q.waiting(t.Context(), q.request("z", 1))
		q.moveLeader()
		q.want("waiting fetches", <-y+" "+<-z, "NOT_LEADER_OR_FOLLOWER NOT_LEADER_OR_FOLLOWER")
		q.acks("x", 0, 0, sharewindow.Accept, errcode.InvalidRecordState)
		q.receives("y", `[{0 0 2} {2 2 2}] ["a" "b" "c"]`)
		q.moveLeader()
		q.receives("y", `[{0 0 2} {2 2 2}] ["a" "b" "c"]`)
	})
}

func TestShareCoordinatorOutage(t *testing.T) {
	onQueue(t, func(t *testing.T, q *queue) {
		fail := func(code errcode.Code) { q.locked(func() { q.stateErr = code.Err() }) }
		q.send("a")
		fail(errcode.InvalidRequest)
		q.receives("x", "UNKNOWN_SERVER_ERROR")
		fail(errcode.CoordinatorLoadInProgress)
		q.receives("x", "")
		fail(errcode.None)
		q.receives("x", `[{0 0 1}] ["a"]`)
		fail(errcode.CoordinatorNotAvailable)
		q.acks("x", 0, 0, sharewindow.Release, errcode.RequestTimedOut)
		q.send("b")
		q.receives("x", `[{1 1 1}] ["b"]`)
		fail(errcode.None)
		q.receives("x", `[{0 0 2}] ["a"]`)
		fail(errcode.FencedStateEpoch)
		q.acks("x", 0, 1, sharewindow.Accept, errcode.NotLeaderOrFollower)
		fail(errcode.None)
		q.receives("x", `[{0 0 2} {1 1 1}] ["a" "b"]`)
	})
}

func TestShareLocksEndWithSessionOrGateway(t *testing.T) {
	onQueue(t, func(t *testing.T, q *queue) {
		q.commit(&metarecord.RegisterServiceRecord{Kind: int8(metadata.Gateway), ID: 9, Epoch: 5})
		q.send("a")
		q.receives("x", `[{0 0 1}] ["a"]`)
		for id, want := range []string{"", `[{0 0 2}] ["a"]`} {
			session := shareSession("x")
			session.Id = uint64(id)
			q.leader().ShareAcknowledge(t.Context(), &storagev1.ShareAcknowledgeRequest{Session: session, CloseSession: true})
			q.receives("y", want)
		}
		q.commit(&metarecord.ServiceChangeRecord{Kind: int8(metadata.Gateway), ID: 9, Epoch: 5, Fenced: true})
		q.receives("z", `[{0 0 3}] ["a"]`)
	})
}

func TestAGatewayThatEndsUsesUpNoLastDelivery(t *testing.T) {
	onQueue(t, func(t *testing.T, q *queue) {
		ask := func(req *storagev1.ShareAcknowledgeRequest) bool {
			req.Session = shareSession("x")
			resp, _ := q.leader().ShareAcknowledge(t.Context(), req)
			return resp.GetHoldsLocks()
		}
		const last = `[{0 0 2}] ["a"]`
		q.groupConfig("share.delivery.count.limit", "2")
		q.commit(&metarecord.RegisterServiceRecord{Kind: int8(metadata.Gateway), ID: 9, Epoch: 5})
		q.send("a")
		q.receives("x", `[{0 0 1}] ["a"]`)
		q.acks("x", 0, 0, sharewindow.Release, errcode.None)
		q.want("locks after the release", ask(&storagev1.ShareAcknowledgeRequest{CheckLocks: true}), "false")
		q.receives("x", last)

		q.commit(&metarecord.RegisterServiceRecord{Kind: int8(metadata.Gateway), ID: 9, Epoch: 6})
		synctest.Wait()
		q.receives("x", last)

		stopping := []metarecord.Endpoint{{Name: metadata.StoppingEndpoint("PLAINTEXT")}}
		q.commit(&metarecord.RegisterServiceRecord{Kind: int8(metadata.Gateway), ID: 9, Epoch: 6, EndPoints: stopping})
		synctest.Wait()
		q.receives("y", "")

		// The node does not see the image in which the killed gateway was fenced.
		q.commit(&metarecord.UnregisterServiceRecord{Kind: int8(metadata.Gateway), ID: 9, Epoch: 6})
		synctest.Wait()
		q.receives("x", last)

		// The restarted gateway has taken this lock before it registers.
		q.commit(&metarecord.RegisterServiceRecord{Kind: int8(metadata.Gateway), ID: 9, Epoch: 6, Fenced: true})
		q.commit(&metarecord.RegisterServiceRecord{Kind: int8(metadata.Gateway), ID: 9, Epoch: 7})
		synctest.Wait()
		q.receives("y", "")

		q.want("locks of the restarted gateway", ask(&storagev1.ShareAcknowledgeRequest{CheckLocks: true}), "true")
		ask(&storagev1.ShareAcknowledgeRequest{CloseSession: true, ClosedByGateway: true})
		q.receives("x", last)

		ask(&storagev1.ShareAcknowledgeRequest{CloseSession: true})
		q.receives("x", "")
	})
}

func TestShareRetriesBackOff(t *testing.T) {
	onQueue(t, func(t *testing.T, q *queue) {
		q.groupConfig("share.retry.backoff.ms", "1000")
		q.groupConfig("share.retry.backoff.max.ms", "3000")
		q.groupConfig("share.delivery.count.limit", "10")
		q.send("a")
		q.receives("x", `[{0 0 1}] ["a"]`)
		req := q.request("x", 1)
		req.MaxWaitMs = 60_000
		for i, step := range []struct {
			meanwhile func()
			want      time.Duration
		}{
			{synctest.Wait, time.Second},
			{q.moveLeader, 2 * time.Second},
			{synctest.Wait, 3 * time.Second},
			{func() { q.groupConfig("share.retry.backoff.ms", "0") }, 0},
		} {
			q.acks("x", 0, 0, sharewindow.Release, errcode.None)
			step.meanwhile()
			began := time.Now()
			q.want("the next delivery", q.run(t.Context(), req), fmt.Sprintf(`[{0 0 %d}] ["a"]`, i+2))
			if got := time.Since(began); got < step.want || got > step.want*9/8 {
				t.Errorf("delivery %d came after %v, want %v", i+2, got, step.want)
			}
		}
	})
}

func TestShareLogStartPassesTheWindow(t *testing.T) {
	onQueue(t, func(t *testing.T, q *queue) {
		q.send("a", "b")
		q.receives("x", `[{0 1 1}] ["a" "b"]`)
		q.acks("x", 1, 1, sharewindow.Release, errcode.None)
		q.send("c", "d")
		q.leader().DeleteRecords(t.Context(), &storagev1.DeleteRecordsRequest{Partitions: []*storagev1.DeleteRecordsPartition{{TopicId: q.id[:], Offset: 3}}})
		q.receives("y", `[{3 3 1}] ["c" "d"]`)
		q.acks("x", 0, 0, sharewindow.Release, errcode.None)
		q.receives("y", "")
	})
}

func TestShareStateOfLostRecordsIsReset(t *testing.T) {
	for _, c := range []struct {
		state sharestate.State
		want  string
	}{
		{sharestate.State{StartOffset: 50}, `[{1 2 1}] ["b" "c"]`},
		{sharestate.State{StartOffset: 2}, `[{1 2 1}] ["b" "c"]`}, // the log has grown past the lost records again
		{sharestate.State{StartOffset: 2, LeaderEpoch: 1}, `[{2 2 1}] ["b" "c"]`},
	} {
		onQueue(t, func(t *testing.T, q *queue) {
			q.send("a")
			q.moveLeader()
			q.send("b", "c")
			q.state = c.state
			q.receives("x", c.want)
		})
	}
}

func TestShareConfigsApplyAtOnce(t *testing.T) {
	onQueue(t, func(t *testing.T, q *queue) {
		q.groupConfig("share.partition.max.record.locks", "100")
		q.send(make([]string, 100)...)
		q.send("a")
		q.run(t.Context(), q.request("x", 100))
		q.receives("y", "")
		waiting := q.waiting(t.Context(), q.request("y", 1))
		q.groupConfig("share.partition.max.record.locks", "101")
		q.want("after the limit was raised", <-waiting, `[{100 100 1}] ["a"]`)
		q.groupConfig("errors.deadletterqueue.topic.name", "dlq.missing")
		q.acks("x", 0, 99, sharewindow.Reject, errcode.None)
		q.want("pending", q.metric("chancery_share_pending_dead_letters"), "100")
		q.groupConfig("errors.deadletterqueue.topic.name", "")
		pass(5 * time.Second)
		q.want("in flight without a dead-letter topic", q.metric("chancery_share_in_flight_records"), "1")
	})
}

func TestShareReadCommitted(t *testing.T) {
	onQueue(t, func(t *testing.T, q *queue) {
		const marker = `"\x00\x00\x00\x00\x00\x00"`
		q.groupConfig("share.isolation.level", "read_committed")
		q.append(txnAppend(q.id, 11, txnBatch(0, 0, "undone")))
		q.send("plain")
		q.receives("x", "")
		endTxn(t, q.cluster, kmsg.WriteTxnMarkersRequestMarker{}, 0)
		q.append(txnAppend(q.id, 11, txnBatch(0, 1, "done")))
		endTxn(t, q.cluster, kmsg.WriteTxnMarkersRequestMarker{Committed: true}, 0)
		q.append(txnAppend(q.id, 11, txnBatch(0, 2, "open")))
		q.receives("x", `[{1 4 1}] ["plain" `+marker+` "v" `+marker+`]`)
		q.groupConfig("share.isolation.level", "read_uncommitted")
		q.receives("x", `[{5 5 1}] ["v"]`)
	})
}

// Java's consumer asks for no more records until its poll ends if it has got only a marker.
func TestShareFetchBeginsWithNoMarker(t *testing.T) {
	onQueue(t, func(t *testing.T, q *queue) {
		q.append(txnAppend(q.id, 11, txnBatch(0, 0, "done")))
		q.receives("x", `[{0 0 1}] ["v"]`)
		endTxn(t, q.cluster, kmsg.WriteTxnMarkersRequestMarker{Committed: true}, 0)
		q.receives("x", "")
		q.send("plain")
		q.receives("x", `[{2 2 1}] ["plain"]`)
	})
}

func (q *queue) metric(name string) float64 {
	var scrape telemetry.Scrape
	q.node(q.partition(q.id).Leader).Shares().Collect(&scrape)
	sum, _ := scrape.Sum(name)
	return sum
}

func (q *queue) tierFirstRecord(t *testing.T) {
	q.id = tieredTopic(q.cluster, 1)
	q.send("a")
	q.send("b")
	updateTier(t, q.node(1), q.id, func(p *storagev1.UpdateTierPartition) { p.RemoteEndOffset = 1 })
	eventually(t, "the first segment leaves the node", func() bool { return offsetOf(t, q.node(1), q.id, -4) == 1 })
}

func TestShareSkipsLostRemoteSegments(t *testing.T) {
	onQueue(t, func(t *testing.T, q *queue) {
		q.tierFirstRecord(t)
		q.remoteLost = true
		q.receives("x", `[{1 1 1}] ["b"]`)
	})
}

func TestShareRemoteFailuresCostNoDelivery(t *testing.T) {
	onQueue(t, func(t *testing.T, q *queue) {
		q.tierFirstRecord(t)
		q.locked(func() { q.remoteErr = errcode.RequestTimedOut.Err() })
		q.receives("x", "")
		q.locked(func() { q.remoteErr = errcode.CorruptMessage.Err() })
		q.receives("x", "KAFKA_STORAGE_ERROR")
		q.locked(func() { q.remoteErr = nil })
		q.receives("x", `[{0 0 1}] ["remote"]`)
		q.receives("x", `[{1 1 1}] ["b"]`)
		pass(time.Minute)
		q.want("memory of chunks", q.metric("chancery_share_chunk_bytes"), "0")
	})
}

func TestShareRemoteReadOverASlowLink(t *testing.T) {
	onQueue(t, func(t *testing.T, q *queue) {
		q.tierFirstRecord(t)
		q.remoteDelay = 2 * time.Minute
		q.receives("x", "")
		pass(q.remoteDelay)
		q.receives("x", `[{0 0 1}] ["remote"]`)
	})
}

func TestShareIdlePartitionsAreUnloaded(t *testing.T) {
	onQueue(t, func(t *testing.T, q *queue) {
		q.receives("x", "")
		q.elect(q.id, 1, 1, 2) // records of a later epoch of the same leader must not look truncated
		q.send("a")
		q.receives("x", `[{0 0 1}] ["a"]`)
		q.want("loaded", q.metric("chancery_share_partitions"), "1")
		pass(2*share.IdleInterval + time.Minute)
		q.want("loaded", q.metric("chancery_share_partitions"), "0")
		q.receives("x", `[{0 0 2}] ["a"]`)
	})
}
