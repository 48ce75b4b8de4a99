package lifetime

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// check heals the faults, does what the runbooks ask of an operator, and compares the clusters with the model.
func (l *life) check() {
	l.checkAbsenceIsReported()
	for _, s := range l.sites() {
		s.heal()
	}
	l.checkLosses()
	for _, s := range l.sites() {
		s.awaitInSync()
	}
	if l.link != nil && l.link.switched {
		l.reverse()
	}
	// The cluster works these off during the other checks.
	ends := l.ends()
	fed := l.pipeline.feeder.Acknowledged()
	for _, t := range l.allTopics() {
		l.writeAll(t, t.id, record{key: tickKey, outcome: committed})
		l.shareEnd(t, t.id)(0)
	}
	l.checkSites()
	for _, t := range l.allTopics() {
		for _, kind := range slices.Sorted(maps.Keys(t.readers)) {
			l.catchUp(t, t.readers[kind], t.id)
		}
		// Every node has caught up with the configs, since each has led.
		t.allowRemovals()
		t.policies = []policy{t.policy()}
	}
	l.pipeline.check(fed)
	for _, t := range l.allTopics() {
		l.checkRemovals(l.primary, t, ends)
		if l.link != nil {
			l.checkRemovals(l.standby, t, ends)
		}
	}
	for _, s := range l.sites() {
		s.checkEndings()
		s.deleteUnidentifiedStrays()
		l.await(ruleLeftOver, "the disks of "+s.name+" to hold only their replicas", s.leftOverReplicas)
		l.await(ruleReport, "fsck to find the store of "+s.name+" in order", func() error {
			if s.fsck("--verify").code == 0 {
				return nil
			}
			// A crash may leave an upload behind, for the daily sweep.
			if l.faulted {
				l.excuses.add(excuseSweep)
				s.sweepNow()
			}
			return s.fsck("--verify").want(0)
		})
		l.await(ruleLeftOver, "the store of "+s.name+" to hold only what is needed", s.leftOverObjects)
		l.await(ruleReport, "diagnose to find "+s.name+" healthy", s.diagnosedHealthy)
		s.checkNoFalseAlarm()
		s.checkNoRefusedCall()
	}
	l.copyDestroyed = false
}

// checkAbsenceIsReported wants a finding for as long as a killed node has replicas that are not rebuilt elsewhere.
func (l *life) checkAbsenceIsReported() {
	s := l.primary
	for _, node := range s.nodes() {
		if s.Process(nodeName(node)).State != "killed" {
			continue
		}
		l.await(ruleReport, "diagnose to report the dead node", func() error {
			diagnosis := s.run("diagnose")
			for _, t := range s.metadata() {
				if slices.ContainsFunc(t.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return slices.Contains(p.Replicas, node) }) {
					return diagnosis.want(exitFound)
				}
			}
			return nil
		})
	}
}

// checkLosses sees that each lost object is reported. It then waits for the repair of what has another copy, and deletes the ruined topics.
func (l *life) checkLosses() {
	s := l.primary
	for _, t := range l.allTopics() {
		t.allowRemovals()
		if t.lostObject != "" {
			l.awaitLossIsDiagnosed(t)
			l.await(ruleReport, "fsck to report the lost object of "+t.name, func() error {
				if r := s.fsck(); t.lacksObject() {
					return r.want(exitFound)
				}
				return nil
			})
		}
		if t.ruined {
			l.excuses.add(excuseRuined)
			l.delete(t)
			l.create(t.name, t.traits)
		} else if t.lostObject != "" {
			l.awaitRepairs(t)
			t.lostObject = ""
		}
	}
}

// checkSites reads everything in both sites. They must agree on the values of a compacted topic, which the model leaves partly open.
func (l *life) checkSites() {
	primary := l.checkSite(l.primary)
	l.checkSchemas(l.primary)
	if l.link == nil {
		return
	}
	l.awaitMirrors()
	l.checkSchemas(l.standby)
	standby := l.checkSite(l.standby)
	for _, t := range l.allTopics() {
		for number, p := range t.partitions {
			for _, s := range standby[p] {
				p.find(s.id).mirrored = true
			}
			got := p.values(standby[p])
			want := p.values(primary[p])
			switch {
			case maps.Equal(got, want):
			case t.shrunk || l.link.has(fromEnd):
				l.excuses.add(excuseValues)
			default:
				l.fail(ruleKeyReturns, "the keys of %s-%d end with the records %v in the standby, and with %v in the primary", t.name, number, got, want)
			}
		}
	}
	for _, t := range l.allTopics() {
		l.await(ruleReport, "verify to find the mirror of "+t.name+" equal", func() error { return l.verifyMirror(t) })
	}
}

