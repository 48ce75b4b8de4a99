package lifetime

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const pointRetention = 8 * time.Second

// withRestores makes some lives keep recovery points, and puts restores between their steps.
func (p *planner) withRestores() plan {
	if p.maybe(40, recoverable) == nil {
		return p.plan
	}
	drawn := p.plan
	begun := false
	p.plan = plan{append(drawn[0], recoverable)}
	restores := slices.DeleteFunc(actions(), func(a action) bool { return a.class != restore || !p.pick(a.name) })
	for _, s := range drawn[1:] {
		a, _ := findAction(s[0])
		begun = begun || a.class != frame
		p.add(s)
		if begun && len(s) == 3 && len(restores) > 0 && p.random.IntN(len(drawn)) < 5 {
			p.act(restores[p.random.IntN(len(restores))].name, s[1])
		}
	}
	return p.plan
}

// mayRestore reports whether a site can write an atomic point that is whole.
func (l *life) mayRestore(s *site) bool {
	return s.isWhole() && !slices.ContainsFunc(l.allTopics(), func(t *topic) bool { return t.ruined || t.lostObject != "" })
}

// awaitPoint returns when an atomic point has all that the model has, and a time that selects it.
func (s *site) awaitPoint() string {
	var state struct {
		Cut time.Time `json:"newest_atomic"`
	}
	since := time.Now()
	s.l.await(ruleStuck, "an atomic recovery point of "+s.name, func() error {
		r := s.run("recovery", "status", "-o", "json")
		if err := json.Unmarshal([]byte(r.out), &state); err != nil || !state.Cut.After(since) {
			return fmt.Errorf("it says %s%s", r.out, r.errors)
		}
		return nil
	})
	return state.Cut.Format(time.RFC3339Nano)
}

// checkPoint previews the restore of a lost site, as the runbook does. If its last point is not atomic, it returns the time of one that is.
func (s *site) checkPoint() (at string) {
	settings := filepath.Join(s.Dir(), s.processesOf("controllerd")[0].Name, "controllerd.properties")
	preview := s.run("controllerd", "preview-restore", "--config", settings, "--set", "recovery.restore.at=")
	_, rest, named := strings.Cut(preview.errors, "the newest one that is atomic is that of ")
	if !named {
		s.l.must("in "+s.name, preview.want(0))
		return ""
	}
	s.l.excuses.add(excuseNotAtomic)
	at, _, _ = strings.Cut(rest, "\n")
	return at
}

// restoreCluster kills all processes of a site under a writer and the pipeline, loses all their disks, and restores the cluster from
// the store. As the runbook asks, the clients are restarted.
func (l *life) restoreCluster(t *topic, n int) {
	s := l.sites()[n%len(l.sites())]
	if l.skips(!l.mayRestore(l.primary) || !l.mayRestore(s) || l.link != nil && !l.link.works(l)) {
		return
	}
	l.faulted = true
	s.awaitInSync()
	if s == l.primary && l.link != nil {
		l.abortWhatAnArchiveWouldKeepOpen()
	}
	hasPipeline := s == l.pipeline.site
	var plainOffsets [inputPartitions]int64
	if hasPipeline { // It must be at work during the cut.
		l.pipeline.check(l.pipeline.feeder.Acknowledged())
		l.pipeline.hurried.Store(true)
		plainOffsets = l.pipeline.plainOffsets()
	}
	keptInput := len(l.pipeline.feeder.Acknowledged())
	s.awaitPoint()
	kept := l.ids
	if l.link == nil { // A standby that is ahead of its restored primary rightly stops.
		producer := l.producer(n)
		for until := time.Now().Add(time.Duration(l.random.IntN(2000)) * time.Millisecond); time.Now().Before(until); {
			l.must("a producer", l.send(l.context(), producer, t, record{key: fmt.Sprint("late-", l.ids), outcome: committed}))
		}
		producer.Close()
	}
	s.killAll()
	if hasPipeline {
		l.pipeline.stop()
		l.pipeline.hurried.Store(false)
	}
	for _, disk := range s.disks() {
		l.must("lose a disk", os.RemoveAll(filepath.Join(s.Dir(), disk)))
	}
	at := s.checkPoint()
	for _, p := range s.processesOf("controllerd") {
		s.SetProperty(p, "recovery.restore.at", at)
		s.SetProperty(p, "recovery.restore.nodes", strconv.Itoa(len(s.nodes())))
	}
	s.heal()
	s.backup = ""
	if s == l.primary {
		l.forgetLateRecords(t, kept)
	}
	if hasPipeline {
		l.pipeline.checkPlainOffsets(plainOffsets)
		l.pipeline.forgetLateInput(keptInput)
		l.pipeline.start()
	}
	s.mustRun("recovery", "confirm", "--execute", "--force")
	l.await(ruleLeftOver, "the segments from after the point to be given up", func() error {
		return s.fsck("--repair", "--forget-orphans", "--older-than", "1s").want(0)
	})
}

