package console

import (
	"fmt"
	"testing"
	"time"
)

func TestSignOuts(t *testing.T) {
	at := func(seconds int64) time.Time { return time.Unix(seconds, 0) }
	var s signOuts
	s.merge(at(30), SignOut{"alice", at(10), at(99)}, SignOut{"alice", at(20), at(100)}, SignOut{"alice", at(5), at(98)}, SignOut{"bob", at(20), at(29)})
	for _, c := range []struct {
		user  string
		began time.Time
		want  bool
	}{{"alice", time.Time{}, true}, {"alice", at(19), true}, {"alice", at(20), true}, {"alice", at(21), false}, {"bob", time.Time{}, false}} {
		if got := s.revoked(c.user, c.began); got != c.want {
			t.Errorf("revoked(%s, %v) = %t, want %t", c.user, c.began, got, c.want)
		}
	}

	var crowd []SignOut
	for i := range maxSignedOutUsers {
		crowd = append(crowd, SignOut{fmt.Sprint(i), at(40), at(200)})
	}
	if fit, kept := s.merge(at(50), crowd...), s.revoked("alice", at(20)); fit || !kept {
		t.Errorf("over the limit: all fit = %t, alice stays revoked = %t; want false, true", fit, kept)
	}
	if !s.merge(at(101), crowd...) {
		t.Error("got no room, want that of the expired sign-out")
	}
}
