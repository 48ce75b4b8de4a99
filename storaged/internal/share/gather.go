package share

import (
	"context"
	"time"

	"chancery.example/chancery.git/services/kafka/sharestate"
)

// gatherTimeout is how long a slow shard can hold up the partitions that were written together with its own.
const gatherTimeout = 500 * time.Millisecond

// gathering collects state writes of one group. A consumer acknowledges records of many partitions in one request, and each partition
// must then store its state. Gathered, those writes reach each coordinator in one call.
//
// That call is tried once: a partition whose write did not succeed continues alone in writeState, which handles all failures. So a
// coordinator shard that is slow or moving delays the other partitions only once. A coordinator of an older release refuses a call for
// several shards, and every partition then continues alone.
type gathering struct {
	manager *Manager
	group   string
	writes  []gatheredWrite
	entries []sharestate.Entry
}

type gatheredWrite struct {
	partition *partition
	// covered is how many of the partition's acknowledgers the write answers.
	covered int
}

// addLocked begins a partition's next write. The caller has set p.writing, and must call send.
func (g *gathering) addLocked(p *partition) {
	// Only writeState handles a closed partition, or tells the coordinator of a new leader epoch.
	if p.closed != nil || p.leaderEpoch != p.seenEpoch.Load() {
		g.manager.background.Go(p.writeState)
		return
	}
	if len(g.writes) == 0 {
		g.manager.background.Add(1) // now, because Close waits only for what began before it handed the partition over
	}
	change := p.window.BeginWrite()
	change.StateEpoch = p.stateEpoch
	change.LeaderEpoch = p.leaderEpoch
	g.writes = append(g.writes, gatheredWrite{p, len(p.acknowledgers)})
	g.entries = append(g.entries, sharestate.Entry{TopicIDPartition: p.replica.Key(), State: change})
}

// lock takes a partition's mutex. That may be held across a disk read, for which the writes of other partitions must not wait.
func (g *gathering) lock(p *partition) {
	if !p.mu.TryLock() {
		g.send()
		p.mu.Lock()
	}
}

// send starts the writes that were added, and leaves the gathering empty.
func (g *gathering) send() {
	if len(g.writes) > 0 {
		go g.write(g.writes, g.entries)
		g.writes = nil
		g.entries = nil
	}
}

// write makes the call, and gathers the next writes of the partitions that have changed again meanwhile.
func (g *gathering) write(writes []gatheredWrite, entries []sharestate.Entry) {
	m := g.manager
	defer m.background.Done()
	ctx, cancel := context.WithTimeout(m.ctx, gatherTimeout)
	defer cancel()
	began := time.Now()
	written := m.config.States.TryWrite(ctx, g.group, entries)
	took := time.Since(began)
	next := &gathering{manager: m, group: g.group}
	defer next.send()
	for i, w := range writes {
		p := w.partition
		if !written[i] {
			m.background.Go(p.writeState)
			continue
		}
		m.metrics.writeTime.Observe(took)
		if p.mu.TryLock() {
			next.continueLocked(w)
			p.mu.Unlock()
			continue
		}
		m.background.Go(func() { // for the same reason as in lock
			alone := &gathering{manager: m, group: g.group}
			defer alone.send()
			p.mu.Lock()
			defer p.mu.Unlock()
			alone.continueLocked(w)
		})
	}
}

// continueLocked completes a write that has succeeded, and adds the changes that arrived meanwhile.
func (g *gathering) continueLocked(w gatheredWrite) {
	p := w.partition
	p.writtenLocked(w.covered)
	if p.window.Summary().Unsaved {
		g.addLocked(p)
	} else {
		p.endWritingLocked()
	}
}
