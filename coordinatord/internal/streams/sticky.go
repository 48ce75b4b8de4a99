package streams

import (
	"cmp"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Sticky is the name of the task assignor.
const Sticky = "sticky"

// AssignOptions are the inputs of the assignor that are not in the group's log.
type AssignOptions struct {
	StandbyReplicas int
	// RackAwareTags are client tags in which the copies of a task should differ.
	RackAwareTags []string
	// TaskOffsets holds by member id how far the member's local state of each task has been restored.
	TaskOffsets map[string][]kmsg.TaskOffset
}

// Assign computes a target assignment. Active tasks per member differ by at most one. Within that bound a task stays where
// it is, or else moves to a member that has its state. No process gets two copies of a task.
func (g *Group) Assign(c *Configured, options AssignOptions) map[string]Tasks {
	if c.Problem != nil || len(g.Members) == 0 {
		return nil
	}
	var all, stateful []Task
	for _, s := range c.Topology.Subtopologies {
		for p := range c.tasks[s.SubtopologyID] {
			all = append(all, Task{s.SubtopologyID, p})
			if len(s.StateChangelogTopics) > 0 {
				stateful = append(stateful, Task{s.SubtopologyID, p})
			}
		}
	}
	p := newPlacement(g, options)
	p.placeActive(all)
	p.placeStandbys(stateful, len(all), min(options.StandbyReplicas, len(p.processes)-1))
	target := make(map[string]Tasks, len(p.threads))
	for _, t := range p.threads {
		target[t.ID] = t.tasks
	}
	return target
}

// placement is an assignment under construction.
type placement struct {
	threads   []*thread
	processes map[string]*process
	// warm lists the members that have a task's state, best first; copies those that it has been placed on.
	warm   map[Task][]warmCopy
	copies map[Task][]*thread
	// Every member may get quota tasks, and extras more members may get one above that.
	quota, extras int
}

// thread is a member, with the tasks that it has got so far. The threads of one instance of the application form a process.
type thread struct {
	*Member
	process *process
	tasks   Tasks
	// tags are the values of the rack-aware tags.
	tags []string
}

type process struct{ threads, tasks int }

// warmCopy is a member that has a task's state already, and so could run the task without restoring all of it. offset is how far that
// state goes.
type warmCopy struct {
	*thread
	// role is the member's previous role; Warmup for state that it only has on disk.
	role   Role
	offset int64
}

func newPlacement(g *Group, options AssignOptions) *placement {
	p := &placement{processes: map[string]*process{}, warm: map[Task][]warmCopy{}, copies: map[Task][]*thread{}}
	for _, m := range g.AssignmentOrder() {
		if p.processes[m.ProcessID] == nil {
			p.processes[m.ProcessID] = &process{}
		}
		t := &thread{Member: m, process: p.processes[m.ProcessID], tasks: Tasks{}}
		for _, key := range options.RackAwareTags {
			value, _ := m.Tag(key)
			t.tags = append(t.tags, value)
		}
		t.process.threads++
		p.threads = append(p.threads, t)
		local := map[Task]warmCopy{}
		for _, o := range options.TaskOffsets[m.ID] {
			local[Task{o.SubtopologyID, o.Partition}] = warmCopy{t, Warmup, o.Offset}
		}
		for task, grant := range g.Target[m.ID] {
			local[task] = warmCopy{t, grant.Role, local[task].offset}
		}
		for task, w := range local {
			p.warm[task] = append(p.warm[task], w)
		}
	}
	for _, list := range p.warm {
		slices.SortStableFunc(list, func(a, b warmCopy) int { return cmp.Or(cmp.Compare(a.role, b.role), cmp.Compare(b.offset, a.offset)) })
	}
	return p
}

// placeActive gives each task its active member. While they have room, it prefers the member that ran the task, then one that had a
// standby, then one with state on disk. The other tasks go to the least loaded members.
func (p *placement) placeActive(tasks []Task) {
	p.quota = len(tasks) / len(p.threads)
	p.extras = len(tasks) % len(p.threads)
	// Going by partition makes a member that is over its quota keep, and give up, a mix of subtopologies.
	interleaved := slices.SortedStableFunc(slices.Values(tasks), func(a, b Task) int { return cmp.Compare(a.Partition, b.Partition) })
	for _, previous := range []Role{Active, Standby, Warmup} {
		for _, task := range interleaved {
			for _, w := range p.warm[task] {
				if w.role == previous && p.copies[task] == nil && p.hasRoom(w.thread) {
					p.place(w.thread, task, Active)
				}
			}
		}
	}
	for _, task := range tasks {
		if p.copies[task] == nil {
			p.place(p.best(task, p.hasRoom), task, Active)
		}
	}
}

// placeStandbys gives each stateful task so many standbys, in other processes. A member that has the task's state is preferred, unless
// another would differ from the task's copies in more rack-aware tags. active is the number of active tasks. There must be more processes
// than replicas.
func (p *placement) placeStandbys(tasks []Task, active, replicas int) {
	total := active + replicas*len(tasks)
	p.quota = total / len(p.threads)
	p.extras = total % len(p.threads)
	for _, t := range p.threads {
		if len(t.tasks) > p.quota {
			p.extras--
		}
	}
	anyone := func(*thread) bool { return true }
	for _, task := range tasks {
		for _, w := range p.warm[task] {
			if len(p.copies[task]) > replicas || !p.hasRoom(w.thread) || w.sharesProcess(p.copies[task]) {
				continue
			}
			if shared := w.sharedTags(p.copies[task]); shared == 0 || shared == p.best(task, anyone).sharedTags(p.copies[task]) {
				p.place(w.thread, task, Standby)
			}
		}
	}
	for _, task := range tasks {
		for len(p.copies[task]) <= replicas {
			p.place(p.best(task, anyone), task, Standby)
		}
	}
}

func (p *placement) hasRoom(t *thread) bool {
	return len(t.tasks) < p.quota || len(t.tasks) == p.quota && p.extras > 0
}

func (p *placement) place(t *thread, task Task, role Role) {
	if len(t.tasks) == p.quota {
		p.extras--
	}
	t.tasks[task] = Grant{Role: role}
	t.process.tasks++
	p.copies[task] = append(p.copies[task], t)
}

func (t *thread) sharesProcess(others []*thread) bool {
	return slices.ContainsFunc(others, func(other *thread) bool { return other.process == t.process })
}

// sharedTags counts the rack-aware tags in which a member equals others.
func (t *thread) sharedTags(others []*thread) int {
	n := 0
	for _, other := range others {
		for i, value := range t.tags {
			if other.tags[i] == value {
				n++
			}
		}
	}
	return n
}

// lessLoaded compares the tasks per thread of two members' processes, and then their own tasks.
func (t *thread) lessLoaded(other *thread) bool {
	a := t.process.tasks * other.process.threads
	b := other.process.tasks * t.process.threads
	return a < b || a == b && len(t.tasks) < len(other.tasks)
}

// best returns the least loaded among the eligible members that share the fewest tags with a task's other copies.
func (p *placement) best(task Task, eligible func(*thread) bool) *thread {
	var best *thread
	copies := p.copies[task]
	fewest := math.MaxInt
	for _, t := range p.threads {
		shared := t.sharedTags(copies)
		if (shared < fewest || shared == fewest && t.lessLoaded(best)) && eligible(t) && !t.sharesProcess(copies) {
			best = t
			fewest = shared
		}
	}
	return best
}
