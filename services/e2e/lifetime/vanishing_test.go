package lifetime

import (
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
)

// vanishObjects deletes or truncates objects just before local retention reaches their segments. That must cost no record, and need
// no command.
func (l *life) vanishObjects(t *topic, n int) {
	s := l.primary
	mayExpire := slices.ContainsFunc(t.policies, policy.expires)
	if l.skips(!s.isWhole() || !t.tieredAt[s.name] || t.lostObject != "" || l.copyDestroyed || l.has(mirrored) || mayExpire) {
		return
	}
	usual := s.configs(t)["local.retention.ms"]
	s.withoutBalancer(func() {
		l.must("suspend local retention", l.configure(t, map[string]string{"local.retention.ms": millis(day)}))
		from := t.partitions[0].end()
		l.age(t, n)
		objects := s.finishedObjects(t, from)
		if !l.skips(len(objects) == 0) {
			l.faulted = true
			l.spoiledStore = true
		}
		for i, object := range objects {
			if (n+i)%2 == 0 {
				l.must("delete an object", os.Remove(object))
			} else {
				l.must("truncate an object", os.Truncate(object, 1))
			}
		}
		l.must("resume local retention", l.configure(t, map[string]string{"local.retention.ms": usual}))
		l.awaitRepairs(t)
	})
}

// awaitRepairs only looks. Other differences, such as what a crash has left, are for the check that ends the phase.
func (l *life) awaitRepairs(t *topic) {
	spoiled := regexp.MustCompile(`(?m)^(missing|short|damaged) `)
	l.await(ruleLost, "the objects of "+t.name+" to be uploaded again", func() error {
		if r := l.primary.fsck(); r.code != exitFound || spoiled.MatchString(r.out) {
			return r.want(0)
		}
		return nil
	})
}

// finishedObjects returns the first partition's objects from an offset on, if a later one proves that their copies have finished.
func (s *site) finishedObjects(t *topic, from int64) []string {
	topicID := s.describe(t).TopicID
	id := base64.RawURLEncoding.EncodeToString(topicID[:])
	objects := slices.DeleteFunc(s.objects(s.stored(t), "0"), func(object string) bool {
		base, _ := strconv.ParseInt(filepath.Base(object)[:offsetDigits], 10, 64)
		return base < from || filepath.Base(filepath.Dir(filepath.Dir(object))) != id
	})
	return objects[:max(0, len(objects)-1)]
}

// awaitLossIsDiagnosed wants the continuous check to report an object that it has not replaced.
func (l *life) awaitLossIsDiagnosed(t *topic) {
	finding := regexp.MustCompile(`\[remote-(lost|repairing)\]`)
	l.await(ruleReport, "diagnose to report the lost object of "+t.name, func() error {
		if r := l.primary.run("diagnose"); t.lacksObject() && !finding.MatchString(r.out) {
			return fmt.Errorf("it says %s%s", r.out, r.errors)
		}
		return nil
	})
}

// checkNoFalseAlarm reads the logs, because a finding that the next round takes back would escape diagnose.
func (s *site) checkNoFalseAlarm() {
	if s.l.spoiledStore {
		return
	}
	alarm := regexp.MustCompile(`.*the check of the object store has found a fault.*`)
	for _, p := range s.processesOf("tiering") {
		log, err := os.ReadFile(filepath.Join(s.Dir(), p.Name, "tiering.log"))
		s.l.must("read the log of "+p.Name, err)
		if line := alarm.Find(log); line != nil {
			s.l.fail(ruleReport, "nothing has touched the store of %s, but %s says: %s", s.name, p.Name, line)
		}
	}
}
