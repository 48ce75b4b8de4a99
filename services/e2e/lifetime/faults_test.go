package lifetime

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit"
)

// isWhole reports whether no fault keeps anything away.
func (s *site) isWhole() bool { return len(s.away) == 0 }

func (s *site) lacks(prefix string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(s.away)), func(name string) bool { return strings.HasPrefix(name, prefix) })
}

func (s *site) lacksANode() bool { return s.lacks("storage-") }

// serves reports whether each partition of a topic has enough replicas for writes. Between steps, at most one node is away.
func (s *site) serves(t *topic) bool {
	return !s.lacksANode() || !slices.ContainsFunc(s.describe(t).Partitions, func(p kmsg.MetadataResponseTopicPartition) bool {
		return len(p.Replicas) < 3 && slices.ContainsFunc(p.Replicas, func(node int32) bool { return s.away[nodeName(node)] != nil })
	})
}

// heal brings back all that is away.
func (s *site) heal() {
	for _, name := range slices.Sorted(maps.Keys(s.away)) {
		s.away[name]()
	}
	clear(s.away)
	for _, p := range s.Processes() {
		s.AwaitReady(p.Name)
	}
}

// absence takes the node of one of a topic's replicas away until the next check, under a writer if the topic can bear it.
func absence(begin func(*site, int32)) func(*life, *topic, int) {
	return func(l *life, t *topic, n int) {
		s := l.primary
		if l.skips(s.lacksANode() || l.copyDestroyed || !s.readsStore()) {
			return
		}
		s.awaitInSync()
		node := s.replica(t, n)
		if len(s.describe(t).Partitions[0].Replicas) < 3 || t.has(oneReplica) {
			begin(s, node)
		} else {
			l.whileWriting(t, n, false, func() { begin(s, node) })
		}
	}
}

// twoNodesAway kills a second node while one is away, which leaves partitions below min.insync.replicas under the pipeline. Then both
// return, the first with logs that lack acknowledged records.
func (l *life) twoNodesAway(t *topic, n int) {
	s := l.primary
	if l.skips(l.copyDestroyed || !s.readsStore()) {
		return
	}
	if !s.lacksANode() {
		absence((*site).killNode)(l, t, n)
	}
	l.write(t, n)
	kept := l.topics[keptTopic]
	running := slices.DeleteFunc(s.describe(kept).Partitions[0].ISR, func(node int32) bool { return s.away[nodeName(node)] != nil })
	second := running[n%len(running)]
	s.killNode(second)
	l.await(ruleStuck, nodeName(second)+" to leave the ISR", func() error {
		if isr := s.describe(kept).Partitions[0].ISR; slices.Contains(isr, second) {
			return fmt.Errorf("it is %v", isr)
		}
		return nil
	})
	s.heal()
}

func (s *site) stopNode(node int32) {
	s.Stop(nodeName(node))
	s.away[nodeName(node)] = func() { s.Start(nodeName(node)) }
}

func (s *site) killNode(node int32) { s.kill(nodeName(node)) }

func (s *site) kill(name string) {
	if s.away[name] == nil {
		s.Kill(name)
		s.away[name] = func() { s.Start(name) }
	}
}

func (s *site) pauseNode(node int32) {
	s.Pause(nodeName(node))
	s.away[nodeName(node)] = func() { s.Resume(nodeName(node)) }
}

// failDisk leaves a node running on a log directory in which no file can be opened. It exits when it notices.
func (s *site) failDisk(node int32) {
	name := nodeName(node)
	disk := s.disk(node)
	s.Pause(name)
	s.l.must("fail a disk", errors.Join(os.Rename(disk, disk+"-failed"), os.WriteFile(disk, nil, 0o644)))
	s.Resume(name)
	s.away[name] = func() {
		s.KillIfRunning(name)
		s.l.must("mend a disk", errors.Join(os.Remove(disk), os.Rename(disk+"-failed", disk)))
		s.Start(name)
	}
}

// mayDestroyACopy reports whether a fault may destroy one copy of something now, and if so waits until there are all others.
func (l *life) mayDestroyACopy() bool {
	if l.copyDestroyed || l.primary.lacksANode() || !l.primary.readsStore() {
		return false
	}
	l.copyDestroyed = true
	l.primary.awaitInSync()
	return true
}

// loseDisk restarts a node with an empty disk. That ruins the topics whose only replica was there, which diagnose must report
// at once, before another action moves the empty replica. For an odd number, tiering is away meanwhile.
func (l *life) loseDisk(t *topic, n int) {
	s := l.primary
	single := slices.DeleteFunc(l.allTopics(), func(t *topic) bool { return !t.has(oneReplica) })
	if l.skips(l.has(mirrored) && (len(single) > 0 || l.link != nil && l.link.has(defaultReplicas)) || !l.mayDestroyACopy()) {
		return
	}
	withoutTiering := n%2 == 1
	s.mustRun("balancer", "pause")
	s.awaitInSync()
	node := s.replica(t, n)
	ruined := slices.DeleteFunc(single, func(t *topic) bool {
		return !slices.ContainsFunc(s.describe(t).Partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader == node })
	})
	if withoutTiering {
		s.mustRun("configs", "set", "cluster", tieringTimeout+"=0")
		l.faulted = true
		l.tieringAway(t, n)
	}
	s.Kill(nodeName(node))
	l.must("lose a disk", os.RemoveAll(s.disk(node)))
	s.Restart(nodeName(node))
	if withoutTiering {
		for _, t := range ruined {
			if t.tieredAt[s.name] {
				s.awaitFinding(t, "lost-log-awaits-tiering")
			}
		}
		s.heal()
		s.mustRun("configs", "delete", "cluster", tieringTimeout)
	}
	for _, t := range ruined {
		t.ruined = true
		s.awaitFinding(t, "records-lost")
	}
	s.mustRun("balancer", "resume")
}

