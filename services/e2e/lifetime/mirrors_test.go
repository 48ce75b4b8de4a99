package lifetime

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// link is how the standby follows the primary. Each site's link has the name of the other site.
type link struct {
	traits []string
	// from is when a link from the end was created, and fromSite is where.
	from     time.Time
	fromSite string
	// createdAt has the sites that have a link.
	createdAt map[string]bool
	// switched is set from a promotion or failover until the old primary is reversed.
	switched bool
	// discarded is set once an archive has been told to go on after a gap.
	discarded bool
	// unsaved are the stranded records that the reversal must save, unless they expire first.
	unsaved []*record
}

func (k *link) has(trait string) bool { return slices.Contains(k.traits, trait) }

// works reports whether the standby is following.
func (k *link) works(l *life) bool {
	return !k.switched && l.standby.isWhole() && !l.primary.lacksANode()
}

func (l *life) createLink(traits []string) {
	if l.standby == nil || l.link != nil {
		return
	}
	l.link = &link{traits: traits, createdAt: map[string]bool{}}
	var flags []string
	if l.link.has(fromEnd) {
		flags = append(flags, "--from", "end")
	}
	if l.link.has(archive) {
		flags = append(flags, "-c", "retention.ms=-1")
	}
	l.linkStandby(flags...)
	if l.link.has(fromEnd) {
		l.link.from = time.Now()
		l.link.fromSite = l.standby.name
	} else if l.has(validated) {
		l.awaitSubjects()
		l.checkSchemas(l.standby)
	}
}

func (l *life) linkStandby(flags ...string) {
	if l.link.createdAt[l.standby.name] {
		return
	}
	l.link.createdAt[l.standby.name] = true
	if !l.link.has(defaultReplicas) {
		flags = append(flags, "--replication-factor", "3")
	}
	if l.has(wholeTenants) {
		l.linkTenants(flags)
		return
	}
	flags = append(flags, "--source", l.primary.ZoneBootstrap("a")[0], "--topics", "[a-z]|"+schemasTopic)
	if l.has(inTenant) {
		flags = append(flags, "--tenant", tenant)
	}
	if l.primary.login != nil {
		l.standby.saveCredentials(l.primary, applicationUser, applicationPassword)
		flags = append(flags, "--credentials", l.primary.name)
	}
	l.standby.mustRun(append([]string{"links", "create", l.primary.name}, flags...)...)
}

// excuseHistory tells the model which records a link from the end need not copy. It goes by their timestamps.
func (l *life) excuseHistory() {
	for _, t := range l.allTopics() {
		for _, p := range t.partitions {
			for _, r := range p.records {
				if r.timestamp.Before(l.link.from) {
					r.neverAt = l.link.fromSite
				}
			}
		}
	}
}

func (l *life) cutLink(*topic, int) {
	if l.link != nil {
		l.standby.kill("mirroring-1")
	}
}

// deleteMirror does what the runbook says about a mirror whose source is deleted, which also ends the day of a whole tenant's deleted copy. The
// topic must not come back meanwhile.
func (l *life) deleteMirror(t *topic) {
	l.await(ruleStuck, "the deletion of the mirror of "+t.name, func() error {
		return l.standby.run("topics", "delete", l.standby.stored(t), "--if-exists").want(0)
	})
	for _, s := range l.sites() {
		l.await(ruleLeftOver, fmt.Sprintf("topic %s to be gone from %s", t.name, s.name), func() error {
			if _, there := s.metadata()[s.stored(t)]; there {
				return errors.New("it is listed")
			}
			return nil
		})
	}
}

func (l *life) maySwitch() bool { return l.link != nil && !l.link.has(archive) && !l.link.switched }

// switched makes the standby the primary. Open transactions are aborted, and the configs may not have followed yet.
func (l *life) switched() {
	l.primary, l.standby, l.link.switched = l.standby, l.primary, true
	l.excuseHistory()
	for _, t := range l.allTopics() {
		if t.transaction != nil {
			t.transactionEnded(aborted)
		}
		if l.primary.appliesPolicy(t) != nil {
			l.excuses.add(excuseConfigs)
			l.changePolicy(t, func(*policy) {})
		}
	}
}

