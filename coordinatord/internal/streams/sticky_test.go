package streams

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"chancery.example/chancery.git/coordinatord/internal/membership"
	"chancery.example/chancery.git/services/kafka/grouprecord"
)

// configured has a stateful subtopology 0 and a stateless subtopology 1.
func configured(stateful, stateless int32) *Configured {
	return &Configured{
		Topology: NewTopology(grouprecord.StreamsTopology{Subtopologies: parse("a +log | b")}), tasks: map[string]int32{"0": stateful, "1": stateless},
	}
}

// groupOf has members whose ids are a zone, a process within it and a thread, one character each.
func groupOf(target map[string]Tasks, ids ...string) *Group {
	g := New("g")
	for _, id := range ids {
		g.Apply(g.MetadataRecord(&Member{Base: membership.Base{ID: id}, ProcessID: id[:2], ClientTags: []grouprecord.KeyValue{{Key: "zone", Value: id[:1]}}}))
		g.Apply(g.TargetRecord(id, target[id]))
	}
	return g
}

func TestStickyInvariants(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var target map[string]Tasks
		for range 3 {
			stateful := rapid.Int32Range(1, 12).Draw(t, "stateful")
			stateless := rapid.Int32Range(1, 12).Draw(t, "stateless")
			ids := rapid.SliceOfNDistinct(rapid.StringMatching(`[abc][12][xy]`), 1, 8, rapid.ID).Draw(t, "members")
			options := AssignOptions{StandbyReplicas: rapid.IntRange(0, 2).Draw(t, "standbys")}
			// Copies of a task must be spread over processes, or with the tag over zones as well.
			prefixes := []int{2}
			if rapid.Bool().Draw(t, "rack-aware") {
				options.RackAwareTags = []string{"zone"}
				prefixes = []int{2, 1}
			}
			target = groupOf(target, ids...).Assign(configured(stateful, stateless), options)
			again := groupOf(target, ids...).Assign(configured(stateful, stateless), options)
			copies := map[Task][]string{}
			actives := map[Task]int{}
			loads := make([]int, len(ids))
			for i, id := range ids {
				for task, grant := range target[id] {
					copies[task] = append(copies[task], id)
					if grant.Role == Active {
						actives[task]++
						loads[i]++
						if !again[id].Has(task, Active) {
							t.Fatalf("%v moved in an unchanged group, want it to stay on %s", task, id)
						}
					}
				}
			}
			if len(copies) != int(stateful+stateless) || slices.Max(loads) > slices.Min(loads)+1 {
				t.Fatalf("%d tasks with loads %v, want %d and at most 1 apart", len(copies), loads, stateful+stateless)
			}
			for task, holders := range copies {
				want := 1
				if task.Subtopology == "0" {
					want = min(1+options.StandbyReplicas, distinct(ids, 2))
				}
				for _, n := range prefixes {
					if actives[task] != 1 || len(holders) != want || distinct(holders, n) != min(want, distinct(ids, n)) {
						t.Fatalf("%v is on %v and active %d times, want %d well spread copies, one active", task, holders, actives[task], want)
					}
				}
			}
		}
	})
}

func distinct(ids []string, prefix int) int {
	seen := map[string]bool{}
	for _, id := range ids {
		seen[id[:prefix]] = true
	}
	return len(seen)
}

func TestTasksFollowState(t *testing.T) {
	task := Task{"0", 0}
	ids := []string{"a1x", "a2x", "a3x"}
	for i, want := range ids {
		other := ids[(i+1)%len(ids)]
		offsets := map[string][]kmsg.TaskOffset{other: {{SubtopologyID: "0", Offset: 5}}}
		got := groupOf(map[string]Tasks{want: {task: {Role: Standby}}}, ids...).Assign(configured(1, 0), AssignOptions{TaskOffsets: offsets})
		if !got[want].Has(task, Active) {
			t.Errorf("assignment = %v, want the standby on %s promoted", got, want)
		}
		offsets[want] = []kmsg.TaskOffset{{SubtopologyID: "0", Offset: 9}}
		got = groupOf(nil, ids...).Assign(configured(1, 0), AssignOptions{TaskOffsets: offsets})
		if !got[want].Has(task, Active) {
			t.Errorf("assignment = %v, want the task on %s, whose local state is newest", got, want)
		}
	}
}

func BenchmarkSticky(b *testing.B) {
	var ids []string
	for i := range 1000 {
		ids = append(ids, fmt.Sprintf("%03d", i))
	}
	g := groupOf(nil, ids...)
	c := configured(5000, 5000)
	for b.Loop() {
		g.Assign(c, AssignOptions{StandbyReplicas: 1, RackAwareTags: []string{"zone"}})
	}
}
