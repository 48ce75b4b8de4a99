package rules

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

func TestRegistrationRefused(t *testing.T) {
	for name, c := range map[string]struct {
		change func(w *world, r *kmsg.BrokerRegistrationRequest)
		want   errcode.Code
	}{
		"another cluster":      {func(_ *world, r *kmsg.BrokerRegistrationRequest) { r.ClusterID = "x" }, errcode.InconsistentClusterId},
		"migrating":            {func(_ *world, r *kmsg.BrokerRegistrationRequest) { r.IsMigratingZkBroker = true }, errcode.BrokerIdNotRegistered},
		"no directories":       {func(_ *world, r *kmsg.BrokerRegistrationRequest) { r.LogDirs = nil }, errcode.InvalidRegistration},
		"reserved directory":   {func(_ *world, r *kmsg.BrokerRegistrationRequest) { r.LogDirs[0] = uuid.LostDir }, errcode.InvalidRegistration},
		"directory twice":      {func(_ *world, r *kmsg.BrokerRegistrationRequest) { r.LogDirs = append(r.LogDirs, r.LogDirs...) }, errcode.InvalidRegistration},
		"directory of another": {func(w *world, r *kmsg.BrokerRegistrationRequest) { r.LogDirs[0] = w.dirs[1] }, errcode.InvalidRegistration},
		"no metadata.version":  {func(_ *world, r *kmsg.BrokerRegistrationRequest) { r.Features = r.Features[1:] }, errcode.InvalidRegistration},
		"old metadata.version": {func(_ *world, r *kmsg.BrokerRegistrationRequest) { r.Features[0].MaxSupportedVersion = 20 }, errcode.UnsupportedVersion},
		"without a feature":    {func(_ *world, r *kmsg.BrokerRegistrationRequest) { r.Features = r.Features[:2] }, errcode.UnsupportedVersion},
		"id of one that is up": {func(w *world, r *kmsg.BrokerRegistrationRequest) {
			r.BrokerID = 1
			r.LogDirs[0] = w.dirs[1]
		}, errcode.DuplicateBrokerRegistration},
		"a new node": {func(*world, *kmsg.BrokerRegistrationRequest) {}, errcode.None},
		"with unknown features": {func(_ *world, r *kmsg.BrokerRegistrationRequest) {
			r.Features = append(r.Features, kmsg.BrokerRegistrationRequestFeature{Name: "x", MaxSupportedVersion: 3})
		}, errcode.None},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, nil)
			w.up(1)
			req := w.registration(2, "")
			c.change(w, req)
			resp := w.apply(w.m.RegisterBroker(req)).(*kmsg.BrokerRegistrationResponse)
			if errcode.Code(resp.ErrorCode) != c.want {
				t.Fatalf("got %s, want %s", errcode.Code(resp.ErrorCode).Name(), c.want.Name())
			}
		})
	}
}

func TestRegistrationIsAmendedByTheSameIncarnation(t *testing.T) {
	w := newWorld(t, nil)
	req := w.registration(1, "")
	first := w.apply(w.m.RegisterBroker(req)).(*kmsg.BrokerRegistrationResponse)
	w.epochs[1] = first.BrokerEpoch
	w.beat(1, nil)
	rack := "r"
	req.Rack = &rack
	second := w.apply(w.m.RegisterBroker(req)).(*kmsg.BrokerRegistrationResponse)
	b := w.m.Image().Broker(1)
	if second.ErrorCode != 0 || second.BrokerEpoch != first.BrokerEpoch || b.Fenced || *b.Rack != "r" {
		t.Fatalf("got %+v, %+v; want the same epoch, unfenced, in rack r", second, b)
	}
	if r := w.beat(1, func(r *kmsg.BrokerHeartbeatRequest) { r.CurrentMetadataOffset = first.BrokerEpoch }); r.IsCaughtUp {
		t.Fatal("it has not seen its own registration and counts as caught up")
	}
}

func TestNewIncarnationAfterTheSession(t *testing.T) {
	w := newWorld(t, nil)
	w.up(1)
	epoch := w.epochs[1]
	if r := w.register(1, ""); errcode.Code(r.ErrorCode) != errcode.DuplicateBrokerRegistration {
		t.Fatalf("got %+v, want DUPLICATE_BROKER_REGISTRATION", r)
	}
	w.advance(10 * time.Second)
	if r := w.register(1, ""); r.ErrorCode != 0 || r.BrokerEpoch <= epoch {
		t.Fatalf("got %+v, want a registration with a higher epoch", r)
	}
	if b := w.m.Image().Broker(1); !b.Fenced {
		t.Fatal("a new incarnation is in service at once")
	}
	req := kmsg.NewPtrBrokerHeartbeatRequest()
	req.BrokerID = 1
	req.BrokerEpoch = epoch
	if r := w.apply(w.m.BrokerHeartbeat(req)).(*kmsg.BrokerHeartbeatResponse); errcode.Code(r.ErrorCode) != errcode.StaleBrokerEpoch {
		t.Fatalf("got %+v, want STALE_BROKER_EPOCH", r)
	}
}