// tieringTimeout must not end the wait of a lost log.
const tieringTimeout = "log.recovery.tiering.timeout.ms"

func (s *site) awaitFinding(t *topic, check string) {
	s.l.await(ruleReport, "diagnose to report "+check+" for "+t.name, func() error {
		r := s.run("diagnose", "--topic", s.stored(t), "-o", "json")
		if !strings.Contains(r.out, `"`+check+`"`) {
			return fmt.Errorf("it says %s", r.out)
		}
		return r.want(exitFound)
	})
}

// damaging empties a file of one replica, or flips one of its bits, while its node is stopped.
func damaging(suffixes ...string) func(*life, *topic, int) {
	return func(l *life, t *topic, n int) {
		s := l.primary
		if l.skips(len(s.describe(t).Partitions[0].Replicas) < 3 || !l.mayDestroyACopy()) {
			return
		}
		node := s.replica(t, n)
		s.Stop(nodeName(node))
		suffix := suffixes[l.random.IntN(len(suffixes))]
		ofReplica, _ := filepath.Glob(filepath.Join(s.disk(node), s.stored(t)+"-0", "*"+suffix))
		ofDisk, _ := filepath.Glob(filepath.Join(s.disk(node), "*"+suffix))
		files := slices.Concat(ofDisk, ofReplica)
		if !l.skips(len(files) == 0) {
			// Recent files matter most.
			path := files[max(l.random.IntN(len(files)), l.random.IntN(len(files)))]
			data, err := os.ReadFile(path)
			l.must("read a file", err)
			how := "emptied"
			if len(data) == 0 || l.random.IntN(2) == 0 {
				data = nil
			} else {
				at := l.random.IntN(len(data))
				data[at] = data[at] ^ 1
				how = fmt.Sprint("flipped a bit in byte ", at, " of")
			}
			l.t.Log(how, strings.TrimPrefix(path, s.Dir()))
			l.must("damage a file", os.WriteFile(path, data, 0o644))
			s.damagedSegment = s.damagedSegment || suffix == ".log"
			if suffix == topicIDFile {
				s.damagedIDs[filepath.Dir(path)] = data
			}
		}
		s.Restart(nodeName(node))
	}
}

// damageSegment damages a segment's file. For every third number, a topic that was never tiered loses a replica's oldest segment instead.
func (l *life) damageSegment(t *topic, n int) {
	if n%3 != 0 || len(t.tieredAt) > 0 {
		damaging(".log")(l, t, n)
		return
	}
	s := l.primary
	if l.skips(len(s.describe(t).Partitions[0].Replicas) < 3 || !l.mayDestroyACopy()) {
		return
	}
	node := s.replica(t, n/3)
	s.Stop(nodeName(node))
	dir := filepath.Join(s.disk(node), s.stored(t)+"-0")
	segments, _ := filepath.Glob(filepath.Join(dir, "*.log"))
	if !l.skips(len(segments) < 2) {
		l.t.Log("removed", strings.TrimPrefix(segments[0], s.Dir()))
		files, _ := filepath.Glob(strings.TrimSuffix(segments[0], "log") + "*")
		for _, file := range files {
			l.must("remove a segment", os.Remove(file))
		}
	}
	s.Restart(nodeName(node))
}

// crashService kills a process other than a storage node under a writer, and starts it again.
func (l *life) crashService(t *topic, n int) {
	s := l.sites()[n%len(l.sites())]
	services := []string{"controllerd", "coordinatord", "tiering", "gateway", "mirroring"}
	processes := s.processesOf(services[l.random.IntN(len(services))])
	// Tiering may not become ready without its store.
	processes = slices.DeleteFunc(processes, func(p testkit.Process) bool {
		return s.away[p.Name] != nil || p.Service == "tiering" && !s.readsStore()
	})
	if l.skips(len(processes) == 0) {
		return
	}
	name := processes[l.random.IntN(len(processes))].Name
	l.whileWriting(t, n, false, func() {
		s.Kill(name)
		s.Restart(name)
	})
}

func (s *site) killAll() {
	s.crashed = true
	for _, p := range s.Processes() {
		s.kill(p.Name)
	}
}

// outage kills all processes of the primary at once, and starts them again with all that was away before.
func (l *life) outage(*topic, int) {
	if s := l.primary; !l.skips(l.copyDestroyed) {
		s.killAll()
		s.heal()
	}
}
