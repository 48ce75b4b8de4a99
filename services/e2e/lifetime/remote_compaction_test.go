package lifetime

import (
	"math/rand/v2"
	"slices"
	"time"
)

// remoteCompactionSteps is the life with compacted and tiered topics that CI plays.
const remoteCompactionSteps = "testdata/remote-compaction.txt"

// punctualTopic has maxCompactionLag if it is compacted and remote-only. The rounds of other topics go by their dirty ratio.
const (
	punctualTopic    = "a"
	maxCompactionLag = 2 * time.Second
)

// withRemoteCompaction makes some topics both compacted and tiered, from their start or from a later step on. Its random stream is
// one that changes no fixed life.
func (p *planner) withRemoteCompaction(seed uint64) plan {
	p.random = rand.New(rand.NewPCG(seed, 238))
	for _, drawn := range p.topics {
		at := slices.IndexFunc(p.plan, func(s step) bool { return s[0] == "create" && s[1] == drawn[1] })
		create := p.plan[at]
		isCompacted := slices.Contains(create, compacted)
		if isCompacted == slices.Contains(create, remoteOnly) || p.random.IntN(100) >= 40 || !p.pick(compacted, tiered, remoteOnly) {
			continue
		}
		switch {
		case !isCompacted:
			p.plan[at] = append(create, compacted)
		case p.random.IntN(2) == 0 && p.pick("switch-tiering"):
			p.plan[at] = append(create, remoteOnly)
			checked := 1 + slices.IndexFunc(p.plan, func(s step) bool { return s[0] == "check" })
			p.plan = slices.Insert(p.plan, checked, step{"switch-tiering", create[1], "0"})
		default:
			p.plan[at] = append(create, tiered, remoteOnly)
		}
	}
	return p.plan
}

// mayCompactRemotely reports whether a topic has a local retention in the primary, and all processes are there to support it.
func (l *life) mayCompactRemotely(t *topic) bool {
	return t.has(remoteOnly) && t.createdAt == l.primary && l.primary.isWhole() && t.lostObject == ""
}

// tierCompacted tiers a topic that the storage nodes have compacted so far, under a writer. There is no way back.
func (l *life) tierCompacted(t *topic, n int) {
	if l.skips(t.tieredAt[l.primary.name] || !l.mayCompactRemotely(t)) {
		return
	}
	t.tieredAt[l.primary.name] = true
	t.rewritten = true
	l.whileWriting(t, n, false, func() {
		l.must("tier "+t.name, l.configure(t, map[string]string{"remote.storage.enable": "true", "remote.log.delete.on.disable": "false"}))
	})
}

// holdsCompactionUp reports whether an open transaction may keep a topic beyond its max.compaction.lag.ms.
func (l *life) holdsCompactionUp() bool {
	t := l.topics[punctualTopic]
	return t != nil && t.rewritten && t.transaction != nil
}