func TestNodeIsFencedUntilCaughtUp(t *testing.T) {
	w := newWorld(t, nil)
	w.register(1, "")
	if r := w.beat(1, func(r *kmsg.BrokerHeartbeatRequest) { r.CurrentMetadataOffset = w.epochs[1] - 1 }); !r.IsFenced || r.IsCaughtUp {
		t.Fatalf("got %+v, want fenced and behind", r)
	}
	if r := w.beat(1, func(r *kmsg.BrokerHeartbeatRequest) { r.WantFence = true }); !r.IsFenced || !r.IsCaughtUp {
		t.Fatalf("got %+v, want fenced and caught up", r)
	}
	if r := w.beat(1, nil); r.IsFenced || !r.IsCaughtUp || w.m.Image().Broker(1).Fenced {
		t.Fatalf("got %+v, want unfenced and caught up", r)
	}
	if r := w.beat(1, func(r *kmsg.BrokerHeartbeatRequest) { r.WantFence = true }); !r.IsFenced || r.ShouldShutdown {
		t.Fatalf("got %+v, want fenced without shutdown", r)
	}
}

func TestFencingMovesLeaders(t *testing.T) {
	w := newWorld(t, map[string]string{"min.insync.replicas": "2"})
	w.up(1, 2, 3)
	w.mustCreate(assigned("a", []int32{1, 2, 3}, []int32{2, 3, 1}))
	w.mustCreate(assigned("alone", []int32{1}))
	before := w.partition("a", 0)
	w.silence(1)
	if !w.m.Image().Broker(1).Fenced {
		t.Fatal("the silent node is not fenced")
	}
	w.wantPartition("a", 0, 2, []int32{2, 3}, nil)
	w.wantPartition("a", 1, 2, []int32{2, 3}, nil)
	w.wantPartition("alone", 0, metadata.NoLeader, nil, []int32{1})
	after := w.partition("a", 0)
	if after.LeaderEpoch != before.LeaderEpoch+1 || after.PartitionEpoch != before.PartitionEpoch+1 {
		t.Fatalf("epochs %d and %d, want each one higher than before", after.LeaderEpoch, after.PartitionEpoch)
	}
	if p := w.partition("a", 1); p.LeaderEpoch != 0 || p.PartitionEpoch != 1 {
		t.Fatalf("a follower's end changed the leader's epoch: %+v", p)
	}
	w.silence(2)
	w.wantPartition("a", 0, 3, []int32{3}, []int32{2})
	w.silence(3)
	w.wantPartition("a", 0, metadata.NoLeader, nil, []int32{2, 3})
	w.beat(1, nil)
	w.wantPartition("a", 0, metadata.NoLeader, nil, []int32{2, 3})
	w.wantPartition("alone", 0, 1, []int32{1}, nil)
	w.beat(3, nil)
	w.wantPartition("a", 0, 3, []int32{3}, []int32{2})
	w.beat(2, nil)
	if code := w.alterISR("a", 0, nil, 3, 2); code != 0 {
		t.Fatalf("AlterPartition returned %s, want NONE", code.Name())
	}
	w.wantPartition("a", 0, 3, []int32{3, 2}, nil)
}

func TestUncleanShutdownLosesELR(t *testing.T) {
	w := newWorld(t, map[string]string{"min.insync.replicas": "2"})
	w.up(1, 2)
	w.mustCreate(assigned("a", []int32{1, 2}))
	w.silence(1)
	w.wantPartition("a", 0, 2, []int32{2}, []int32{1})
	// It comes back without a clean shutdown: what it had is not to be relied on.
	w.register(1, "")
	w.wantPartition("a", 0, 2, []int32{2}, nil)
	w.beat(1, nil)
	w.silence(2)
	w.wantPartition("a", 0, metadata.NoLeader, nil, []int32{2})

	// After a clean shutdown it is.
	clean := w.registration(2, "")
	clean.PreviousBrokerEpoch = w.epochs[2]
	w.epochs[2] = w.apply(w.m.RegisterBroker(clean)).(*kmsg.BrokerRegistrationResponse).BrokerEpoch
	w.wantPartition("a", 0, metadata.NoLeader, nil, []int32{2})
	w.beat(2, nil)
	w.wantPartition("a", 0, 2, []int32{2}, nil)
}

func TestLastKnownLeader(t *testing.T) {
	w := newWorld(t, nil)
	w.up(1, 2)
	w.mustCreate(assigned("a", []int32{1}))
	w.advance(10 * time.Second)
	w.register(1, "")
	p := w.partition("a", 0)
	if p.Leader != metadata.NoLeader || !slices.Equal(p.LastKnownELR, []int32{1}) || len(p.ISR)+len(p.ELR) != 0 {
		t.Fatalf("got %+v; want no leader, empty ISR and ELR, last known ELR [1]", p)
	}
	// Nobody else can have more, so the last leader leads again, and says that it recovers.
	w.beat(1, nil)
	p = w.partition("a", 0)
	if p.Leader != 1 || !p.RecoveringUnclean || p.LastKnownELR != nil {
		t.Fatalf("got %+v; want leader 1, recovering, no last known ELR", p)
	}
	if code := w.alterISR("a", 0, nil, 1); code != 0 {
		t.Fatalf("AlterPartition returned %s, want NONE", code.Name())
	}
	p = w.partition("a", 0)
	if p.RecoveringUnclean {
		t.Fatalf("got %+v, want a recovered leader", p)
	}
}

