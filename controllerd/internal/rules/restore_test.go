package rules

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/metarecord"
)

func TestARestoreWithinOneSecondReusesNoProducerID(t *testing.T) {
	firstID := func(w *world) int64 {
		d := w.m.AllocateProducerIDs(&kmsg.AllocateProducerIDsRequest{BrokerEpoch: noBrokerEpoch}, true)
		return w.apply(d).(*kmsg.AllocateProducerIDsResponse).ProducerIDStart
	}
	second := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	lost, backup := newWorld(t, nil), newWorld(t, nil)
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