// abortWhatAnArchiveWouldKeepOpen stays within a limit: a restored source writes no marker for a transaction whose records have all
// expired there, so it stays open in an archive that has them.
func (l *life) abortWhatAnArchiveWouldKeepOpen() {
	for _, t := range l.allTopics() {
		mayExpire := t.policy().expires() || t.mayHaveLostAnOpenRecord()
		if t.transaction != nil && l.isArchived(t) && mayExpire {
			l.excuses.add(excuseOpenInArchive)
			l.endTransaction(t, aborted)
		}
	}
}

// forgetLateRecords takes the records out of the model that were written after a point, and are beyond the restored ends.
func (l *life) forgetLateRecords(t *topic, keptID int) {
	for _, t := range l.allTopics() {
		if t.transaction != nil {
			t.transactionEnded(aborted)
		}
	}
	var ends kadm.ListedOffsets
	l.await(ruleStuck, "the ends of "+t.name, func() (err error) {
		ends, err = l.primary.admin.ListEndOffsets(l.context(), l.primary.stored(t))
		return errors.Join(err, ends.Error())
	})
	for number, p := range t.partitions {
		restored := map[int]bool{}
		read := scan{l.primary, zones[0], t, l.primary.describe(t).TopicID, int32(number), kgo.ReadCommitted(), 0}.read()
		for _, s := range read {
			restored[s.id] = true
		}
		// An abort marker may have taken the offset of the first record that is lost.
		end := ends[l.primary.stored(t)][int32(number)].Offset
		written := len(p.records)
		p.records = slices.DeleteFunc(p.records, func(r *record) bool { return r.id > keptID && !restored[r.id] && r.offset >= end-1 })
		for range written - len(p.records) {
			l.excuses.add(excuseLate)
		}
	}
}

// restoreTopic deletes a topic, and brings it back.
func (l *life) restoreTopic(t *topic, _ int) {
	s := l.primary
	if l.skips(!l.mayRestore(s) || l.has(mirrored)) {
		return
	}
	if t.transaction != nil { // Its coordinator would write the marker into the new topic.
		l.endTransaction(t, aborted)
	}
	l.liftProtection(t)
	s.awaitPoint()
	s.mustRun("topics", "delete", s.stored(t))
	s.restoreTopic(s.stored(t))
	delete(t.readers, queue) // Queues begin again.
	t.id = l.nextID()
	t.shrunk = true
}

// restoreTopic names the topic's old limits, which lets the restored records expire as the model expects.
func (s *site) restoreTopic(args ...string) {
	var preview struct{ Configs map[string]string }
	args = slices.Concat([]string{"topics", "restore"}, args)
	r := s.run(slices.Concat(args, []string{"-o", "json"})...)
	_ = json.Unmarshal([]byte(r.out), &preview) // If the preview has failed, the restore says why.
	for _, key := range []string{"retention.ms", "retention.bytes"} {
		if value, isSet := preview.Configs[key]; isSet {
			args = append(args, "-c", key+"="+value)
		}
	}
	s.mustRun(append(args, "--execute")...)
}

// restoreCopy restores a topic under another name, reads that, and purges it.
func (l *life) restoreCopy(t *topic, _ int) {
	s := l.primary
	if l.skips(!l.mayRestore(s) || l.has(mirrored)) {
		return
	}
	l.restoreCopyAt(t, s.awaitPoint())
}

func (l *life) restoreCopyAt(t *topic, at string) {
	s := l.primary
	copied := *t
	copied.name = "copy"
	s.restoreTopic(s.stored(t), "--at", at, "--as", s.stored(&copied), "-c", "deletion.protection.enable=false")
	for number, p := range t.partitions {
		read := scan{s, zones[number%len(zones)], &copied, s.describe(&copied).TopicID, int32(number), kgo.ReadCommitted(), p.stableEnd()}.read()
		t.allowRemovals()
		// The copy has aborted the open transaction, so it also has the records behind that.
		if wrong := p.judge(read, viewpoint{site: s.name}, l.excuses); wrong != nil {
			l.fail(wrong.rule, "in the restored copy of %s-%d: %s", t.name, number, wrong.detail)
		}
	}
	s.mustRun("topics", "delete", s.stored(&copied), "--purge")
}
