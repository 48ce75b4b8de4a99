package etcdlog

import (
	"reflect"
	"time"

	"go.etcd.io/etcd/server/v3/etcdserver"
)

// restingTick is the time between Raft's ticks in a member that leads and has no other members. It has nobody to send heartbeats
// to, and cannot lose the lead.
const restingTick = time.Minute

// raftClock slows Raft's ticks while they have no use. It belongs to one goroutine.
type raftClock struct {
	// ticker is nil if etcd no longer has it where this code looks. Raft then ticks at its usual rate.
	ticker  *time.Ticker
	tick    time.Duration
	resting bool
}

// newRaftClock takes the ticker from a private field. etcd has one rate for a member's whole life, and only ticks start the first
// election safely, so a member that starts quickly would otherwise tick 200 times a second for good.
func newRaftClock(server *etcdserver.EtcdServer) *raftClock {
	c := &raftClock{tick: time.Duration(server.Cfg.TickMs) * time.Millisecond}
	if node := reflect.ValueOf(server).Elem().FieldByName("r"); node.Kind() == reflect.Struct {
		if field := node.FieldByName("ticker"); field.IsValid() && field.Type() == reflect.TypeFor[*time.Ticker]() {
			c.ticker = (*time.Ticker)(field.UnsafePointer())
		}
	}
	return c
}

func (c *raftClock) rest(resting bool) {
	if c.ticker == nil || resting == c.resting {
		return
	}
	if c.resting = resting; resting {
		c.ticker.Reset(restingTick)
	} else {
		c.ticker.Reset(c.tick)
	}
}
