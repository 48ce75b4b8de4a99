package ratelimit

import (
	"context"
	"testing"
	"testing/synctest"
)

func TestSlotsLeaveRoomForOtherOwners(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		s := NewSlots(3, 2)
		started := make(chan rune, 10)
		finish := make(chan struct{})
		for _, owner := range "aaaaabc" {
			go s.Do(ctx, string(owner), func() { started <- owner; <-finish })
			synctest.Wait()
		}
		finish <- struct{}{}
		synctest.Wait()
		cancel()
		synctest.Wait()
		close(finish)
		synctest.Wait()
		var got []rune
		for len(started) > 0 {
			got = append(got, <-started)
		}
		if string(got) != "aabc" || len(s.owners) > 0 {
			t.Errorf("got the order %q and %d owners left, want aabc and none", string(got), len(s.owners))
		}
	})
}
