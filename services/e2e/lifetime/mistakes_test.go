package lifetime

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"chancery.example/chancery.git/services/testkit"
)

// A topic's history is within the cluster's default retention, but not within Kafka's default, nor by a wrong clock.
const (
	day              = 24 * time.Hour
	historyAge       = 30 * day
	defaultRetention = 180 * day
	clockError       = 200 * day
)

// withMistakes puts some of an operator's mistakes behind the first check, when all faults have healed.
func (p *planner) withMistakes() plan {
	at := 1 + slices.IndexFunc(p.plan, func(s step) bool { return s[0] == "check" })
	rest := slices.Clone(p.plan[at:])
	p.plan = p.plan[:at]
	for _, a := range actions() {
		if a.class == mistake && (a.needs == "" || p.has(a.needs)) && p.maybe(20, a.name) != nil {
			p.act(a.name, p.withTrait(tiered, "a"))
		}
	}
	return append(p.plan, rest...)
}

// exampleFiles lets time pass while a storage node, an added coordinator and an added tiering instance lack the cluster's settings.
func (l *life) exampleFiles(t *topic, n int) {
	s := l.primary
	if l.skips(!s.isWhole() || l.copyDestroyed) {
		return
	}
	l.faulted = true
	s.awaitInSync()
	undo := []func(){s.JoinFromExample("coordinator-1"), s.JoinFromExample("tiering-1"), s.RestartFromExample(nodeName(s.replica(t, n)))}
	l.age(t, n)
	for _, end := range undo {
		end()
	}
	s.awaitInSync()
}

// wrongClock lets time pass while one process is months ahead or behind.
func (l *life) wrongClock(t *topic, n int) {
	s := l.primary
	if l.skips(!testkit.CanShiftClocks || !s.isWhole() || l.copyDestroyed) {
		return
	}
	l.faulted = true
	s.awaitInSync()
	names := []string{nodeName(s.replica(t, n)), "tiering-1", "coordinator-1", "controller-1"}
	offsets := []time.Duration{clockError, clockError, -clockError}
	if l.has(secure) { // The certificates were not valid yet.
		offsets = offsets[:1]
	}
	program := testkit.WithWrongClock(l.t, testkit.Binary(l.t), testkit.WrongClock{Ahead: offsets[n%len(offsets)]})
	undo := s.RestartAs(names[n%len(names)], program)
	l.age(t, n)
	l.await(ruleReport, "diagnose to report the clock", func() error {
		if r := s.run("diagnose"); !strings.Contains(r.out, "clock") {
			return fmt.Errorf("it says %s", r.out)
		}
		return nil
	})
	undo()
	s.awaitInSync()
}

// refusedRequests sends requests that would destroy records if they were accepted. The model allows no removal for them.
func (l *life) refusedRequests(t *topic, _ int) {
	s := l.primary
	if l.skips(!s.isWhole()) {
		return
	}
	refused := func(what string, want *kerr.Error, send func() error) {
		l.await(ruleAccepted, what, func() error {
			err := send()
			if err == nil {
				l.fail(ruleAccepted, "%s has succeeded, want %s", what, want.Message)
			}
			if errors.Is(err, want) {
				return nil
			}
			return err
		})
	}
	kept := l.topics[keptTopic]
	end := kept.partitions[0].stableEnd()
	refused("a trim beyond the end", kerr.OffsetOutOfRange, func() error { return s.deleteRecords(kept, end+1) })
	l.must("protect "+kept.name, l.configure(kept, map[string]string{"deletion.protection.enable": "true"}))
	refused("a trim of a protected topic", kerr.PolicyViolation, func() error { return s.deleteRecords(kept, end) })
	refused("the deletion of a protected topic", kerr.PolicyViolation, func() error {
		_, err := s.admin.DeleteTopic(l.context(), s.stored(kept))
		return err
	})
	for _, key := range []string{"retention.ms", "retention.bytes"} {
		refused("a "+key+" of 7 for a protected topic", kerr.PolicyViolation, func() error { return l.configure(kept, map[string]string{key: "7"}) })
	}
	refused("a replacement of a protected topic's configs", kerr.PolicyViolation, func() error {
		responses, err := s.admin.AlterTopicConfigsState(l.context(), nil, s.stored(kept))
		for _, r := range responses {
			err = errors.Join(err, r.Err)
		}
		return err
	})
	l.liftProtection(kept)
	if !t.tieredAt[s.name] {
		return
	}
	untiering := map[string]string{"remote.storage.enable": "false"}
	if t.policy().compact {
		untiering["remote.log.delete.on.disable"] = "true"
	}
	neverCompacting := map[string]string{"cleanup.policy": "compact", "local.retention.ms": "-1", "local.retention.bytes": "-1"}
	for _, configs := range []map[string]string{untiering, neverCompacting} {
		refused(fmt.Sprint(configs, " for a tiered topic"), kerr.InvalidConfig, func() error { return l.configure(t, configs) })
	}
}

// deleteRecords trims a topic's first partition.
func (s *site) deleteRecords(t *topic, before int64) error {
	var offsets kadm.Offsets
	offsets.AddOffset(s.stored(t), 0, before, -1)
	deleted, err := s.admin.DeleteRecords(s.l.context(), offsets)
	return errors.Join(err, deleted.Error())
}

// trimHistory trims segments that were copied before the oldest recovery point, and gets them back from the point before the trim.
func (l *life) trimHistory(t *topic, n int) {
	s := l.primary
	if l.skips(!l.mayRestore(s) || l.has(mirrored) || !t.tieredAt[s.name] || !t.policy().allowsTrims()) {
		return
	}
	l.liftProtection(t)
	for range pointRetention/agingTime + 1 {
		l.age(t, n)
	}
	at := s.awaitPoint()
	end := t.partitions[0].stableEnd()
	l.await(ruleStuck, "the trim of "+t.name, func() error { return s.deleteRecords(t, end) })
	s.awaitPoint() // Tiering gives the segments up meanwhile.
	l.restoreCopyAt(t, at)
	t.trimmed(end)
}

// deleteIndexObjects waits until a topic has old history, and deletes the metadata that the store has of it.
func (l *life) deleteIndexObjects(t *topic, n int) {
	s := l.primary
	if l.skips(!s.isWhole() || !t.tieredAt[s.name] || t.ruined || t.lostObject != "") {
		return
	}
	l.age(t, n)
	l.faulted = true
	l.spoiledStore = true
	objects, _ := filepath.Glob(filepath.Join(s.store(), "v1", "*", s.stored(t), "*", "*", "*.idx"))
	l.skips(len(objects) == 0)
	for _, object := range objects {
		l.must("delete an index object", os.RemoveAll(object))
	}
}
