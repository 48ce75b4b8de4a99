package replica

import (
	"time"

	"chancery.example/chancery.git/storaged/internal/log"
)

// Move switches the replica to another log directory. change runs in the loop, so nothing is written meanwhile; it receives
// the current log and returns the new location, or false to stay. A location without a log leaves the replica offline.
// Move returns that result, or false for an offline replica.
func (r *Replica) Move(change func(present *log.Log) (Home, bool)) bool {
	moved := false
	r.Do(func() {
		if !r.usable() {
			return
		}
		var to Home
		to, moved = change(r.Log())
		if !moved {
			return
		}
		if to.Log == nil {
			r.home.Store(&Home{to.Dir, r.Log()})
			r.goOffline()
			return
		}
		to.Log.SetConfig(r.config)
		to.Log.SetRemoteEndOffset(r.Log().RemoteEndOffset())
		to.Log.SetHighWatermark(r.machine.HighWatermark())
		r.home.Store(&to)
		r.publish()
	})
	return moved
}

// Throttled reports whether the topic's configs subject this replica to the leader and follower replication quotas.
func (r *Replica) Throttled() (asLeader, asFollower bool) {
	return r.leaderThrottled.Load(), r.followerThrottled.Load()
}

// CountReplicated charges bytes sent to a follower to the leader quota.
func (r *Replica) CountReplicated(now time.Time, bytes int) {
	if bytes > 0 && r.leaderThrottled.Load() {
		r.env.LeaderQuota.Record(now, bytes)
	}
}