func TestUncleanElection(t *testing.T) {
	w := newWorld(t, nil)
	w.up(1, 2)
	w.mustCreate(func() kmsg.CreateTopicsRequestTopic {
		topic := assigned("a", []int32{1, 2})
		value := "true"
		topic.Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "unclean.leader.election.enable", Value: &value}}
		return topic
	}())
	w.mustCreate(assigned("b", []int32{1, 2}))
	for _, topic := range []string{"a", "b"} {
		if code := w.alterISR(topic, 0, nil, 1); code != 0 {
			t.Fatalf("AlterPartition returned %s, want NONE", code.Name())
		}
	}
	w.silence(1)
	w.wantPartition("b", 0, metadata.NoLeader, nil, []int32{1})
	w.wantPartition("a", 0, 2, []int32{2}, nil)
	if p := w.partition("a", 0); !p.RecoveringUnclean {
		t.Fatalf("got %+v, want a recovering leader", p)
	}
	elect := func(kind int8) errcode.Code {
		req := kmsg.NewPtrElectLeadersRequest()
		req.Version = 2
		req.ElectionType = kind
		req.Topics = []kmsg.ElectLeadersRequestTopic{{Topic: "b", Partitions: []int32{0}}}
		return errcode.Code(w.apply(w.m.ElectLeaders(req)).(*kmsg.ElectLeadersResponse).Topics[0].Partitions[0].ErrorCode)
	}
	if code := elect(ElectionTypePreferred); code != errcode.PreferredLeaderNotAvailable {
		t.Fatalf("ElectLeaders returned %s, want PREFERRED_LEADER_NOT_AVAILABLE", code.Name())
	}
	if code := elect(electionTypeUnclean); code != 0 {
		t.Fatalf("ElectLeaders returned %s, want NONE", code.Name())
	}
	w.wantPartition("b", 0, 2, []int32{2}, nil)
	if code := elect(electionTypeUnclean); code != errcode.ElectionNotNeeded {
		t.Fatalf("ElectLeaders returned %s, want ELECTION_NOT_NEEDED", code.Name())
	}
}

func TestUncleanElectionLater(t *testing.T) {
	w := newWorld(t, nil)
	w.up(1, 2)
	w.mustCreate(assigned("a", []int32{1, 2}))
	w.alterISR("a", 0, nil, 1)
	w.silence(1)
	if d, more := w.m.ElectUncleanLeaders(); len(d.Records) != 0 || more {
		t.Fatalf("got %d records, want none", len(d.Records))
	}
	w.alter(incremental(topicResource, "a", alteration("unclean.leader.election.enable", opSet, "true")))
	d, _ := w.m.ElectUncleanLeaders()
	w.apply(d)
	w.wantPartition("a", 0, 2, []int32{2}, nil)
}

func TestElectLeadersErrors(t *testing.T) {
	w := newWorld(t, nil)
	w.up(1)
	w.mustCreate(assigned("a", []int32{1}))
	req := kmsg.NewPtrElectLeadersRequest()
	req.Version = 2
	req.Topics = []kmsg.ElectLeadersRequestTopic{{Topic: "a", Partitions: []int32{0, 5, -1}}, {Topic: "nope", Partitions: []int32{0}}}
	resp := w.apply(w.m.ElectLeaders(req)).(*kmsg.ElectLeadersResponse)
	var codes []errcode.Code
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			codes = append(codes, errcode.Code(p.ErrorCode))
		}
	}
	want := []errcode.Code{errcode.ElectionNotNeeded, errcode.UnknownTopicOrPartition, errcode.UnknownTopicOrPartition, errcode.UnknownTopicOrPartition}
	if !slices.Equal(codes, want) {
		t.Fatalf("got %v, want %v", codes, want)
	}
	req.ElectionType = 7
	if resp := w.apply(w.m.ElectLeaders(req)).(*kmsg.ElectLeadersResponse); errcode.Code(resp.ErrorCode) != errcode.InvalidRequest {
		t.Fatalf("got %+v, want INVALID_REQUEST", resp)
	}
	req.ElectionType = 0
	req.Topics = nil
	if resp := w.apply(w.m.ElectLeaders(req)).(*kmsg.ElectLeadersResponse); resp.ErrorCode != 0 || len(resp.Topics) != 0 {
		t.Fatalf("got %+v, want no error and no topics", resp)
	}
}

func TestBalanceLeaders(t *testing.T) {
	w := newWorld(t, nil)
	w.up(1, 2)
	w.mustCreate(assigned("a", []int32{1, 2}, []int32{2, 1}))
	w.silence(1)
	w.beat(1, nil)
	w.wantPartition("a", 0, 2, []int32{2}, nil)
	if d, _ := w.m.BalanceLeaders(); len(d.Records)+len(w.m.notices) != 0 {
		t.Fatal("a replica out of sync was elected")
	}
	w.alterISR("a", 0, nil, 2, 1)
	d, more := w.m.BalanceLeaders()
	if more || len(w.m.notices) != 1 {
		t.Fatalf("got %d notices, want 1 and no more work", len(w.m.notices))
	}
	w.apply(d)
	w.finishHandovers()
	w.wantPartition("a", 0, 1, []int32{2, 1}, nil)
}

