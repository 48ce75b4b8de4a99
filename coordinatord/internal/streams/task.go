package streams

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/grouprecord"
)

// Task processes one partition of each source topic of a subtopology.
type Task struct {
	Subtopology string
	Partition   int32
}

func compareTasks(a, b Task) int {
	return cmp.Or(cmp.Compare(a.Subtopology, b.Subtopology), cmp.Compare(a.Partition, b.Partition))
}

// Role is how a member runs a task. It indexes grouprecord.TasksByRole.
type Role int8

// The roles. The assignor never hands out warm-up tasks, but requests and records can contain them.
const (
	Active Role = iota
	Standby
	Warmup
)

// Grant is a member's role for a task. Since is the member epoch at which it got an active task; it is 0 in a target assignment.
type Grant struct {
	Role  Role
	Since int32
}

// Tasks is an immutable assignment of one member.
type Tasks map[Task]Grant

// Equal reports whether two assignments are the same.
func (t Tasks) Equal(other Tasks) bool { return maps.Equal(t, other) }

// Has reports whether a task is assigned in a role.
func (t Tasks) Has(task Task, role Role) bool {
	grant, ok := t[task]
	return ok && grant.Role == role
}

// Encode returns the value of a target assignment record.
func (t Tasks) Encode() grouprecord.Value { return &grouprecord.TargetTasks{Tasks: t.byRole(false)} }

// Decode reads the value of a target assignment record.
func (Tasks) Decode(value grouprecord.Value) Tasks {
	if v, ok := value.(*grouprecord.TargetTasks); ok {
		return tasksOf(v.Tasks, 0)
	}
	return nil
}

// Lists returns the tasks as responses carry them. No list is nil, which would mean "unchanged".
func (t Tasks) Lists() kmsg.StreamsAssignment {
	lists := Reported{{}, {}, {}}
	for role, list := range t.byRole(false) {
		for _, ids := range list {
			lists[role] = append(lists[role], kmsg.TaskIDs{SubtopologyID: ids.Subtopology, Partitions: ids.Partitions})
		}
	}
	return kmsg.StreamsAssignment{ActiveTasks: lists[Active], StandbyTasks: lists[Standby], WarmupTasks: lists[Warmup]}
}

func (t Tasks) byRole(withEpochs bool) grouprecord.TasksByRole {
	var out grouprecord.TasksByRole
	for _, task := range slices.SortedFunc(maps.Keys(t), compareTasks) {
		grant := t[task]
		list := out[grant.Role]
		if len(list) == 0 || list[len(list)-1].Subtopology != task.Subtopology {
			list = append(list, grouprecord.TaskIDs{Subtopology: task.Subtopology})
		}
		ids := &list[len(list)-1]
		ids.Partitions = append(ids.Partitions, task.Partition)
		if withEpochs && grant.Role == Active {
			ids.Epochs = append(ids.Epochs, grant.Since)
		}
		out[grant.Role] = list
	}
	return out
}

// tasksOf reads stored tasks. Records of older brokers have no assignment epochs; the member epoch stands in.
func tasksOf(stored grouprecord.TasksByRole, memberEpoch int32) Tasks {
	t := Tasks{}
	for role, list := range stored {
		for _, ids := range list {
			for i, p := range ids.Partitions {
				grant := Grant{Role: Role(role)}
				if len(ids.Epochs) == len(ids.Partitions) {
					grant.Since = ids.Epochs[i]
				} else if grant.Role == Active {
					grant.Since = max(memberEpoch, 0)
				}
				t[Task{ids.Subtopology, p}] = grant
			}
		}
	}
	return t
}

// Reported holds the tasks that a member says it runs, by role. All lists are nil if its heartbeat omits them.
type Reported [3][]kmsg.TaskIDs

func (r Reported) all(yield func(Task, Role) bool) {
	for role, list := range r {
		for _, ids := range list {
			for _, p := range ids.Partitions {
				if !yield(Task{ids.SubtopologyID, p}, Role(role)) {
					return
				}
			}
		}
	}
}

// Within reports whether the member is known to run nothing outside an assignment.
func (r Reported) Within(t Tasks) bool {
	for task, role := range r.all {
		if !t.Has(task, role) {
			return false
		}
	}
	return r[Active] != nil
}

// released reports whether the member is known to run none of some tasks.
func (r Reported) released(t Tasks) bool {
	for task, role := range r.all {
		if t.Has(task, role) {
			return false
		}
	}
	return r[Active] != nil
}

// Differs reports whether the member is known to run something other than an assignment.
func (r Reported) Differs(t Tasks) bool {
	n := 0
	for range r.all {
		n++
	}
	return r[Active] != nil && (n != len(t) || !r.Within(t))
}
