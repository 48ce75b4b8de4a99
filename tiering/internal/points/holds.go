package points

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	coordinatorv1 "chancery.example/chancery.git/proto/coordinator/v1"
	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/rpc/coordinatorclient"
)

// A point is consistent only if two things stand still for it, and this file asks other services for both:
//
//   - Leaders hold their logs: until the point is written, they keep the records readable that trims, retention or compaction remove.
//   - Coordinators hold back the markers of new commits while the cut reads the logs' ends, so that the point has a commit in all its
//     partitions or in none.
//
// Both holds lapse by themselves if the writer dies. A hold that fails makes a doubt, a reason why the point may not be atomic.

// logLease is how long storage nodes hold logs for a writer that has died.
const logLease = time.Minute

// logHold names a point's holds on the storage nodes. Its zero value stands for none.
type logHold struct {
	id ID
	// unconfirmed are the nodes that have not answered the first call. Such a node may still carry it out, after a trim that has
	// followed the start of the cut, and would then describe the trimmed log as held.
	unconfirmed []int32
}

// on returns the id under which a node may describe its logs as held, or 0.
func (h logHold) on(node int32) ID {
	if slices.Contains(h.unconfirmed, node) {
		return 0
	}
	return h.id
}

// holdLogs has the leaders keep their logs readable as they are now, until the returned function is called. A log that is not held,
// or no longer, says so when it is described or read.
func (e *Env) holdLogs(ctx context.Context, image *metadata.Image, id ID) (_ logHold, release func()) {
	byLeader := map[int32][]*storagev1.PartitionKey{}
	for _, p := range partitionsOf(image, positionsStage, recordsStage, schemasStage, segmentsStage) {
		leader := leaderOf(image, p)
		byLeader[leader] = append(byLeader[leader], &storagev1.PartitionKey{TopicId: p.ID[:], Partition: p.Number})
	}
	// callAll begins the holds if it has partitions, renews them without, and ends them with a lease of 0.
	callAll := func(ctx context.Context, lease time.Duration, partitions map[int32][]*storagev1.PartitionKey) (failed []int32) {
		// A node that leads nothing yet is asked too, because the cut may find a new partition there.
		nodes := e.Metadata.Image().Brokers()
		errs := make([]error, len(nodes))
		var calls sync.WaitGroup
		for i, b := range nodes {
			if b.Fenced {
				continue
			}
			req := &storagev1.HoldLogsRequest{
				HoldId: int64(id), TimeoutMs: int32(lease.Milliseconds()), MetadataOffset: image.Offset(), Partitions: partitions[b.ID],
			}
			calls.Go(func() { errs[i] = e.askToHold(ctx, b.ID, req) })
		}
		calls.Wait()
		for i, err := range errs {
			if err != nil {
				e.Logger.Debug("a storage node does not hold its logs for a recovery point", "node", nodes[i].ID, "error", err)
				failed = append(failed, nodes[i].ID)
			}
		}
		return failed
	}

	hold := logHold{id: id}
	hold.unconfirmed = callAll(ctx, logLease, byLeader)
	renewing, stopRenewing := context.WithCancel(ctx)
	var renewals sync.WaitGroup
	renewals.Go(func() {
		for lifecycle.Sleep(renewing, logLease/6) == nil {
			callAll(renewing, logLease, nil)
		}
	})
	return hold, func() {
		stopRenewing()
		renewals.Wait()
		callAll(ctx, 0, nil)
	}
}

func (e *Env) askToHold(ctx context.Context, id int32, req *storagev1.HoldLogsRequest) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	node, err := e.Nodes(id)
	if err != nil {
		return err
	}
	_, err = node.HoldLogs(ctx, req)
	return err
}

// markerHold is the time in which no coordinator begins to write the markers of a commit.
type markerHold struct {
	*Env
	id ID
	// image is the one by which the coordinators were found.
	image        *metadata.Image
	coordinators []int32
	timeout      time.Duration
	doubts       []doubt
}

// holdMarkers returns when the commits that had begun have their markers, or it is known which topics lack some.
func (e *Env) holdMarkers(ctx context.Context, image *metadata.Image, id ID) *markerHold {
	h := &markerHold{Env: e, id: id, image: image, timeout: configdef.RecoveryPointsHoldMaxMs.Duration(e.configs())}
	shards := image.TopicByName(internaltopic.TransactionState)
	if shards == nil {
		return h
	}
	h.coordinators = coordinatorclient.Owners(image, internaltopic.TransactionShard)

	// A partition that takes no marker, for example for lack of in-sync replicas, must leave time to cut the other tenants' logs.
	timeoutMs := int32(h.timeout.Milliseconds())
	req := &coordinatorv1.HoldMarkersRequest{Id: int64(id), TimeoutMs: timeoutMs, WaitMs: timeoutMs * 2 / 3}
	served := map[int32]int32{}
	for _, answer := range h.callAll(ctx, req) {
		maps.Copy(served, answer.GetShardEpochs())
		for _, topic := range answer.GetUnmarkedTopics() {
			if stageOf(image, topic) != excludedStage {
				h.doubts = append(h.doubts, doubt{topic, fmt.Sprintf("topic %s has not taken the marker of a commit", topic)})
			}
		}
	}
	for number := range int32(len(shards.Partitions)) {
		epoch, ok := served[number]
		if !ok || epoch != image.Shard(internaltopic.TransactionShard, number).Epoch {
			h.fail("transaction shard %d is not loaded", number)
			break
		}
	}
	return h
}

// release ends the hold, and returns what has gone wrong with it. now is the newest image that the cut has used.
func (h *markerHold) release(ctx context.Context, now *metadata.Image) []doubt {
	h.callAll(ctx, &coordinatorv1.HoldMarkersRequest{Id: int64(h.id)})
	for key, shard := range now.Shards() {
		if key.Kind == internaltopic.TransactionShard && h.image.Shard(key.Kind, key.Shard) != shard {
			h.fail("transaction shard %d has moved during the cut", key.Shard) // Its new owner may have held nothing back.
			break
		}
	}
	return h.doubts
}

// callAll returns the coordinators' answers, with nil for those that have failed.
func (h *markerHold) callAll(ctx context.Context, req *coordinatorv1.HoldMarkersRequest) []*coordinatorv1.HoldMarkersResponse {
	ctx, cancel := context.WithTimeout(ctx, 2*h.timeout)
	defer cancel()
	answers := make([]*coordinatorv1.HoldMarkersResponse, len(h.coordinators))
	errs := make([]error, len(h.coordinators))
	var calls sync.WaitGroup
	for i, coordinator := range h.coordinators {
		calls.Go(func() { answers[i], errs[i] = h.Coordinators.HoldMarkers(ctx, coordinator, req) })
	}
	calls.Wait()
	for i, err := range errs {
		if err != nil {
			h.fail("coordinator %d: %v", h.coordinators[i], err)
		}
	}
	return answers
}

func (h *markerHold) fail(format string, args ...any) {
	h.doubts = append(h.doubts, doubt{reason: fmt.Sprintf(format, args...)})
}
