package rules

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/heartbeat"
	"chancery.example/chancery.git/services/kafka/errcode"
)

func (w *world) followUp() {
	w.t.Helper()
	for w.m.FollowUpIsDue(w.now) {
		w.apply(w.m.FollowUp())
	}
}

// finishHandovers lets all leaders that are to be replaced get their notices, and confirm them.
func (w *world) finishHandovers() {
	w.t.Helper()
	w.followUp()
	for _, stamp := range metadata.Notices(w.m.Image()) {
		w.m.notices.confirm([]int64{stamp.Offset})
	}
	w.followUp()
}

// moveTo reassigns the first partition of the topic t, or without replicas cancels that.
func (w *world) moveTo(replicas ...int32) {
	w.t.Helper()
	req := &kmsg.AlterPartitionAssignmentsRequest{AllowReplicationFactorChange: true, Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{
		{Topic: "t", Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: replicas}}},
	}}
	if got := w.outcomeFor("User:admin", req); got != errcode.None {
		w.t.Fatalf("got %s for a move to %v, want no error", got.Name(), replicas)
	}
}

func (w *world) reportNotices(node int32) {
	w.t.Helper()
	var offsets []int64
	for _, stamp := range metadata.Notices(w.m.Image()) {
		offsets = append(offsets, stamp.Offset)
	}
	w.beat(node, func(req *kmsg.BrokerHeartbeatRequest) { heartbeat.SetReadyNotices(req, offsets) })
	w.followUp()
}

func (w *world) electPreferred() *kmsg.ElectLeadersResponse {
	return w.apply(w.m.ElectLeaders(&kmsg.ElectLeadersRequest{TimeoutMillis: 1000})).(*kmsg.ElectLeadersResponse)
}

func worldOfThree(t *testing.T) *world {
	w := newWorld(t, nil)
	w.up(1, 2, 3)
	return w
}

func TestAFitLeaderIsReplacedOnlyAfterANotice(t *testing.T) {
	// Each of these is to take the leadership from node 1, and give it to node 2.
	plans := map[string]func(w *world){
		"a move of the only replica": func(w *world) {
			w.mustCreate(assigned("t", []int32{1}))
			w.moveTo(2)
			w.alterISR("t", 0, nil, 1, 2)
		},
		"fewer replicas": func(w *world) {
			w.mustCreate(assigned("t", []int32{1, 2, 3}))
			w.moveTo(2, 3)
		},
		"a preferred election": func(w *world) {
			w.mustCreate(assigned("t", []int32{1, 2, 3}))
			w.moveTo(2, 1, 3)
			w.electPreferred()
		},
		"periodic balancing": func(w *world) {
			w.mustCreate(assigned("t", []int32{1, 2, 3}))
			w.moveTo(2, 1, 3)
			d, _ := w.m.BalanceLeaders()
			w.apply(d)
		},
		"a cancellation": func(w *world) {
			w.mustCreate(assigned("t", []int32{2}))
			w.moveTo(1, 3)
			w.alterISR("t", 0, nil, 2, 1)
			w.electPreferred()
			w.followUp()
			w.reportNotices(2)
			w.moveTo()
		},
	}
	ends := map[string]func(w *world){
		"it is confirmed": func(w *world) { w.reportNotices(1) },
		"it is confirmed late": func(w *world) {
			w.advance(metadata.HandoverTimeout)
			w.followUp()
			p := w.partition("t", 0)
			if p.Leader != 1 {
				w.t.Fatalf("got the leader %d after a notice that was not confirmed, want node 1 to stay", p.Leader)
			}
			if !p.IsReassigning() {
				w.electPreferred()
				w.followUp()
			}
			w.reportNotices(1)
		},
		"the leader stops": func(w *world) { w.beat(1, func(req *kmsg.BrokerHeartbeatRequest) { req.WantShutdown = true }) },
		"after a failover": func(w *world) {
			w.m.Reset(w.m.Image(), w.loader.NextOffset(), w.now)
			w.reportNotices(1)
		},
	}
	for planName, plan := range plans {
		for endName, end := range ends {
			t.Run(planName+"/"+endName, func(t *testing.T) {
				w := worldOfThree(t)
				plan(w)
				w.followUp()
				w.beat(1, func(req *kmsg.BrokerHeartbeatRequest) { heartbeat.SetReadyNotices(req, []int64{1}) })
				w.followUp()
				if p, notices := w.partition("t", 0), metadata.Notices(w.m.Image()); p.Leader != 1 || len(notices) != 1 {
					t.Fatalf("got the leader %d and the notices %v, want node 1 under notice", p.Leader, notices)
				}
				end(w)
				w.followUp()
				p := w.partition("t", 0)
				notices := metadata.Notices(w.m.Image())
				if err := w.check(); err != nil || p.Leader != 2 || p.IsReassigning() || len(notices) != 0 {
					t.Errorf("got %+v, the notices %v and %v; want node 2 to lead, and nothing left over", p, notices, err)
				}
			})
		}
	}
}

func TestAReassignmentSurvivesAFailoverBeforeItsNotice(t *testing.T) {
	w := worldOfThree(t)
	w.mustCreate(assigned("t", []int32{1, 2}))
	w.moveTo(2)
	w.m.Reset(w.m.Image(), w.loader.NextOffset(), w.now)
	w.followUp()
	w.reportNotices(1)
	if p := w.partition("t", 0); !slices.Equal(p.Replicas, []int32{2}) {
		t.Errorf("got the replicas %v, want [2]", p.Replicas)
	}
}

func TestAnElectionIsAnsweredByItsOutcome(t *testing.T) {
	for want, end := range map[errcode.Code]func(*world){
		errcode.RequestTimedOut: func(*world) {},
		errcode.None:            func(w *world) { w.reportNotices(1) },
		errcode.PreferredLeaderNotAvailable: func(w *world) {
			w.alterISR("t", 0, nil, 1)
			w.reportNotices(1)
		},
	} {
		w := worldOfThree(t)
		w.mustCreate(assigned("t", []int32{1, 2}))
		w.moveTo(2, 1)
		began := w.electPreferred()
		w.followUp()
		end(w)
		resp, waiting := w.m.ElectionOutcome(began)
		if got := errcode.Code(resp.Topics[0].Partitions[0].ErrorCode); got != want || waiting != (want == errcode.RequestTimedOut) {
			t.Errorf("got %s and waiting=%t, want %s", got.Name(), waiting, want.Name())
		}
	}
}
