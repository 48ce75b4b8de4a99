package continuous

import (
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/rpc/controllerclient"
	"chancery.example/chancery.git/tiering/internal/checks/inspect"
	"chancery.example/chancery.git/tiering/internal/passes"
	"chancery.example/chancery.git/tiering/internal/settings"
)

func TestAKnownFaultIsCheckedFirstAndOthersPartitionsAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(Deps{Settings: settings.New(controllerclient.Instance{})})
		sound := passes.Job{Partition: kafka.TopicIDPartition{Partition: 0}}
		faulty := passes.Job{Partition: kafka.TopicIDPartition{Partition: 1}, HasSuspects: true}
		s.Follow([]passes.Job{sound, faulty})
		wait := func(j passes.Job) time.Duration { return time.Until(s.tasks[j.Partition].objects.Due()) }
		if wait(faulty) > 0 || wait(sound) < firstCheck {
			t.Errorf("got checks in %s with a fault and in %s without, want at once and after %s", wait(faulty), wait(sound), firstCheck)
		}

		s.Suspect(sound.Partition, uuid.UUID{1}, 9, inspect.Footer)
		s.Follow([]passes.Job{sound})
		if len(s.tasks) != 1 || wait(sound) > 0 {
			t.Errorf("got %d partitions and a check in %s, want one that is still due for its failed read", len(s.tasks), wait(sound))
		}
	})
}