func TestControlledShutdown(t *testing.T) {
	w := newWorld(t, nil)
	w.up(1, 2)
	w.mustCreate(assigned("a", []int32{1, 2}, []int32{2, 1}))
	want := func(r *kmsg.BrokerHeartbeatRequest) { r.WantShutdown = true }
	if r := w.beat(1, want); r.ShouldShutdown || r.IsFenced {
		t.Fatalf("got %+v; want unfenced, no shutdown yet", r)
	}
	w.wantPartition("a", 0, 2, []int32{2}, nil)
	w.wantPartition("a", 1, 2, []int32{2}, nil)
	if !w.m.Image().Broker(1).InControlledShutdown {
		t.Fatal("nobody knows that it leaves")
	}
	// The other node has not seen its new role yet.
	if r := w.beat(1, want); r.ShouldShutdown {
		t.Fatal("it may stop before the new leader knows")
	}
	if code := w.alterISR("a", 0, nil, 2, 1); code != errcode.IneligibleReplica {
		t.Fatalf("AlterPartition returned %s, want INELIGIBLE_REPLICA", code.Name())
	}
	if r := w.create(assigned("b", []int32{1})); errcode.Code(r[0].ErrorCode) != errcode.InvalidReplicaAssignment {
		t.Fatalf("got %+v, want INVALID_REPLICA_ASSIGNMENT", r)
	}
	w.m.sessions.Applied(metadata.Member{Kind: metadata.Storage, ID: 2}, w.epochs[2], w.m.Image().Offset())
	if r := w.beat(1, want); !r.ShouldShutdown || !w.m.Image().Broker(1).Fenced {
		t.Fatalf("got %+v, want shutdown and a fenced node", r)
	}
	w.register(1, "")
	if r := w.beat(1, nil); r.IsFenced || w.m.Image().Broker(1).InControlledShutdown {
		t.Fatal("it cannot come back")
	}
}

// TestSilenceDuringShutdown: a node that was about to stop and is fenced on the way may not lead again before it has
// registered again, since no record takes back that it was shutting down.
func TestSilenceDuringShutdown(t *testing.T) {
	w := newWorld(t, nil)
	w.up(1, 2)
	w.mustCreate(assigned("a", []int32{1}, []int32{2}))
	w.beat(1, func(r *kmsg.BrokerHeartbeatRequest) { r.WantShutdown = true })
	w.silence(1)
	if r := w.beat(1, nil); !r.IsFenced || !w.m.Image().Broker(1).Fenced {
		t.Fatalf("got %+v, want fenced", r)
	}
	if p := w.partition("a", 0); p.Leader != metadata.NoLeader {
		t.Fatalf("got %+v, want no leader", p)
	}
	w.advance(10 * time.Second)
	w.register(1, "")
	if r := w.beat(1, nil); r.IsFenced {
		t.Fatal("it cannot come back")
	}
}

func TestShutdownOfTheLastNode(t *testing.T) {
	w := newWorld(t, nil)
	w.up(1)
	w.mustCreate(assigned("a", []int32{1}))
	for n := 0; ; n++ {
		if r := w.beat(1, func(r *kmsg.BrokerHeartbeatRequest) { r.WantShutdown = true }); r.ShouldShutdown {
			break
		}
		if n > 3 {
			t.Fatal("it may not stop")
		}
	}
	clean := w.registration(1, "")
	clean.PreviousBrokerEpoch = w.epochs[1]
	w.epochs[1] = w.apply(w.m.RegisterBroker(clean)).(*kmsg.BrokerRegistrationResponse).BrokerEpoch
	w.beat(1, nil)
	p := w.partition("a", 0)
	if p.Leader != 1 || p.RecoveringUnclean {
		t.Fatalf("got %+v; want leader 1, cleanly elected", p)
	}
}

func TestFailedDirectory(t *testing.T) {
	w := newWorld(t, nil)
	good := uuid.Random()
	bad := uuid.Random()
	req := w.registration(1, "")
	req.LogDirs = [][16]byte{good, bad}
	w.epochs[1] = w.apply(w.m.RegisterBroker(req)).(*kmsg.BrokerRegistrationResponse).BrokerEpoch
	w.beat(1, nil)
	w.up(2)
	topic := w.mustCreate(assigned("a", []int32{1, 2}, []int32{1, 2}))
	assign := kmsg.NewPtrAssignReplicasToDirsRequest()
	assign.BrokerID = 1
	assign.BrokerEpoch = w.epochs[1]
	for i, dir := range []uuid.UUID{good, bad} {
		assign.Directories = append(assign.Directories, kmsg.AssignReplicasToDirsRequestDirectory{ID: dir,
			Topics: []kmsg.AssignReplicasToDirsRequestDirectoryTopic{{TopicID: topic.ID,
				Partitions: []kmsg.AssignReplicasToDirsRequestDirectoryTopicPartition{{Partition: int32(i)}, {Partition: 9}}}}})
	}
	resp := w.apply(w.m.AssignReplicasToDirs(assign)).(*kmsg.AssignReplicasToDirsResponse)
	for i, d := range resp.Directories {
		codes := d.Topics[0].Partitions
		if codes[0].ErrorCode != 0 || errcode.Code(codes[1].ErrorCode) != errcode.UnknownTopicOrPartition {
			t.Fatalf("directory %d: %+v; want NONE, then UNKNOWN_TOPIC_OR_PARTITION", i, codes)
		}
	}
	w.beat(1, func(r *kmsg.BrokerHeartbeatRequest) { r.OfflineLogDirs = [][16]byte{bad} })
	w.wantPartition("a", 0, 1, []int32{1, 2}, nil)
	w.wantPartition("a", 1, 2, []int32{2}, nil)
	if b := w.m.Image().Broker(1); b.Fenced || !slices.Equal(b.Directories, []uuid.UUID{good}) {
		t.Fatalf("got %+v, want unfenced with only the good directory", b)
	}
	// A replica that turns out to be in a failed directory cannot stay in sync either.
	assign.Directories = assign.Directories[1:]
	assign.Directories[0].Topics[0].Partitions[0].Partition = 0
	w.apply(w.m.AssignReplicasToDirs(assign))
	w.wantPartition("a", 0, 2, []int32{2}, nil)
}

