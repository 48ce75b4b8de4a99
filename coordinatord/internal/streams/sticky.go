package streams

import (
	"cmp"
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
	tags      []string
	// warm lists the members that have a task's state, best first; copies those that it has been placed on.
	warm   map[Task][]warmCopy
	copies map[Task][]*thread
	// Every member may get quota tasks, and extras more members may get one above that.
	quota, extras int
}

type thread struct {
	*Member
	process *process
	tasks   Tasks
}

type process struct{ threads, tasks int }

type warmCopy struct {
	*thread
	// role is the member's previous role; Warmup for state that it only has on disk.
	role   Role
	offset int64
}

func newPlacement(g *Group, options AssignOptions) *placement {
	p := &placement{processes: map[string]*process{}, tags: options.RackAwareTags, warm: map[Task][]warmCopy{}, copies: map[Task][]*thread{}}
	for _, m := range g.AssignmentOrder() {
		if p.processes[m.ProcessID] == nil {
			p.processes[m.ProcessID] = &process{}
		}
		t := &thread{Member: m, process: p.processes[m.ProcessID], tasks: Tasks{}}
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

func (p *placement) placeActive(tasks []Task) {
	p.quota, p.extras = len(tasks)/len(p.threads), len(tasks)%len(p.threads)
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

// placeStandbys needs more processes than replicas.
func (p *placement) placeStandbys(tasks []Task, active, replicas int) {
	total := active + replicas*len(tasks)
	p.quota, p.extras = total/len(p.threads), total%len(p.threads)
	for _, t := range p.threads {
		if len(t.tasks) > p.quota {
			p.extras--
		}
	}
	anyone := func(*thread) bool { return true }
	for _, task := range tasks {
		for _, w := range p.warm[task] {
			if len(p.copies[task]) > replicas || !p.hasRoom(w.thread) || p.inProcess(w.thread, task) {
				continue
			}
			if shared := p.sharedTags(w.thread, task); shared == 0 || shared == p.sharedTags(p.best(task, anyone), task) {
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

func (p *placement) inProcess(t *thread, task Task) bool {
	return slices.ContainsFunc(p.copies[task], func(other *thread) bool { return other.process == t.process })
}

// sharedTags counts the rack-aware tags in which a member equals those that already have a task.
func (p *placement) sharedTags(t *thread, task Task) int {
	n := 0
	for _, key := range p.tags {
		own, _ := t.Tag(key)
		for _, other := range p.copies[task] {
			if value, _ := other.Tag(key); value == own {
				n++
			}
		}
	}
	return n
}

// best returns the eligible member with the fewest shared tags, then the least loaded process, then the fewest tasks.
func (p *placement) best(task Task, eligible func(*thread) bool) *thread {
	var best *thread
	for _, t := range p.threads {
		better := best == nil || cmp.Or(
			cmp.Compare(p.sharedTags(t, task), p.sharedTags(best, task)),
			cmp.Compare(t.process.tasks*best.process.threads, best.process.tasks*t.process.threads),
			cmp.Compare(len(t.tasks), len(best.tasks))) < 0
		if better && eligible(t) && !p.inProcess(t, task) {
			best = t
		}
	}
	return best
}
