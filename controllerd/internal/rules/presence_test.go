package rules

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/uuid"
)

func TestTheFileOfADeadControllerStopsCounting(t *testing.T) {
	w := newWorld(t, nil)
	w.apply(Decision{Records: append(w.m.DecideSettings().Records, clustersettings.Founded())})
	start := func(id int32, partitions string) {
		req := kmsg.NewPtrControllerRegistrationRequest()
		req.ControllerID = id
		req.IncarnationID = uuid.Random()
		w.apply(w.m.RegisterController(req, true))
		d, err := w.m.DeclareSettings(&controllerv1.DeclareSettingsRequest{
			Kind: controllerv1.ServiceKind(metadata.Voter), Id: id, IncarnationId: req.IncarnationID[:],
			File: []byte(`{"setup": {"version": "1.1.0"}, "lines": {"num.partitions": "num.partitions=` + partitions + `"}}`),
		})
		if err != nil {
			t.Fatal(err)
		}
		w.apply(d)
	}
	after := func(seconds int, want int32, alive ...int32) {
		t.Helper()
		for range seconds {
			w.advance(time.Second)
			for _, id := range alive {
				w.m.HearController(id)
			}
			if w.m.SettingsAreDue(w.now) {
				w.apply(w.m.DecideSettings())
			}
		}
		if got := w.m.defaultPartitions(); got != want {
			t.Fatalf("after %d s with the controllers %v: got %d partitions, want %d", seconds, alive, got, want)
		}
	}
	start(101, "3")
	start(102, "6")
	after(300, 3, 101, 102)
	after(20, 3, 102)
	after(40, 6, 102)
	w.m.Reset(w.m.Image(), w.m.next, w.now)
	after(1, 6, 102)
}

func TestAnInstanceIsReplacedInAColdStart(t *testing.T) {
	w := newWorld(t, nil)
	w.beatService(coordinatorKind, 1, w.registerService(coordinatorKind, 1), false)
	w.m.Reset(w.m.Image(), w.m.next, w.now)
	w.advance(100 * time.Millisecond)
	epoch := w.registerService(coordinatorKind, 2)
	for range 10 {
		w.advance(2 * time.Second)
		w.beatService(coordinatorKind, 2, epoch, false)
		w.fence()
	}
	if s := w.m.Image().Service(metadata.Coordinator, 1); s != nil {
		t.Errorf("got %+v, want it forgotten", s)
	}
}