func (l *life) promote(*topic, int) {
	if l.skips(!l.maySwitch() || !l.link.works(l) || !l.primary.isWhole()) {
		return
	}
	l.standby.mustRun("mirrors", "list", "--link", l.primary.name, "--wait")
	l.standby.mustRun("mirrors", "promote", "--link", l.primary.name, "--execute")
	l.switched()
	l.movePipeline()
}

// failover kills the primary. What the standby has not copied by then is stranded.
func (l *life) failover(*topic, int) {
	if l.skips(!l.maySwitch() || l.primary.lacksANode()) {
		return
	}
	s := l.standby
	for _, t := range l.allTopics() {
		if s.isWhole() {
			s.describe(t)
		} else if l.skips(len(s.metadata()[s.stored(t)].Partitions) != len(t.partitions)) {
			return
		}
	}
	l.faulted = true
	l.primary.killAll()
	s.heal()
	ends, err := s.admin.ListEndOffsets(l.context())
	l.must("list the standby's ends", errors.Join(err, ends.Error()))
	s.mustRun("mirrors", "failover", "--link", l.primary.name, "--execute")
	l.switched()
	l.resetPipeline()
	l.strandSchemas()
	for _, t := range l.allTopics() {
		for number := range t.partitions {
			end, _ := ends.Lookup(s.stored(t), int32(number))
			l.strand(t, int32(number), end.Offset)
		}
		for _, r := range t.readers {
			clear(r.finished)
			if r.kind == queue { // Its configs may not have followed yet, and by default it would begin at the end.
				s.configureQueue(r.group)
			}
		}
	}
}

// strand marks the records that the new primary lacks because they, or the markers that commit them, came too late.
func (l *life) strand(t *topic, number int32, copiedEnd int64) {
	ids := func(isolation kgo.IsolationLevel) map[int]bool {
		ids := map[int]bool{}
		for _, s := range (scan{l.primary, "a", t, l.primary.describe(t).TopicID, number, isolation, copiedEnd}).read() {
			ids[s.id] = true
		}
		return ids
	}
	readable := ids(kgo.ReadCommitted())
	present := ids(kgo.ReadUncommitted())
	t.allowRemovals()
	for _, r := range t.partitions[number].records {
		late := r.offset >= copiedEnd || r.transactional && present[r.id]
		if r.outcome == stranded || r.mirrored || readable[r.id] || !late {
			continue
		}
		if r.outcome == committed && !r.compacted {
			l.link.unsaved = append(l.link.unsaved, r)
		}
		if r.outcome == committed || r.offset >= copiedEnd {
			l.excuses.add(excuseStranded)
			r.wasAborted = r.outcome == aborted
			r.outcome = stranded
		}
	}
}

// reverse makes the old primary the standby. It must save exactly the committed records that it drops.
func (l *life) reverse() {
	s := l.standby
	file := filepath.Join(l.t.TempDir(), "surplus.jsonl")
	l.linkStandby()
	command := []string{"mirrors", "reverse", "--link", l.primary.name, "--save", file, "--execute"}
	reversal := s.run(append(command, l.reversedTopics()...)...)
	l.must("in "+s.name, reversal.want(0))
	saved := l.readSaved(file)
	for _, t := range l.allTopics() {
		if strings.Contains(reversal.errors, fmt.Sprintf("Topic %q has older records than its new source", l.shown(t))) {
			t.keptHistory = true
		}
		t.allowRemovals()
		for _, p := range t.partitions {
			for _, r := range p.records {
				switch {
				case !saved[r.id]:
				case r.outcome == aborted || r.wasAborted:
					l.fail(ruleReport, "the reversal has saved %v of %s, which was never committed", r, t.name)
				case r.transactional && r.expired: // It may have expired in the new primary before strand could see its outcome there.
					l.excuses.add(excuseSaved)
				case r.outcome == committed && r.neverAt == "":
					l.fail(ruleReport, "the reversal has saved %v of %s, which the new primary has", r, t.name)
				case r.outcome == committed:
					r.expired = true // History that neither cluster has now, with the operator's knowledge.
					l.excuses.add(excuseSaved)
				}
			}
		}
	}
	for _, r := range l.link.unsaved {
		switch {
		case saved[r.id]:
		case r.expired:
			l.excuses.add(excuseUnsaved)
		default:
			l.fail(ruleLost, "the reversal has not saved %v", r)
		}
	}
	l.link.switched = false
	l.link.unsaved = nil
}

