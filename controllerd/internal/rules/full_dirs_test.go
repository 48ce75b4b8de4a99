package rules

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/extensions/heartbeat"
	"chancery.example/chancery.git/services/kafka/uuid"
)

func TestLeadersLeaveFullDirectories(t *testing.T) {
	w := newWorld(t, map[string]string{"min.insync.replicas": "2"})
	w.up(1, 2, 3)
	all := []int32{1, 2, 3}
	w.mustCreate(assigned("t", all), assigned("alone", []int32{1}))
	fill := func(id int32) {
		w.beat(id, func(r *kmsg.BrokerHeartbeatRequest) { heartbeat.SetFullDirs(r, []uuid.UUID{w.dirs[id]}) })
	}
	balance := func() {
		d, _ := w.m.BalanceLeaders()
		w.apply(d)
	}
	fill(1)
	balance()
	w.wantPartition("t", 0, 2, all, nil)
	w.wantPartition("alone", 0, 1, []int32{1}, nil)
	fill(2) // Node 3 cannot take writes alone.
	w.wantPartition("t", 0, 2, all, nil)
	w.beat(1, nil)
	balance()
	w.wantPartition("t", 0, 1, all, nil)
}
