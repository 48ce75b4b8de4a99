package main

import (
	"reflect"
	"testing"
)

func TestEachLeaderGetsItsOwnPartitionsOnAsManyConnections(t *testing.T) {
	for _, c := range []struct {
		leaders     []route
		connections int
		want        []route
	}{
		{[]route{{"a", []int32{0, 1, 2, 3}}}, 2, []route{{"a", []int32{0, 2}}, {"a", []int32{1, 3}}}},
		{[]route{{"a", []int32{0, 3}}, {"b", []int32{1}}, {"c", []int32{2}}}, 2, []route{{"a", []int32{0, 3}}, {"b", []int32{1}}, {"c", []int32{2}}}},
		{[]route{{"a", []int32{0, 2}}, {"b", []int32{1}}}, 3, []route{{"a", []int32{0}}, {"a", []int32{2}}, {"b", []int32{1}}}},
	} {
		if got := spread(c.leaders, c.connections); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%d connections to %v: got %v, want %v", c.connections, c.leaders, got, c.want)
		}
	}
}
