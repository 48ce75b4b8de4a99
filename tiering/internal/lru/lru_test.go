package lru

import "testing"

func TestOnlyGetAndPutAreUsesAndEachKeyCountsOnce(t *testing.T) {
	var m Map[string, int]
	expect := func(after, oldest string, size int64) {
		t.Helper()
		if m.Oldest() != oldest || m.Size() != size {
			t.Errorf("after %s: got the oldest %q and the size %d, want %q and %d", after, m.Oldest(), m.Size(), oldest, size)
		}
	}
	m.Put("a", 1, 10)
	m.Put("b", 2, 200)
	m.Has("a")
	expect("Has", "a", 210)
	m.Get("a")
	expect("Get", "b", 210)
	m.Put("b", 3, 300)
	expect("a replacement", "a", 310)
	m.Remove("a")
	m.Remove("a")
	expect("two removals", "b", 300)
}
