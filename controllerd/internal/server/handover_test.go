package server

import (
	"testing"
	"time"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"

	"chancery.example/chancery.git/controllerd/internal/feed"
)

func TestAnotherMayHear(t *testing.T) {
	now := time.Unix(1000, 0)
	fresh := feed.Ack{At: now}
	old := feed.Ack{At: now.Add(-time.Minute)}
	for _, c := range []struct {
		name            string
		standby, member feed.Ack
		want            bool
	}{
		{"members follow a standby", fresh, fresh, true},
		{"not even the standbys get through", old, old, true},
		{"the standbys hear nobody either", fresh, old, false},
	} {
		acks := map[feed.Follower]feed.Ack{
			{Kind: controllerv1.ServiceKind_SERVICE_KIND_CONTROLLER}: c.standby, {Kind: controllerv1.ServiceKind_SERVICE_KIND_STORAGE}: c.member,
		}
		if got := anotherMayHear(acks, now); got != c.want {
			t.Errorf("%s: got %t, want %t", c.name, got, c.want)
		}
	}
}
