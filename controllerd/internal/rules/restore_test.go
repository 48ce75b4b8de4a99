package rules

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

func TestARestoreWithinOneSecondReusesNoProducerID(t *testing.T) {
	firstID := func(w *world) int64 {
		d := w.m.AllocateProducerIDs(&kmsg.AllocateProducerIDsRequest{BrokerEpoch: noBrokerEpoch}, true)
		return w.apply(d).(*kmsg.AllocateProducerIDsResponse).ProducerIDStart
	}
	second := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	lost := newWorld(t, nil)
	backup := newWorld(t, nil)
	for _, w := range []*world{lost, backup} { // Release 0.1 has counted from 0, so ids come from the clock.
		w.apply(Decision{Records: []metarecord.Record{&metarecord.ProducerIDsRecord{NextProducerID: producerIDBlock}}})
	}
	lost.advance(second.Sub(lost.now))
	backup.advance(second.Add(100 * time.Millisecond).Sub(backup.now))
	backup.apply(backup.m.RaiseEpochs())
	if got, used := firstID(backup), firstID(lost)+producerIDBlock; got < used {
		t.Errorf("got producer id %d after the restore, want at least %d", got, used)
	}
}

func TestAPartitionThatIsAddedAfterARestoreStartsAboveLostEpochs(t *testing.T) {
	w := newWorld(t, nil)
	w.up(1)
	w.mustCreate(newTopic("a", 1, 1))
	add := func(count int32) int32 {
		w.apply(w.m.createPartitions(request{}, &kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "a", Count: count}}}))
		return w.m.Image().TopicByName("a").Partitions[count-1].LeaderEpoch
	}
	if got := add(2); got != 0 {
		t.Errorf("got the epoch %d without a restore, want 0", got)
	}
	w.apply(w.m.RaiseEpochs())
	if got, restore := add(3), metadata.RestoreEpoch(w.m.Image()); got < minEpochFloor || got != restore {
		t.Errorf("got the epoch %d after a restore to %d, want the same, and at least %d", got, restore, minEpochFloor)
	}
}

func TestADeletionIsOnRecordAndOutlastsARestore(t *testing.T) {
	w := newWorld(t, nil)
	w.up(1)
	w.mustCreate(newTopic("a", 1, 1))
	id := w.m.Image().TopicByName("a").ID
	w.deleteTopic("a")
	records := restored(w.m.Image()).Records
	delta, err := metadata.Empty("c").Apply(int64(len(records)), 1, records...)
	if err != nil {
		t.Fatal(err)
	}
	if !new(metadata.Deletions).Has(delta.Image(), id) {
		t.Error("the deletion is not on record")
	}
}

func TestNoMirrorEndsBeforeARestoreIsConfirmed(t *testing.T) {
	w := linked(t, nil)
	w.mustMirror(following("t", 1))
	w.apply(Decision{Records: []metarecord.Record{metadata.RestoreStageRecord(recovery.Unconfirmed)}})
	w.wantRefusal(onTopic(mirror.Promote), errcode.PolicyViolation, "chancery recovery confirm")
	w.wantRefusal(onTopic(mirror.FailOver), errcode.PolicyViolation, "chancery recovery confirm")
	w.apply(Decision{Records: []metarecord.Record{metadata.RestoreStageRecord(recovery.Confirmed)}})
	w.mustMirror(onTopic(mirror.FailOver))
}

func TestRetentionWaitsUntilEachRestoreOfTheMetadataIsConfirmed(t *testing.T) {
	w := newWorld(t, nil)
	confirm := func() errcode.Code {
		resp := w.apply(w.m.changeRecovery(recovery.Request(recovery.Confirm, recovery.ClusterResource)))
		return errcode.Code(resp.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode)
	}
	if got := confirm(); got != errcode.PolicyViolation {
		t.Errorf("without a restore: got %s, want a refusal", got.Name())
	}
	for name, restore := range map[string]func() Decision{
		"from disk snapshots": w.m.RaiseEpochs,
		"from a backup": func() Decision {
			w.m.settings.Backup = metadata.Empty("c")
			return w.m.Bootstrap()
		},
	} {
		w.apply(restore())
		if !metadata.RetentionWaits(w.m.Image()) {
			t.Errorf("%s: retention applies, want it to wait", name)
		}
		for range 2 {
			if got := confirm(); got != errcode.None || metadata.RetentionWaits(w.m.Image()) {
				t.Errorf("%s: got %s, want a confirmation that ends the wait", name, got.Name())
			}
		}
	}
}
