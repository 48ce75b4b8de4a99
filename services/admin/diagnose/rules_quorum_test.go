package diagnose

import (
	"slices"
	"testing"
	"time"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
)

func TestMissingVoters(t *testing.T) {
	f := busy()
	offset := new(int64(9))
	f.quorum = []kafkaadmin.QuorumMember{
		{ID: 1, Role: "leader", EndOffset: offset}, {ID: 2, Role: "follower", EndOffset: offset, Silence: time.Second},
		{ID: 3, Role: "follower", EndOffset: offset, Silence: time.Minute}, {ID: 4, Role: "follower"}, {ID: 5, Role: "observer"},
	}
	want := []string{
		"the active controller, 1, has not heard from controller 3 for 1m0s",
		"the active controller, 1, has not heard from controller 4 since it became active",
	}
	if got := judge(f); len(got) != 1 || got[0].Check != "voter-missing" || !slices.Equal(got[0].Proof, want) {
		t.Errorf("got %+v, want voter-missing with the proof %q", got, want)
	}
}
