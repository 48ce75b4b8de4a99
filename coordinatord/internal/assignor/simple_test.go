package assignor

import (
	"maps"
	"reflect"
	"slices"
	"strconv"
	"testing"

	"pgregory.net/rapid"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/uuid"
)

func TestSharedAssignment(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var previous map[string]Partitions
		for range 3 {
			assignable := Partitions{}
			topics := map[uuid.UUID]struct{}{}
			total := 0
			for i, n := range rapid.SliceOfN(rapid.IntRange(1, 7), 1, 3).Draw(t, "partitions") {
				id := uuid.UUID{byte(i)}
				assignable[id] = []int32{0, 2, 3, 4, 5, 6, 9}[:n]
				topics[id] = struct{}{}
				total += n
			}
			var members []Member
			for _, n := range rapid.SliceOfNDistinct(rapid.IntRange(0, 30), 1, 20, rapid.ID).Draw(t, "members") {
				members = append(members, Member{ID: strconv.Itoa(n), Topics: topics, Target: previous[strconv.Itoa(n)]})
			}
			previous = AssignShared(members, assignable)
			sharers := map[kafka.TopicIDPartition]int{}
			loads := make([]int, len(members))
			for i, m := range members {
				members[i].Target = previous[m.ID]
				for topic, partitions := range previous[m.ID] {
					for _, p := range partitions {
						sharers[kafka.TopicIDPartition{TopicID: topic, Partition: p}]++
						loads[i]++
					}
				}
			}
			if limit := (len(members) + total - 1) / total; len(sharers) != total || slices.Max(slices.Collect(maps.Values(sharers))) > limit {
				t.Fatalf("members by partition = %v, want %d partitions with at most %d each", sharers, total, limit)
			}
			if least := slices.Min(loads); least == 0 || slices.Max(loads) > least+1 {
				t.Fatalf("loads = %v, want all positive and at most 1 apart", loads)
			}
			for topic := range topics {
				for i, m := range members {
					loads[i] = len(previous[m.ID][topic])
				}
				if slices.Max(loads) > slices.Min(loads)+1 {
					t.Fatalf("loads of topic %d = %v, want them at most 1 apart", topic[0], loads)
				}
			}
			if again := AssignShared(members, assignable); !reflect.DeepEqual(again, previous) {
				t.Fatalf("assignment of an unchanged group = %v, want it to stay %v", again, previous)
			}
		}
	})
}

func TestSharedAssignmentMovesOnlyWhatANewMemberGets(t *testing.T) {
	assignable := Partitions{}
	topics := map[uuid.UUID]struct{}{}
	for i := range byte(4) {
		assignable[uuid.UUID{i}] = []int32{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11}
		topics[uuid.UUID{i}] = struct{}{}
	}
	var members []Member
	for n := range 8 {
		members = append(members, Member{ID: strconv.Itoa(n), Topics: topics})
		got := AssignShared(members, assignable)
		for i, m := range members {
			for topic, partitions := range got[m.ID] {
				if i < n && slices.ContainsFunc(partitions, func(p int32) bool { return !slices.Contains(m.Target[topic], p) }) {
					t.Fatalf("when member %d joins, member %d gets %v, want a part of %v", n, i, partitions, m.Target[topic])
				}
			}
			members[i].Target = got[m.ID]
		}
	}
}

func TestSharedAssignmentFollowsSubscriptions(t *testing.T) {
	a := uuid.UUID{1}
	b := uuid.UUID{2}
	unread := uuid.UUID{3}
	got := AssignShared([]Member{
		{ID: "both", Topics: map[uuid.UUID]struct{}{a: {}, b: {}}}, {ID: "one", Topics: map[uuid.UUID]struct{}{b: {}}}, {ID: "none"},
	}, Partitions{a: {0, 1}, b: {0}, unread: {0}})
	if want := (map[string]Partitions{"both": {a: {0, 1}, b: {0}}, "one": {b: {0}}, "none": {}}); !reflect.DeepEqual(got, want) {
		t.Errorf("assignment = %v, want %v", got, want)
	}
}

// BenchmarkAssignShared spreads 10,000 partitions over 1,000 members, of which some have had them all.
func BenchmarkAssignShared(b *testing.B) {
	for _, topicCount := range []int{1, 100, 10_000} {
		assignable := Partitions{}
		topics := map[uuid.UUID]struct{}{}
		for i := range 10_000 {
			n := i % topicCount
			id := uuid.UUID{byte(n >> 8), byte(n)}
			assignable[id] = append(assignable[id], int32(i/topicCount))
			topics[id] = struct{}{}
		}
		for _, before := range []int{1, 999} {
			b.Run("topics="+strconv.Itoa(topicCount)+"/before="+strconv.Itoa(before), func(b *testing.B) {
				members := make([]Member, 1000)
				for i := range members {
					members[i] = Member{ID: strconv.Itoa(i), Topics: topics}
				}
				had := AssignShared(members[:before], assignable)
				for i, m := range members {
					members[i].Target = had[m.ID]
				}
				b.ReportAllocs()
				for b.Loop() {
					AssignShared(members, assignable)
				}
			})
		}
	}
}
