package registry_test

import (
	"fmt"
	"math"
	"slices"
	"testing"
)

func TestATenantsIDsSkipOnce(t *testing.T) {
	draws := map[string]func(int64) int64{"least": func(int64) int64 { return 0 }, "most": func(n int64) int64 { return n - 1 }}
	for name, draw := range draws {
		for _, highest := range []int32{1, 1_500_000_000, math.MaxInt32 - 10} {
			r := newRig(t)
			r.with.Spread = draw
			r.want("PUT /mode", `{"mode":"IMPORT"}`, "IMPORT")
			r.want("POST /subjects/old/versions", body(`"int"`, fmt.Sprint(`"id":`, highest)), fmt.Sprint(`"id":`, highest))
			r.want("DELETE /mode", "", "IMPORT")
			if got := r.register("same", body(`"int"`)); got != highest {
				t.Errorf("a stored schema: got the id %d, want its own %d", got, highest)
			}
			first := r.register("new", body(`"long"`))
			room := math.MaxInt32 - highest
			if skipped := first - highest; skipped < min(1_000_000, room/4) || skipped > room/2+1 {
				t.Errorf("the %s after %d: got the id %d, want one far away that leaves half of the ids", name, highest, first)
			}
			r.purge("new")
			r = r.compacted()
			r.with.Spread = draw
			if got := r.register("next", body(`"string"`)); got != first+1 {
				t.Errorf("after compaction and a replay: got the id %d, want %d", got, first+1)
			}
		}
	}
}

func TestOnlyATopicsOwnIDsCanCollide(t *testing.T) {
	const message = `syntax = "proto3"; import "m.proto"; message O { M m = 1; }`
	const reference = `"references":[{"name":"m.proto","subject":"m","version":1}]`
	owner := newRig(t)
	reader := newRig(t)
	var want []int32
	for _, row := range []struct {
		subject, owners, readers string
		collides                 bool
	}{
		{"orders-value", body(record("A")), body(record("B")), true},
		{"orders-key", body(`"int"`), body(`{"type": "int"}`), false},
		{"orders-C", body(record("C")), body(record("D")), true},
		{"orders-eu-value", body(record("E")), body(record("F")), false},
		{"orders-eu-G", body(record("G")), body(record("H")), false},
		{"m", body(`syntax = "proto3"; message M { int32 a = 1; }`, protobuf), body(`syntax = "proto3"; message M { int32 b = 1; }`, protobuf), false},
		{"orders-O", body(message, protobuf, reference), body(message, protobuf, reference), true},
		{"aliased", body(record("I")), body(record("J")), true},
	} {
		id := owner.register(row.subject, row.owners)
		reader.register(row.subject, row.readers)
		if row.collides {
			want = append(want, id)
		}
	}
	owner.register("orders-Unknown", body(record("Unknown")))
	owner.want("DELETE /subjects/orders-value", "", "[1]")
	owner.want("PUT /config/orders-value", `{"alias":"aliased"}`, "aliased")
	ids := owner.IDsOf(func(topic string) bool { return topic == "orders" })["orders"]
	if got := reader.Contradicts(owner.Meanings(ids)); !slices.Equal(got, want) {
		t.Errorf("got the collisions %v, want %v", got, want)
	}
}
