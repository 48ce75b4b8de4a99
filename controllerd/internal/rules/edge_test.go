package rules

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
)

func TestAnElectionWithoutTimeTimesOut(t *testing.T) {
	resp := newWorld(t, nil).m.ElectLeaders(&kmsg.ElectLeadersRequest{Version: 2}).Reply.(*kmsg.ElectLeadersResponse)
	if got := errcode.Code(resp.ErrorCode); got != errcode.RequestTimedOut {
		t.Errorf("got %s, want REQUEST_TIMED_OUT", got.Name())
	}
}

func TestCreateTopicsEchoesValuesAsGiven(t *testing.T) {
	w := newWorld(t, nil)
	w.up(1)
	got := map[string]string{}
	for _, c := range w.create(newTopic("a", 1, 1, "preallocate", " TRUE "))[0].Configs {
		got[c.Name] = *c.Value
	}
	if want := " TRUE "; got["preallocate"] != want {
		t.Errorf("got %q, want %q", got["preallocate"], want)
	}
}