func TestAlterPartition(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*world, *kmsg.AlterPartitionRequest, *kmsg.AlterPartitionRequestTopicPartition)
		isr    []int32
		want   errcode.Code
	}{
		"shrink":    {nil, []int32{1}, 0},
		"expand":    {nil, []int32{1, 2, 3}, 0},
		"no change": {nil, []int32{1, 2}, 0},
		"unknown broker epoch": {func(_ *world, _ *kmsg.AlterPartitionRequest, p *kmsg.AlterPartitionRequestTopicPartition) {
			p.NewEpochISR[1].BrokerEpoch = -1
		}, []int32{1, 2}, 0},
		"other broker epoch": {func(_ *world, _ *kmsg.AlterPartitionRequest, p *kmsg.AlterPartitionRequestTopicPartition) {
			p.NewEpochISR[1].BrokerEpoch = 1
		}, []int32{1, 2}, errcode.IneligibleReplica},
		"fenced replica":     {nil, []int32{1, 2, 4}, errcode.IneligibleReplica},
		"not a replica":      {nil, []int32{1, 5}, errcode.InvalidRequest},
		"replica twice":      {nil, []int32{1, 2, 2}, errcode.InvalidRequest},
		"without the leader": {nil, []int32{2}, errcode.InvalidRequest},
		"empty":              {nil, nil, errcode.InvalidRequest},
		"from a follower": {func(w *world, r *kmsg.AlterPartitionRequest, _ *kmsg.AlterPartitionRequestTopicPartition) {
			r.BrokerID = 2
			r.BrokerEpoch = w.epochs[2]
		}, []int32{1, 2}, errcode.InvalidRequest},
		"old leader epoch": {func(_ *world, _ *kmsg.AlterPartitionRequest, p *kmsg.AlterPartitionRequestTopicPartition) {
			p.LeaderEpoch--
		}, []int32{1}, errcode.FencedLeaderEpoch},
		"future leader epoch": {func(_ *world, _ *kmsg.AlterPartitionRequest, p *kmsg.AlterPartitionRequestTopicPartition) {
			p.LeaderEpoch++
		}, []int32{1}, errcode.NotController},
		"old partition epoch": {func(_ *world, _ *kmsg.AlterPartitionRequest, p *kmsg.AlterPartitionRequestTopicPartition) {
			p.PartitionEpoch--
		}, []int32{1}, errcode.InvalidUpdateVersion},
		"future epoch": {func(_ *world, _ *kmsg.AlterPartitionRequest, p *kmsg.AlterPartitionRequestTopicPartition) {
			p.PartitionEpoch++
		}, []int32{1}, errcode.NotController},
		"unknown partition": {func(_ *world, _ *kmsg.AlterPartitionRequest, p *kmsg.AlterPartitionRequestTopicPartition) {
			p.Partition = 9
		}, []int32{1}, errcode.UnknownTopicOrPartition},
		"starts to recover": {func(_ *world, _ *kmsg.AlterPartitionRequest, p *kmsg.AlterPartitionRequestTopicPartition) {
			p.LeaderRecoveryState = metarecord.Recovering
		}, []int32{1}, errcode.InvalidRequest},
		"unknown state": {func(_ *world, _ *kmsg.AlterPartitionRequest, p *kmsg.AlterPartitionRequestTopicPartition) {
			p.LeaderRecoveryState = 9
		}, []int32{1}, errcode.InvalidRequest},
		"stale sender": {func(_ *world, r *kmsg.AlterPartitionRequest, _ *kmsg.AlterPartitionRequestTopicPartition) {
			r.BrokerEpoch--
		}, []int32{1}, errcode.StaleBrokerEpoch},
		"version 2 has no epochs": {func(_ *world, r *kmsg.AlterPartitionRequest, p *kmsg.AlterPartitionRequestTopicPartition) {
			r.Version = 2
			p.NewISR = []int32{1, 2}
			p.NewEpochISR = nil
		}, nil, 0},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, nil)
			w.up(1, 2, 3, 4)
			w.mustCreate(assigned("a", []int32{1, 2, 3, 4}))
			w.silence(4)
			if code := w.alterISR("a", 0, nil, 1, 2); code != 0 {
				t.Fatalf("AlterPartition returned %s, want NONE", code.Name())
			}
			// The leader's epoch shall not be 0, so that one below it is no special value.
			var change func(*kmsg.AlterPartitionRequest, *kmsg.AlterPartitionRequestTopicPartition)
			if c.change != nil {
				change = func(r *kmsg.AlterPartitionRequest, p *kmsg.AlterPartitionRequestTopicPartition) { c.change(w, r, p) }
			}
			if code := w.alterISR("a", 0, change, c.isr...); code != c.want {
				t.Fatalf("got %s, want %s", code.Name(), c.want.Name())
			}
			if err := w.check(); err != nil {
				t.Fatal(err)
			}
		})
	}
}