// difference is the first that mirrors verify has found in a partition.
type difference struct {
	Partition int
	Offset    int64
	Text      string `json:"difference"`
	Error     string
}

const olderRecords = "the source has older records"

// verifyMirror returns an error unless the model explains each difference that verify finds.
func (l *life) verifyMirror(t *topic) error {
	r := l.standby.run("mirrors", "verify", l.standby.stored(t), "-o", "json")
	var verified []difference
	if err := json.Unmarshal([]byte(r.out), &verified); err != nil || len(verified) != len(t.partitions) {
		return fmt.Errorf("want %d partitions, got %s%s", len(t.partitions), r.out, r.errors)
	}
	code := 0
	for _, d := range verified {
		if d.Text == "" && d.Error == "" {
			continue
		}
		e := t.explain(d)
		if e == "" && strings.HasPrefix(d.Text, olderRecords) && l.mayLackOlderRecords(t, d.Partition) {
			e = excuseVerifyOlder
		}
		if e == "" {
			return fmt.Errorf("it finds %+v", d)
		}
		l.excuses.add(e)
		code = exitFound
	}
	return r.want(code)
}

// explain returns why a topic's mirror may differ from it in some way, or nothing.
func (t *topic) explain(d difference) excuse {
	p := t.partitions[d.Partition]
	oneSided := d.Text == "the source lacks the record" || d.Text == "the source has a record that is missing here"
	if oneSided && !t.policy().compact && p.mayBeCompacted(d.Offset) {
		return excuseVerifyCompacted // While a topic is compacted, verify knows that itself.
	}
	if t.keptHistory && t.shrunk && strings.HasPrefix(d.Text, olderRecords) {
		return excuseVerifyOlder
	}
	return ""
}

func (l *life) viewpoint(s *site, t *topic) viewpoint {
	isArchive := s == l.standby && l.link.has(archive)
	return viewpoint{site: s.name, archive: isArchive, gaps: t.keptHistory || isArchive && l.link.discarded}
}

// checkSite reads each partition through every zone, with each replica as the leader. It returns the last read of each.
func (l *life) checkSite(s *site) map[*partition][]sighting {
	l.checkSharedTopics(s)
	last := map[*partition][]sighting{}
	s.withoutBalancer(func() {
		placed := s.metadata()
		for turn := range 3 {
			var leaders kadm.AlterPartitionAssignmentsReq
			for _, t := range l.allTopics() {
				for _, p := range placed[s.stored(t)].Partitions {
					// The last turn restores the order.
					leaders.Assign(s.stored(t), p.Partition, rotated(p.Replicas, turn+1))
				}
			}
			s.assign(leaders)
			for _, t := range l.allTopics() {
				v := l.viewpoint(s, t)
				for number, p := range t.partitions {
					for _, zone := range zones {
						last[p] = scan{s, zone, t, placed[s.stored(t)].TopicID, int32(number), kgo.ReadCommitted(), p.stableEnd()}.read()
						t.allowRemovals()
						if wrong := p.judge(last[p], v, l.excuses); wrong != nil {
							l.fail(wrong.rule, "%s-%d in zone %s of %s, on the nodes %v: %s", t.name, number, zone, s.name, leaders[s.stored(t)][int32(number)], wrong.detail)
						}
					}
				}
			}
		}
	})
	return last
}

// aftermath are the findings that cover the last minutes, and so rightly outlast a fault.
var aftermath = []string{"link-recovered", "slow-replica", "produce-refused", "disk-recovering"}

func (s *site) diagnosedHealthy() error {
	r := s.run("diagnose", "-o", "json")
	var diagnosis struct {
		Findings []struct{ Severity, Check, Summary, Cause string }
	}
	if err := json.Unmarshal([]byte(r.out), &diagnosis); err != nil {
		return r.want(0)
	}
	code := 0
	for _, f := range diagnosis.Findings {
		if f.Severity == "info" {
			continue
		}
		code = exitFound
		known := s.l.faulted && slices.Contains(aftermath, f.Check) || s.damagedSegment && f.Check == "truncated" ||
			s.l.refusedAt[s.name] && f.Check == "produce-refused" || f.Check == "compaction-overdue" && s.l.holdsCompactionUp()
		if !known {
			return fmt.Errorf("it finds %+v in %.3000s", f, r.out)
		}
		s.l.excuses.add(excuseFinding)
	}
	return r.want(code)
}
