package activity

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/storaged/internal/partition"
	"chancery.example/chancery.git/storaged/internal/replica"
)

// This file has two reports about followers: which ones lag behind their leaders, and which ones make acks=all wait.

const (
	// inspectTimeout bounds the wait for the replicas' loops.
	inspectTimeout = time.Second
	// normalLagSeconds is how far behind a healthy follower may appear: an idle one reports only this often.
	normalLagSeconds = 1
)

// stragglers returns the followers that are behind or outside the ISR, in those of some replicas that lead. Only a replica's loop knows
// them, so it asks just the leaders whose view shows uncommitted records or an incomplete ISR. gaps counts those that do not answer in
// time.
func (m *Monitor) stragglers(of []*replica.Replica) (out []replica.Straggler, gaps report.Gaps) {
	of = slices.DeleteFunc(of, func(r *replica.Replica) bool {
		v := r.View()
		return !v.Leads() || r.Disk().Hung || v.HighWatermark == v.LogEnd && len(v.ISR) == len(v.Replicas)
	})
	answers := make(chan []replica.Straggler, len(of))
	for _, r := range of {
		r.Stragglers(answers)
	}
	timeout := time.After(inspectTimeout)
	for i := range of {
		select {
		case some := <-answers:
			out = append(out, some...)
		case <-timeout:
			gaps.AddUnanswered(fmt.Sprintf("%d partitions on node %d", len(of)-i, m.id), report.TimedOut)
			return out, gaps
		}
	}
	return out, gaps
}

func (m *Monitor) laggingReplicas(_ context.Context, q report.TopicsQuery) report.Result[report.ReplicaLag] {
	now := time.Now()
	selected := m.selected(q)
	rows := m.ownLag(selected, now)
	stragglers, gaps := m.stragglers(selected)
	limited := m.replicas.Env().LeaderQuota.Bound() < math.MaxInt64
	for _, s := range stragglers {
		throttled, _ := s.Of.Throttled()
		row := report.ReplicaLag{
			TopicPartition: nameOf(s.Of), Leader: m.id, Follower: s.Follower, InSync: s.InSync, Records: s.LeaderEnd - s.LogEnd,
			Seconds: secondsSince(s.CaughtUp), LastFetchSeconds: secondsSince(s.LastFetch),
			ProducedPerSecond: m.perSecond(s.Of, now)[recordsIn], Throttled: throttled && limited && !s.InSync,
			StalledSeconds: m.progressOf(s.Of, s.Follower).stalledFor().Seconds(),
		}
		if p := m.replicas.Applied().Partition(s.Of.Key().TopicID, s.Of.Key().Partition); p != nil {
			row.Adding = !s.InSync && slices.Contains(p.AddingReplicas, s.Follower)
		}
		if s.LogEnd == partition.UnknownOffset {
			row.Records = -1
		}
		if !s.InSync || row.Seconds > normalLagSeconds {
			rows = append(rows, row)
		}
	}
	return report.Result[report.ReplicaLag]{Rows: rows, Gaps: gaps}
}

// ownLag describes this node's followers that fail or are outside the ISR, for the gateway to join with their leaders' rows.
func (m *Monitor) ownLag(of []*replica.Replica, now time.Time) (rows []report.ReplicaLag) {
	image := m.replicas.Applied()
	limited := configdef.FollowerReplicationThrottledRate.Of(m.replicas.Config()) < math.MaxInt64
	for _, r := range of {
		p := image.Partition(r.Key().TopicID, r.Key().Partition)
		if p == nil || p.Leader == m.id {
			continue
		}
		if failure := m.replicas.FetchFailure(r); failure != "" || !slices.Contains(p.ISR, m.id) {
			_, throttled := r.Throttled()
			own := m.progressOf(r, m.id)
			rows = append(rows, report.ReplicaLag{
				TopicPartition: nameOf(r), Leader: metadata.NoLeader, Follower: m.id,
				CopiedPerSecond: m.perSecond(r, now)[recordsCopied], Throttled: throttled && limited, Failure: failure,
				StalledSeconds: own.stalledFor().Seconds(), Truncating: own.loops(),
			})
		}
	}
	return rows
}

func (m *Monitor) slowReplicas(context.Context, report.Query) (out report.Result[report.AckWait]) {
	rows := m.ackWaits()
	var stragglers []replica.Straggler
	stragglers, out.Gaps = m.stragglers(m.replicas.All())
	for _, s := range stragglers {
		if !s.AwaitedSince.IsZero() {
			row := entry(rows, s.Follower)
			row.PendingMs = max(row.PendingMs, float64(time.Since(s.AwaitedSince).Milliseconds()))
		}
	}
	for follower, row := range rows {
		row.Leader = m.id
		row.Follower = follower
		out.Rows = append(out.Rows, *row)
	}
	return out
}