func TestUnregisterBroker(t *testing.T) {
	w := newWorld(t, nil)
	w.up(1, 2)
	w.mustCreate(assigned("a", []int32{1, 2}))
	unregister := func(id int32) errcode.Code {
		req := kmsg.NewPtrUnregisterBrokerRequest()
		req.BrokerID = id
		return errcode.Code(w.apply(w.m.UnregisterBroker(req)).(*kmsg.UnregisterBrokerResponse).ErrorCode)
	}
	if code := unregister(999); code != errcode.BrokerIdNotRegistered {
		t.Fatalf("UnregisterBroker returned %s, want BROKER_ID_NOT_REGISTERED", code.Name())
	}
	if code := unregister(1); code != 0 || w.m.Image().Broker(1) != nil {
		t.Fatalf("UnregisterBroker returned %s and left broker %+v, want NONE and nil", code.Name(), w.m.Image().Broker(1))
	}
	w.wantPartition("a", 0, 2, []int32{2}, nil)
	if _, err := w.m.checkBrokerEpoch(1, w.epochs[1]); errcode.Of(err) != errcode.StaleBrokerEpoch {
		t.Fatal(err)
	}
}

func TestADirectoryThatWasGivenUpStaysOut(t *testing.T) {
	w := newWorld(t, nil)
	w.up(1, 2)
	change := func(c balance.Change) error {
		d, err := w.m.ChangeBalancer(&c)
		w.apply(d)
		return err
	}
	register := func(node int32, dir uuid.UUID) errcode.Code {
		req := w.registration(node, "")
		req.LogDirs = [][16]byte{dir}
		if b := w.m.Image().Broker(node); b != nil {
			req.IncarnationID = b.IncarnationID
		}
		return errcode.Code(w.apply(w.m.RegisterBroker(req)).(*kmsg.BrokerRegistrationResponse).ErrorCode)
	}
	first := uuid.UUID(w.dirs[1])
	second := uuid.UUID(w.dirs[2])
	replacement := uuid.Random()
	register(2, replacement)
	if err := change(balance.Change{GiveUp: []balance.LostDirs{{Node: 1, All: true}, {Node: 2}, {Node: 9}}}); err != nil {
		t.Fatal(err)
	}
	w.apply(w.m.UnregisterBroker(&kmsg.UnregisterBrokerRequest{BrokerID: 1}))
	got := []errcode.Code{register(1, first), register(1, uuid.Random()), register(2, second), register(2, replacement)}
	if want := []errcode.Code{errcode.PolicyViolation, errcode.None, errcode.PolicyViolation, errcode.None}; !slices.Equal(got, want) {
		t.Errorf("the lost and the new directories of two nodes get %v, want %v", got, want)
	}
	if err := change(balance.Change{TakeBack: []int32{9}}); err == nil {
		t.Error("a node without such a directory is taken back")
	}
	if err := change(balance.Change{TakeBack: []int32{1}}); err != nil || register(1, first) != errcode.None {
		t.Errorf("taking it back gives %v, and it must then register", err)
	}
}

func TestProducerIDs(t *testing.T) {
	w := newWorld(t, nil)
	w.up(1)
	allocate := func(id int32, epoch int64, trusted bool) *kmsg.AllocateProducerIDsResponse {
		req := kmsg.NewPtrAllocateProducerIDsRequest()
		req.BrokerID = id
		req.BrokerEpoch = epoch
		return w.apply(w.m.AllocateProducerIDs(req, trusted)).(*kmsg.AllocateProducerIDsResponse)
	}
	// Logs that are taken over from Kafka have ids from 0 on.
	r := allocate(1, w.epochs[1], true)
	first := r.ProducerIDStart
	if r.ErrorCode != 0 || first < 1<<51 || first >= 1<<53 || r.ProducerIDLen != 1000 {
		t.Fatalf("got %+v, want 1000 ids between 2^51 and 2^53", r)
	}
	if r := allocate(-1, -1, true); r.ErrorCode != 0 || r.ProducerIDStart != first+1000 {
		t.Fatalf("got %+v, want ids from %d", r, first+1000)
	}
	for _, r := range []*kmsg.AllocateProducerIDsResponse{allocate(1, 0, true), allocate(-1, -1, false)} {
		if errcode.Code(r.ErrorCode) != errcode.StaleBrokerEpoch {
			t.Fatalf("got %+v, want STALE_BROKER_EPOCH", r)
		}
	}
}

// TestReassignmentDropsELR: a replica that a reassignment takes away leaves the eligible leaders too.
func TestReassignmentDropsELR(t *testing.T) {
	w := newWorld(t, map[string]string{"min.insync.replicas": "2"})
	w.up(1, 2)
	w.mustCreate(assigned("a", []int32{1, 2}))
	w.silence(1)
	w.wantPartition("a", 0, 2, []int32{2}, []int32{1})
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	to := kmsg.AlterPartitionAssignmentsRequestTopicPartition{Replicas: []int32{2}}
	req.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: "a", Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{to}}}
	w.apply(w.m.alterPartitionReassignments(request{}, req))
	w.wantPartition("a", 0, 2, []int32{2}, nil)
}

