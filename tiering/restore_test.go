package tiering

import (
	"errors"
	"slices"
	"testing"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

// pushUnseen changes the metadata as if the instance had been down meanwhile.
func (w *world) pushUnseen(records ...metarecord.Record) {
	w.t.Helper()
	d, err := w.image.Apply(w.image.Offset()+int64(len(records)), 1, records...)
	if err != nil {
		w.t.Fatal(err)
	}
	w.image = d.Image()
	w.s.view.Advance(w.image)
}

// restore does to the shards what a restore does that follows another within seconds. Their logs stay as they are.
func (w *world) restore(epoch int32) {
	w.pushUnseen(metadata.RestoreRecord(epoch))
	w.s.ownership.Reset()
	for _, o := range w.s.shards.Serving() {
		o.Epoch = epoch
	}
}

func (w *world) takeOver() (expiring int64) {
	w.t.Helper()
	report, err := w.s.takeover.TakeOver(w.t.Context())
	if err != nil {
		w.t.Fatal(err)
	}
	for _, p := range report.Expiring {
		expiring += p.ExpiredSegments
	}
	return expiring
}

func TestOnlyARecordOfItsDeletionDeletesATopic(t *testing.T) {
	onRecord := &metarecord.ConfigRecord{
		ResourceType: int8(metadata.ResourcePast), ResourceName: metadata.DeletedTopics.Resource().Name, Name: tieredID.String(), Value: new("1"),
	}
	removal := &metarecord.RemoveTopicRecord{TopicID: tieredID}
	for want, records := range map[string][]metarecord.Record{
		"0 objects, 0 segments, map[], 0 repaired":         {removal, onRecord},
		"9 objects, 0 segments, map[orphan:9], 0 repaired": {removal},
	} {
		threeRemote(t, func(w *world) {
			w.pushUnseen(records...)
			w.rounds()
			w.expectCheck(repairAll, want)
		})
	}
}

func TestARestoredClusterExpiresNothingBeforeItsTakeOver(t *testing.T) {
	threeRemote(t, func(w *world) {
		w.restore(6)
		w.configure("retention.ms", "1")
		w.rounds()
		if got := w.s.status.Partitions()[0]; got.NotOwner == "" || got.RemoteSegments != 3 || w.node.start != 0 {
			t.Fatalf("got %+v and a log start of %d, want a cluster that is not the owner, 3 segments and 0", got, w.node.start)
		}
		expiring := w.takeOver()
		w.rounds()
		if expiring != 9 || w.objects() != 0 {
			t.Errorf("the take-over has announced %d segments and left %d, want 9 and 0", expiring, w.objects())
		}
	})
}

func TestNoSegmentExpiresBeforeARestoredBackupIsConfirmed(t *testing.T) {
	threeRemote(t, func(w *world) {
		w.restore(6)
		w.push(recoveryRecord(recovery.ClusterResource, recovery.BackupKey, string(recovery.Unconfirmed)))
		w.configure("retention.ms", "1")
		w.rounds()
		w.takeOver()
		w.rounds()
		if got := w.s.status.Partitions()[0]; got.NotOwner != "" || got.ExpiredSegments != 3 || w.objects() != 9 || w.node.start != 0 {
			t.Fatalf("got %+v, %d objects and a log start of %d, want the owner with 3 expired segments, 9 and 0", got, w.objects(), w.node.start)
		}
		w.push(recoveryRecord(recovery.ClusterResource, recovery.BackupKey, string(recovery.Confirmed)))
		w.rounds()
		if w.objects() != 0 {
			t.Errorf("got %d objects after the confirmation, want none", w.objects())
		}
	})
}

func TestALogThatBeginsAnewLeavesTheOldOnesObjects(t *testing.T) {
	threeRemote(t, func(w *world) {
		old := slices.Clone(w.node.epochs)
		w.restore(6)
		w.node.epochs = []*storagev1.EpochStart{{Epoch: 6}}
		w.node.local = 0
		w.node.end = 5
		w.node.remoteEnd = 0
		w.takeOver()
		w.rounds()
		w.expectCheck(repairAll, "9 objects, 0 segments, map[orphan:9], 0 repaired")

		w.node.start = 40
		w.node.local = 40
		w.node.end = 45
		w.rounds()
		w.expectCheck(repairAll, "9 objects, 0 segments, map[orphan:9], 0 repaired")

		w.node.epochs = old
		w.node.start = 0
		w.node.local = 30
		w.node.end = 35
		w.rounds()
		w.expectRead("when the old replica is back", 15, errcode.None, at(15))
	})
}

func TestRetentionNeedsThePolicyDelete(t *testing.T) {
	threeRemote(t, func(w *world) {
		w.configure("cleanup.policy", "")
		w.configure("retention.ms", "1")
		w.rounds()
		if w.objects() != 9 || w.node.start != 0 {
			t.Errorf("got %d objects and a log start of %d, want 9 and 0", w.objects(), w.node.start)
		}
	})
}

func TestUntieringWaitsForAReplicaThatIsAway(t *testing.T) {
	threeRemote(t, func(w *world) {
		away := errors.New("connection refused")
		w.nodes = func(id int32) (storage.Node, error) {
			if id == 8 {
				return w.node, away
			}
			return w.node, nil
		}
		w.node.local = 0
		w.push(&metarecord.PartitionRecord{TopicID: tieredID, Replicas: []int32{9, 8}, ISR: []int32{9}, Leader: 9})
		w.configure("remote.log.delete.on.disable", "true")
		w.configure("remote.storage.enable", "false")
		w.rounds()
		if w.objects() != 3 {
			t.Fatalf("got %d objects, want the 3 of that partition", w.objects())
		}
		away = nil
		w.rounds()
		if w.objects() != 0 {
			t.Errorf("got %d objects after its return, want 0", w.objects())
		}
	})
}