func (l *life) readSaved(file string) map[int]bool {
	ids := map[int]bool{}
	text, err := os.ReadFile(file)
	if errors.Is(err, os.ErrNotExist) {
		return ids
	}
	l.must("read the saved records", err)
	for lines := json.NewDecoder(strings.NewReader(string(text))); ; {
		var line struct {
			Topic   string
			Headers []struct{ Key, Value string }
		}
		if err := lines.Decode(&line); errors.Is(err, io.EOF) {
			return ids
		} else if err == nil && slices.Contains([]string{schemasTopic, inputTopic, outputTopic}, strings.TrimPrefix(line.Topic, l.standby.prefix)) {
			continue // A reversal saves all of the pipeline's topics, which were recreated.
		} else if err != nil || len(line.Headers) != 1 {
			l.fail(ruleReport, "the saved records cannot be read: %v in %.500s", err, text)
		}
		id, _ := strconv.Atoi(line.Headers[0].Value)
		ids[id] = true
	}
}

// awaitMirrors waits until the standby follows. A mirror may need a command only if one side has removed records first.
func (l *life) awaitMirrors() {
	s := l.standby
	l.excuseHistory()
	if l.has(wholeTenants) {
		l.noteTiering()
	}
	for _, t := range l.allTopics() {
		if got := len(s.describe(t).Partitions[0].Replicas); got < int(t.replicas()) {
			l.fail(ruleLost, "the mirror of %s has %d replicas, want %d", t.name, got, t.replicas())
		}
		if !l.isArchived(t) {
			l.await(ruleStuck, "the configs of "+t.name+" to follow", func() error { return s.appliesPolicy(t) })
		}
	}
	l.await(ruleStuck, "the standby to catch up", func() error {
		listed := s.run("mirrors", "list", "--link", l.primary.name, "--wait")
		switch {
		case listed.code == 0 || l.resyncSchemas() || l.resyncProtected() || l.resyncIncomplete(listed) || l.resyncCompactedArchives():
		case l.mayHaveOutrunTheArchive():
			command := []string{"mirrors", "resync", "--link", l.primary.name, "--discard", "--execute"}
			for _, t := range l.allTopics() {
				command = append(command, s.stored(t))
			}
			s.mustRun(command...)
			l.link.discarded = true
			l.excuses.add(excuseArchiveResync)
		case strings.Contains(listed.errors, "has stopped"):
			l.fail(ruleStuck, "%v%s", listed.want(0), s.run("mirrors", "list", "--partitions").out)
		}
		return listed.want(0)
	})
}

// isArchived reports whether a topic's mirror has its own retention, from its link or from a reversal that has said so.
func (l *life) isArchived(t *topic) bool { return l.link.has(archive) || t.keptHistory }

func (l *life) mayHaveOutrunTheArchive() bool {
	return slices.ContainsFunc(l.allTopics(), func(t *topic) bool { return l.isArchived(t) && t.mayHaveOutrunItsMirror() })
}

func (t *topic) mayHaveOutrunItsMirror() bool {
	t.allowRemovals()
	for _, p := range t.partitions {
		if slices.ContainsFunc(p.records, func(r *record) bool { return r.expired && !r.mirrored }) {
			return true
		}
	}
	return false
}