// TestReassignmentReplaced: a reassignment takes the place of one in flight, and can be completed.
func TestReassignmentReplaced(t *testing.T) {
	for name, c := range map[string]struct{ second, replicas, adding, removing []int32 }{
		"back to where it was":            {[]int32{1, 2}, []int32{1, 2}, nil, nil},
		"without the one that was coming": {[]int32{2, 1}, []int32{2, 1}, nil, nil},
		"one of those that were to go":    {[]int32{3, 1}, []int32{3, 1, 2}, []int32{3}, []int32{2}},
		"yet another":                     {[]int32{3, 4}, []int32{3, 4, 1, 2}, []int32{3, 4}, []int32{1, 2}},
		"all":                             {[]int32{1, 2, 3}, []int32{1, 2, 3}, []int32{3}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, nil)
			w.up(1, 2, 3, 4)
			w.mustCreate(assigned("a", []int32{1, 2}))
			for _, target := range [][]int32{{3, 2}, c.second} {
				req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
				req.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: "a",
					Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: target}}}}
				w.apply(w.m.alterPartitionReassignments(request{}, req))
			}
			p := w.partition("a", 0)
			if !slices.Equal(p.Replicas, c.replicas) || !slices.Equal(p.AddingReplicas, c.adding) || !slices.Equal(p.RemovingReplicas, c.removing) {
				t.Fatalf("got %+v; want replicas %v, adding %v, removing %v", p, c.replicas, c.adding, c.removing)
			}
			if p.IsReassigning() {
				w.alterISR("a", 0, nil, p.Replicas...)
			}
			w.finishHandovers()
			p = w.partition("a", 0)
			if !slices.Equal(p.Replicas, c.second) || p.IsReassigning() {
				t.Fatalf("got %+v, want replicas %v and no reassignment", p, c.second)
			}
		})
	}
}

func TestReassignment(t *testing.T) {
	w := newWorld(t, nil)
	w.up(1, 2, 3, 4)
	w.mustCreate(assigned("a", []int32{1, 2}))
	reassign := func(partition int32, replicas []int32) errcode.Code {
		req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
		req.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: "a",
			Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Partition: partition, Replicas: replicas}}}}
		return errcode.Code(w.apply(w.m.alterPartitionReassignments(request{}, req)).(*kmsg.AlterPartitionAssignmentsResponse).Topics[0].Partitions[0].ErrorCode)
	}
	list := func() []kmsg.ListPartitionReassignmentsResponseTopic {
		return w.m.ListPartitionReassignments(kmsg.NewPtrListPartitionReassignmentsRequest(), "").Reply.(*kmsg.ListPartitionReassignmentsResponse).Topics
	}
	for name, c := range map[string]struct {
		got, want errcode.Code
	}{
		"to where it is":    {reassign(0, []int32{1, 2}), 0},
		"nothing to cancel": {reassign(0, nil), errcode.NoReassignmentInProgress},
		"unknown broker":    {reassign(0, []int32{1, 99}), errcode.InvalidReplicaAssignment},
		"no replicas":       {reassign(0, []int32{}), errcode.InvalidReplicaAssignment},
		"same twice":        {reassign(0, []int32{1, 1}), errcode.InvalidReplicaAssignment},
		"unknown partition": {reassign(7, []int32{1, 2}), errcode.UnknownTopicOrPartition},
	} {
		if c.got != c.want {
			t.Errorf("%s: got %s, want %s", name, c.got.Name(), c.want.Name())
		}
	}
	if len(list()) != 0 {
		t.Fatalf("got %+v, want no reassignments", list())
	}
	if code := reassign(0, []int32{3, 4}); code != 0 {
		t.Fatalf("the reassignment returned %s, want NONE", code.Name())
	}
	p := w.partition("a", 0)
	if !slices.Equal(p.Replicas, []int32{3, 4, 1, 2}) || !slices.Equal(p.AddingReplicas, []int32{3, 4}) || !slices.Equal(p.RemovingReplicas, []int32{1, 2}) || p.Leader != 1 {
		t.Fatalf("got %+v; want replicas [3 4 1 2], adding [3 4], removing [1 2], leader 1", p)
	}
	if got := list(); len(got) != 1 || len(got[0].Partitions) != 1 {
		t.Fatalf("got %+v, want one reassignment", got)
	}
	if code := w.alterISR("a", 0, nil, 1, 2, 3); code != 0 {
		t.Fatalf("AlterPartition returned %s, want NONE", code.Name())
	}
	w.m.sessions.Node(1).FullDirs = []uuid.UUID{w.dirs[1]} // A leader that is unfit is replaced without a notice.
	if code := w.alterISR("a", 0, nil, 1, 2, 3, 4); code != errcode.NewLeaderElected {
		t.Fatalf("AlterPartition returned %s, want NEW_LEADER_ELECTED", code.Name())
	}
	p = w.partition("a", 0)
	if !slices.Equal(p.Replicas, []int32{3, 4}) || p.AddingReplicas != nil || p.RemovingReplicas != nil || p.Leader != 3 || len(list()) != 0 {
		t.Fatalf("got %+v; want replicas [3 4], leader 3, no reassignment", p)
	}
	reassign(0, []int32{4, 1})
	if code := reassign(0, nil); code != 0 {
		t.Fatalf("the reassignment returned %s, want NONE", code.Name())
	}
	p = w.partition("a", 0)
	if !slices.Equal(p.Replicas, []int32{4, 3}) && !slices.Equal(p.Replicas, []int32{3, 4}) || p.IsReassigning() {
		t.Fatalf("got %+v; want replicas 3 and 4, no reassignment", p)
	}
	if err := w.check(); err != nil {
		t.Fatal(err)
	}
	v1 := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	v1.Version = 1
	v1.AllowReplicationFactorChange = false
	v1.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: "a",
		Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: []int32{1, 2, 3}}}}}
	resp := w.apply(w.m.alterPartitionReassignments(request{}, v1)).(*kmsg.AlterPartitionAssignmentsResponse)
	if code := errcode.Code(resp.Topics[0].Partitions[0].ErrorCode); code != errcode.InvalidReplicationFactor {
		t.Fatalf("the reassignment returned %s, want INVALID_REPLICATION_FACTOR", code.Name())
	}
}

