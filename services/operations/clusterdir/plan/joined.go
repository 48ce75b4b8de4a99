package plan

import (
	"fmt"
	"slices"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// On a joined machine, the storage node's process also runs the gateway. The plan still has a Process for each, with its own file, admin
// port and guards. The only difference in the files is one line of the node's, which names the gateway's file.
//
// The two can only stop and start together, both while they are joined and when they become so. So each such step has both, and needs the
// guards of both. To join a machine, the step also disables the gateway's own unit. To separate it, the step starts that unit.

const joinKey = string(configdef.GatewayConfigFile)

func (m Machine) validateJoined() error {
	if m.Joined && (!m.runs(storaged) || !m.runs(gateway)) {
		return fmt.Errorf("it is joined, which takes both %s and %s: add the other one to its services, or remove 'joined'", storaged, gateway)
	}
	return nil
}

func nodeOn(host string) Process    { return Process{Host: host, Service: storaged} }
func gatewayOn(host string) Process { return Process{Host: host, Service: gateway} }

// joins reports whether a machine's files have its node run its gateway.
func (c contents) joins(host string) bool { return c.Settings[nodeOn(host).File()][joinKey] != "" }

// place returns a process as it runs with the files.
func (c contents) place(p Process) Process {
	p.Joined = p.IsGateway() && c.joins(p.Host)
	return p
}

// NoteJoined lets a gateway that runs in its node's process have the state of that unit. It needs both units of the machine.
func (s *Site) NoteJoined(host string) {
	node := s.Units[nodeOn(host).File()]
	own := s.Units[gatewayOn(host).File()]
	if node.RunsGateway && own.State == Down {
		s.Units[gatewayOn(host).File()] = Unit{
			Enabled: own.Enabled, IsInNode: true, State: node.State, Since: node.Since, Version: node.Version, Replaced: node.Replaced,
		}
	}
}

// isMisplaced reports whether a gateway runs, or would run after a boot, in another unit than its own files say.
func (r *rollout) isMisplaced(p Process) bool {
	unit := r.unit(p)
	return p.Joined != unit.IsInNode || p.Joined && unit.Enabled
}

// runsInLeavingNode reports whether a gateway can get its own process only when its node has been removed.
func (r *rollout) runsInLeavingNode(p Process) bool {
	return r.unit(p).IsInNode && !r.isWanted(nodeOn(p.Host))
}

// sharingProcess returns those of some processes that share p's, now or with the files. The node comes first.
func (r *rollout) sharingProcess(p Process, among []Process, files contents) []Process {
	isJoined := r.unit(nodeOn(p.Host)).RunsGateway || files.joins(p.Host)
	isHalf := func(other Process) bool {
		return isJoined && other.Host == p.Host && (other.IsNode() || other.IsGateway())
	}
	return lists.Filter(among, func(other Process) bool { return other.File() == p.File() || isHalf(p) && isHalf(other) })
}

// restartsOf returns a step for each process that runs any of these. What it starts runs as the files say.
func (r *rollout) restartsOf(processes []Process, files contents) (steps []Step) {
	var covered []string
	for _, p := range processes {
		if slices.Contains(covered, p.File()) {
			continue
		}
		step := Step{Kind: Restart, Processes: lists.Map(r.sharingProcess(p, r.wanted, files), files.place), Ended: r.sharingProcess(p, r.leaving, files)}
		covered = append(covered, lists.Map(step.Processes, Process.File)...)
		steps = append(steps, step)
	}
	return steps
}

// removal returns the steps that remove a process. A node takes its gateway with it, which then starts in its own unit if it is wanted.
func (r *rollout) removal(p Process) []Step {
	isEnded := func(other Process) bool { return p.IsNode() && other.Host == p.Host && r.unit(other).IsInNode }
	step := Step{Kind: Remove, Processes: []Process{p}, Ended: lists.Filter(slices.Concat(r.wanted, r.leaving), isEnded)}
	return append([]Step{step}, together(Start, lists.Filter(r.wanted, isEnded))...)
}

// joinedUses describes the joined machines to an operator whose target release cannot run them.
func (r *rollout) joinedUses(target string) []string {
	return lists.Pick(r.next.Cluster.Machines, func(m Machine) (string, bool) {
		return fmt.Sprintf("%s is joined in %s: remove that word", m.Host, ClusterFile), m.Joined && r.LacksKey(target, joinKey)
	})
}
