package rules

import (
	"strings"
	"testing"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

var copiedTopic = copiedPrefix.Add("t")

// standbyWithTopic returns a world that copies the tenant acme with one topic, and the change by which that topic's deletion follows.
func standbyWithTopic(t *testing.T, configs ...string) (*world, mirror.Change) {
	w := standby(t)
	w.mustMirror(copyAt(1), following(copiedTopic, 1, configs...))
	id := w.m.image.TopicByName(copiedTopic).ID.String()
	return w, mirror.Change{Action: mirror.FollowDeletion, Topic: copiedTopic, TopicID: id, SourceID: sourceID.String()}
}

func onCopiedTopic(c mirror.Change) mirror.Change {
	c.Topic = copiedTopic
	return c
}

func TestWhatKeepsTheCopyOfADeletedTopic(t *testing.T) {
	const protection = "deletion.protection.enable"
	for what, c := range map[string]struct {
		followed []string
		before   func(*world)
		stays    bool
	}{
		"nothing":                        {before: func(*world) {}},
		"a protection that has followed": {followed: []string{protection, "true"}, before: func(*world) {}},
		"a protection here":              {before: func(w *world) { w.setTopicConfig(copiedTopic, protection, new("true")) }, stays: true},
		"an archive":                     {before: func(w *world) { w.setTopicConfig(copiedTopic, "retention.ms", new("-1")) }, stays: true},
		"an earlier stop":                {before: func(w *world) { w.mustMirror(onCopiedTopic(stopped(mirror.Recreated))) }, stays: true},
		"the tenant's deletion":          {before: func(w *world) { w.mustMirror(copyAt(2, func(s *mirror.SourceTenant) { s.Deleted = true })) }, stays: true},
	} {
		for _, end := range []string{"its name", "a failover"} {
			w, deletion := standbyWithTopic(t, c.followed...)
			if what == "the tenant's deletion" {
				w.mustMirror(deletion) // Its topics may go just before it does.
			}
			c.before(w)
			w.mustMirror(deletion)
			topics := metadata.LimitedUsage(w.m.image, copiedPrefix)[tenant.Topics]
			if state := w.mirrorState(copiedTopic); state.IsDeletedCopy() == c.stays || state.Copies(0) || (topics == 1) != c.stays {
				t.Errorf("%s: got %+v and %d topics within the limits, want it to stay: %t", what, state, topics, c.stays)
			}
			deletion.Delete = true
			w.mustMirror(map[string]mirror.Change{"its name": deletion, "a failover": onTenant(mirror.FailOver, 0, "")}[end])
			if stays := w.m.image.TopicByName(copiedTopic) != nil; stays != c.stays {
				t.Errorf("%s, and then %s: the copy stays: %t, want %t", what, end, stays, c.stays)
			}
		}
	}
	w, deletion := standbyWithTopic(t)
	deletion.SourceID = "another"
	w.wantRefusal(deletion, errcode.InconsistentTopicId, "another")
}

// trialStep returns the change with which the link's instance ends the current stage of the trial.
func (w *world) trialStep() mirror.Change {
	state := w.m.image.Mirrors().Tenant(copiedPrefix)
	return mirror.Change{Action: mirror.AdvanceTrial, Tenant: copiedPrefix, Trial: state.Trial, TrialMs: state.TrialMs}
}

func TestATrialKeepsWhatWasCopied(t *testing.T) {
	w, _ := standbyWithTopic(t)
	w.declareSetup(1, &report.Setup{Version: "1.1.0"})
	w.wantRefusal(onTenant(mirror.Try, 0, ""), errcode.PolicyViolation, "release 1.2")
	for _, b := range w.m.image.Brokers() {
		w.declareSetup(b.ID, &report.Setup{Version: "1.2.0"})
	}
	w.mustMirror(onTenant(mirror.Try, 0, ""))
	w.mustMirror(w.trialStep(), onCopiedTopic(finished()), copyAt(2, withUsers(copiedUser("alice", "key"))))
	w.wantRefusal(onTenant(mirror.Promote, 0, ""), errcode.PolicyViolation, "in a trial")
	if code := w.deleteTopic(copiedTopic); code != errcode.PolicyViolation {
		t.Errorf("the deletion of a tried topic: got %s, want a refusal", code.Name())
	}

	w.mustMirror(onTenant(mirror.FailOver, 0, ""))
	w.wantTenantState(mirror.Mirroring, 0)
	w.mustMirror(w.trialStep())
	if p := w.mirrorState(copiedTopic).Partitions[0]; p.CutOffset == nil || *p.CutOffset != 70 || p.Unproven {
		t.Fatalf("got %+v, want a cut at the mirror's end", p)
	}
	w.wantRefusal(w.trialStep(), errcode.PolicyViolation, "yet to drop records")
	w.mustMirror(onCopiedTopic(onTopic(mirror.ConfirmCut, mirror.PartitionChange{})), w.trialStep())
	w.wantTenantState(mirror.FailedOver, 1)
	if _, err := metadata.TrialOffsets(w.m.image, copiedPrefix); err == nil || w.mirrorState(copiedTopic).Trial {
		t.Errorf("got %+v and the saved offsets (%v), want nothing left of the trial", w.mirrorState(copiedTopic), err)
	}
}

func TestATrialDoesNotAcceptACopyWithOtherKeys(t *testing.T) {
	w, _ := standbyWithTopic(t, "cleanup.policy", "compact")
	for _, b := range w.m.image.Brokers() {
		w.declareSetup(b.ID, &report.Setup{Version: "1.2.0"})
	}
	w.mustMirror(onCopiedTopic(stopped(mirror.Compacted)), onTenant(mirror.Try, 0, ""))
	w.mustMirror(w.trialStep(), onCopiedTopic(finished()), onTenant(mirror.Discard, 0, ""))
	w.mustMirror(w.trialStep())
	if state := w.mirrorState(copiedTopic); !state.HasPendingCut() || !state.RefusesReaders(0) {
		t.Errorf("got %+v, want a mirror that drops the trial's records and still refuses readers", state.Partitions[0])
	}
}

func TestAReversalDropsOnlyTheTopicsThatItNames(t *testing.T) {
	w, deletion := standbyWithTopic(t, "deletion.protection.enable", "true")
	w.mustMirror(onTenant(mirror.FailOver, 0, ""), onCopiedTopic(finished()), onTenant(mirror.Fence, 2, "source"))
	reverse := func(dropped mirror.Change) mirror.Change {
		c := onTenant(mirror.Reverse, 0, "")
		c.Dropped = map[string]mirror.Change{copiedTopic: dropped}
		return c
	}
	w.wantRefusal(reverse(mirror.Change{DeletedAtSource: true}), errcode.InconsistentTopicId, "created again")
	w.wantRefusal(reverse(mirror.Change{TopicID: deletion.TopicID}), errcode.PolicyViolation, "protected")
	w.mustMirror(reverse(mirror.Change{TopicID: deletion.TopicID, DeletedAtSource: true}))
	if w.m.image.TopicByName(copiedTopic) != nil || w.m.image.PastTime(metadata.DeletedTopics, deletion.TopicID) == "" {
		t.Error("the topic is still here, or its deletion is not on record")
	}
}

func TestALinkIsBoundOnlyToTheClusterThatHasFencedItsTenants(t *testing.T) {
	w := standby(t)
	rebind := func(id string) mirror.Change {
		return mirror.Change{Action: mirror.Rebind, Link: &mirror.Link{Name: "old", SourceClusterID: id}}
	}
	w.mustMirror(copyAt(1), onTenant(mirror.FailOver, 0, ""))
	w.wantRefusal(rebind("rebuilt"), errcode.InconsistentClusterId, "has fenced none")
	w.mustMirror(onTenant(mirror.Fence, 2, "rebuilt"))
	w.wantRefusal(rebind("stranger"), errcode.InconsistentClusterId, "has fenced none")
	w.mustMirror(rebind("rebuilt"), onTenant(mirror.Reverse, 0, ""))
	if got := w.m.image.Mirrors().Tenant(copiedPrefix).SourceClusterID; got != "rebuilt" {
		t.Errorf("the tenant follows %q, want the rebuilt cluster", got)
	}
}

func TestOnlyTheChangeOfAWholeTenantMayBeWide(t *testing.T) {
	wide := copyAt(1, func(s *mirror.SourceTenant) { s.Copy.ACLs = []string{strings.Repeat("x", maxConfigBytes)} })
	if err := CheckWidth(mirror.Request(false, wide)); err != nil {
		t.Errorf("the copy of a large tenant: %v", err)
	}
	if CheckWidth(mirror.Request(false, onCopiedTopic(wide))) == nil {
		t.Error("a change of a topic has no limit")
	}
}
