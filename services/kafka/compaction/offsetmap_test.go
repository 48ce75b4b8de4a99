package compaction

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"
)

func TestOffsetMap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		keys := rapid.Int64Range(0, 50).Draw(t, "keys")
		m := newOffsetMap(slotBytes*rapid.Int64Range(0, 40).Draw(t, "slots"), rapid.SampledFrom([]float64{0.1, 0.9, 1}).Draw(t, "load factor"), keys)
		want := map[string]int64{}
		for offset := range rapid.Int64Range(0, 60).Draw(t, "puts") {
			key := fmt.Sprint(rapid.Int64Range(0, max(1, keys)-1).Draw(t, "key"))
			ok := m.put([]byte(key), offset)
			if _, known := want[key]; !ok && (known || len(want) < m.most) {
				t.Fatalf("%q was refused with %d of %d keys in the map", key, len(want), m.most)
			}
			if ok {
				want[key] = offset
			}
		}
		if len(want) != m.n || m.n > m.most {
			t.Fatalf("%d keys, want %d of at most %d", m.n, len(want), m.most)
		}
		for key := range keys + 1 {
			offset, ok := want[fmt.Sprint(key)]
			if got := m.get(fmt.Append(nil, key)); ok && got != offset || !ok && got != -1 {
				t.Fatalf("key %d is at %d, want %d", key, got, offset)
			}
		}
	})
}

func TestOffsetMapIsBounded(t *testing.T) {
	if m := newOffsetMap(1<<20, 0.9, 1<<40); len(m.slots)*slotBytes > 1<<20 || m.most != int(0.9*float64(len(m.slots))) {
		t.Fatalf("%d slots for %d keys, want at most 1 MiB of slots at a load factor of 0.9", len(m.slots), m.most)
	}
	if m := newOffsetMap(1<<30, 0.9, 100); len(m.slots) > 200 || m.most < 100 {
		t.Fatalf("%d slots, %d keys for 100; want at most 200 slots and most at least 100", len(m.slots), m.most)
	}
}