// TestCleanShutdownOfAnotherRun: a clean stop counts only for the last run that the controller knows. What was written in a later one
// may be lost.
func TestCleanShutdownOfAnotherRun(t *testing.T) {
	w := newWorld(t, map[string]string{"min.insync.replicas": "2"})
	w.up(1, 2)
	w.mustCreate(assigned("a", []int32{1, 2}))
	earlier := w.epochs[1]
	w.silence(1)
	w.up(1)
	if code := w.alterISR("a", 0, nil, 2, 1); code != 0 {
		t.Fatalf("AlterPartition returned %s, want NONE", code.Name())
	}
	w.silence(1)
	w.wantPartition("a", 0, 2, []int32{2}, []int32{1})
	req := w.registration(1, "")
	req.PreviousBrokerEpoch = earlier
	w.apply(w.m.RegisterBroker(req))
	w.wantPartition("a", 0, 2, []int32{2}, nil)
}

// TestUnregisteredNodeLeavesTheELR: nobody knows what a node did after it was unregistered, so what it had does not count when it
// comes back.
func TestUnregisteredNodeLeavesTheELR(t *testing.T) {
	w := newWorld(t, map[string]string{"min.insync.replicas": "2"})
	w.up(1, 2)
	w.mustCreate(assigned("a", []int32{1, 2}))
	w.silence(1)
	w.wantPartition("a", 0, 2, []int32{2}, []int32{1})
	req := kmsg.NewPtrUnregisterBrokerRequest()
	req.BrokerID = 1
	w.apply(w.m.UnregisterBroker(req))
	again := w.registration(1, "")
	again.PreviousBrokerEpoch = w.epochs[1]
	w.apply(w.m.RegisterBroker(again))
	w.wantPartition("a", 0, 2, []int32{2}, nil)
}

// TestEligibleReplicaWaitsForTheISR: as long as there is an ISR, its members have more than a replica of the ELR, which must not lead
// before them, however much it is preferred.
func TestEligibleReplicaWaitsForTheISR(t *testing.T) {
	w := newWorld(t, map[string]string{"min.insync.replicas": "2"})
	w.up(1, 2, 3)
	w.mustCreate(assigned("t", []int32{2, 1, 3}))
	w.silence(1, 2)
	w.wantPartition("t", 0, 3, []int32{3}, []int32{2})
	// Node 2 comes back without having lost anything.
	req := w.registration(2, "")
	req.PreviousBrokerEpoch = w.epochs[2]
	w.epochs[2] = w.apply(w.m.RegisterBroker(req)).(*kmsg.BrokerRegistrationResponse).BrokerEpoch
	w.beat(2, nil)
	w.wantPartition("t", 0, 3, []int32{3}, []int32{2})
	d, _ := w.m.BalanceLeaders()
	w.apply(d)
	elect := kmsg.NewPtrElectLeadersRequest()
	elect.Topics = []kmsg.ElectLeadersRequestTopic{{Topic: "t", Partitions: []int32{0}}}
	resp := w.apply(w.m.ElectLeaders(elect)).(*kmsg.ElectLeadersResponse)
	if code := errcode.Code(resp.Topics[0].Partitions[0].ErrorCode); code != errcode.PreferredLeaderNotAvailable {
		t.Errorf("ElectLeaders returned %s, want PREFERRED_LEADER_NOT_AVAILABLE", code.Name())
	}
	w.wantPartition("t", 0, 3, []int32{3}, []int32{2})
	// Without an ISR it is the best there is.
	w.silence(3)
	w.wantPartition("t", 0, 2, []int32{2}, []int32{3})
}

func TestRestartAfterCrash(t *testing.T) {
	for single, want := range map[bool]errcode.Code{true: errcode.None, false: errcode.DuplicateBrokerRegistration} {
		w := newWorld(t, nil)
		w.m.settings.SingleProcess = single
		w.up(1)
		w.m.Reset(w.m.Image(), w.loader.NextOffset(), w.now)
		if got := errcode.Code(w.register(1, "").ErrorCode); got != want {
			t.Errorf("single process %t: got %s, want %s", single, got.Name(), want.Name())
		}
	}
}
