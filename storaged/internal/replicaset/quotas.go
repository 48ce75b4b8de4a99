package replicaset

import (
	"time"

	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// quotas are the bounds on copying: what leaders here give to followers that are not in sync (leader.replication.throttled.rate),
// what followers here take (follower.replication.throttled.rate), both for the partitions that their topics' configs name
// (KIP-73), and what moves between log directories copy (replica.alter.log.dirs.io.max.bytes.per.second).
type quotas struct {
	leader, follower, moves *ratelimit.Quota
}

func newQuotas(c *configdef.Node) quotas {
	replication := func() *ratelimit.Quota {
		return ratelimit.NewQuota(configdef.ReplicationQuotaWindowNum.Of(c), time.Duration(configdef.ReplicationQuotaWindowSizeSeconds.Of(c))*time.Second)
	}
	q := quotas{leader: replication(), follower: replication(), moves: ratelimit.NewQuota(
		configdef.AlterLogDirsReplicationQuotaWindowNum.Of(c), time.Duration(configdef.AlterLogDirsReplicationQuotaWindowSizeSeconds.Of(c))*time.Second)}
	q.configure(c)
	return q
}

// configure takes new bounds.
func (q *quotas) configure(c *configdef.Node) {
	q.leader.SetBound(configdef.LeaderReplicationThrottledRate.Of(c))
	q.follower.SetBound(configdef.FollowerReplicationThrottledRate.Of(c))
	q.moves.SetBound(configdef.ReplicaAlterLogDirsIOMaxBytesPerSecond.Of(c))
}

// Throttle describes a replication quota.
type Throttle struct {
	Name string
	// Bytes were counted since the start; Rate is in bytes per second.
	Bytes, Rate int64
}

// Throttles returns the replication quotas.
func (s *Set) Throttles() []Throttle {
	now := time.Now()
	describe := func(name string, q *ratelimit.Quota) Throttle {
		return Throttle{Name: name, Bytes: q.Total(), Rate: int64(q.Rate(now))}
	}
	return []Throttle{describe("leader", s.quotas.leader), describe("follower", s.quotas.follower), describe("log_dirs", s.quotas.moves)}
}
