package rules

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/errcode"
)

func TestAReversalCanKeepTheTopicsOwnLimits(t *testing.T) {
	w := linked(t, nil)
	w.mustCreate(newTopic("t", 1, 1, "retention.ms", "-1"))
	reverse := onTopic(mirror.Reverse)
	reverse.KeepHistory = true
	w.mustMirror(onTopic(mirror.Fence), reverse, following("t", 1, "retention.ms", "5", "retention.bytes", "6"))
	configs := w.m.image.Config(metadata.ResourceTopic, "t")
	if w.mirrorState("t").FollowsStart(configs) || configs["retention.ms"] != "-1" || configs["retention.bytes"] != "-1" {
		t.Errorf("got %+v with %v, want an archive without limits", w.mirrorState("t"), configs)
	}
}

func TestAReversedCompactedTopicIsPromotedOnlyOnceItIsProven(t *testing.T) {
	w := linked(t, nil)
	w.mustCreate(newTopic("t", 1, 1, "cleanup.policy", "compact"))
	w.mustMirror(onTopic(mirror.Fence), onTopic(mirror.Reverse, cutAt(70)), onTopic(mirror.ConfirmCut, cutAt(70)), onTopic(mirror.Promote))
	w.wantRefusal(onTopic(mirror.Seal), errcode.PolicyViolation, "still being compared")
	w.setTopicConfig("t", "deletion.protection.enable", new("true"))
	w.wantRefusal(onTopic(mirror.Review, cutAt(0)), errcode.PolicyViolation, "no record was dropped")
	w.setTopicConfig("t", "deletion.protection.enable", nil)
	w.mustMirror(onTopic(mirror.Review, cutAt(0)))
	w.wantRefusal(onTopic(mirror.Seal), errcode.PolicyViolation, "has yet to drop")
	w.mustMirror(onTopic(mirror.ConfirmCut, cutAt(0)), onTopic(mirror.Seal))
}

func TestNoNewCopyBeginsWithoutAReplica(t *testing.T) {
	w := linked(t, nil, func(l *mirror.Link) { l.ReplicationFactor = 3 })
	w.mustMirror(following("t", 1, "cleanup.policy", "compact"))
	w.silence(w.partition("t", 0).Replicas[2])
	w.wantRefusal(onTopic(mirror.Review, cutAt(0)), errcode.NotEnoughReplicas, "all its replicas")
}

func TestAReversalBelowTheForkWaitsForAllReplicas(t *testing.T) {
	w := linked(t, nil)
	w.mustCreate(newTopic("t", 1, 3))
	cut := cutAt(0)
	cut.Recopy = true
	w.mustMirror(onTopic(mirror.Fence), onTopic(mirror.Reverse, cut))
	if got := w.mirrorState("t").Partitions[0]; !got.Recopy {
		t.Errorf("got %+v, want a cut that every replica must follow", got)
	}
}

func TestAReversalCanKeepTheTopicsOwnPolicy(t *testing.T) {
	w := linked(t, nil)
	w.mustCreate(newTopic("t", 1, 1))
	reverse := onTopic(mirror.Reverse)
	reverse.KeepHistory = true
	reverse.KeepPolicy = true
	w.mustMirror(onTopic(mirror.Fence), reverse, following("t", 1, "cleanup.policy", "compact"))
	if got := w.m.image.Config(metadata.ResourceTopic, "t")["cleanup.policy"]; got != "delete" {
		t.Errorf("got the policy %q, want delete", got)
	}
}

func TestAProtectedArchiveStaysOne(t *testing.T) {
	w := linked(t, nil)
	w.mustMirror(following("t", 1, "retention.ms", "5"))
	w.setTopicConfig("t", "retention.ms", new("-1"))
	w.setTopicConfig("t", "deletion.protection.enable", new("true"))
	remove := incremental(kmsg.ConfigResourceTypeTopic, "t", alteration("retention.ms", opDelete, ""))
	if got := w.alter(remove); got != errcode.PolicyViolation {
		t.Errorf("got %v with the protection, want a refusal", got)
	}
	w.setTopicConfig("t", "deletion.protection.enable", nil)
	if got := w.alter(remove); got != errcode.None {
		t.Errorf("got %v without the protection, want no error", got)
	}
}

func TestAFailoverRemembersUnprovenKeys(t *testing.T) {
	w := linked(t, nil)
	unproven := mirror.PartitionChange{Partition: mirror.Partition{Unproven: true}}
	end := mirror.PartitionChange{Partition: mirror.Partition{End: new(mirror.End)}}
	w.mustMirror(following("t", 1), onTopic(mirror.Review, unproven), onTopic(mirror.FailOver), onTopic(mirror.Finish, end))
	if got := w.mirrorState("t"); got.State != mirror.FailedOver || !got.Partitions[0].Unproven {
		t.Errorf("got %+v, want a topic that has failed over with the mark", got)
	}
}
