package group

import (
	"testing"
	"time"

	"chancery.example/chancery.git/services/kafka/errcode"
)

func TestNothingOfAGroupInUseExpires(t *testing.T) {
	member := func(w *world, kind string) *client {
		c := w.client("g")
		c.kind = kind
		c.session = 1 << 30
		c.rebalance = 1 << 30
		return c
	}
	t.Run("it has no offsets", func(t *testing.T) {
		w := newWorld(t)
		member(w, "consumer").alone("x")
		w.After(3 * time.Hour)
		w.state("g", "Stable")
	})
	t.Run("its subscriptions are unknown", func(t *testing.T) {
		w := newWorld(t)
		member(w, "connect").alone("x").commit("t", 0, 7)
		w.After(3 * time.Hour)
		w.seesOffset("g", false, 7, errcode.None)
	})
	t.Run("it rebalances", func(t *testing.T) {
		w := newWorld(t)
		member(w, "consumer").alone("x").commit("u", 0, 7)
		member(w, "consumer").sendJoin()
		w.After(3 * time.Hour)
		w.equal("the offset", w.fetch("g", "u", 0, false).Offset, "7")
	})
}

func TestARefusedDeletionKeepsTheOffsets(t *testing.T) {
	w := newWorld(t)
	w.client("g").alone("x").commit("t", 0, 7)
	w.code("DeleteGroups", w.deleteCode("g"), errcode.NonEmptyGroup)
	w.seesOffset("g", false, 7, errcode.None)
}
