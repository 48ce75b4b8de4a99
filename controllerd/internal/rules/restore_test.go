package rules

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestARestoreWithinOneSecondReusesNoProducerID(t *testing.T) {
	firstID := func(w *world) int64 {
		d := w.m.AllocateProducerIDs(&kmsg.AllocateProducerIDsRequest{BrokerEpoch: noBrokerEpoch}, true)
		return w.apply(d).(*kmsg.AllocateProducerIDsResponse).ProducerIDStart
	}
	second := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	lost, backup := newWorld(t, nil), newWorld(t, nil)
	lost.advance(second.Sub(lost.now))
	backup.advance(second.Add(100 * time.Millisecond).Sub(backup.now))
	backup.apply(backup.m.RaiseEpochs())
	if got, used := firstID(backup), firstID(lost)+producerIDBlock; got < used {
		t.Errorf("got producer id %d after the restore, want at least %d", got, used)
	}
}
