package plan

import (
	"fmt"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
)

// 'chancery init' changes no machine. It prints the steps that 'chancery deploy' would take as shell commands, which this file writes.
// It assumes that the steps of the last run were all taken.

// instruction is a step as the operator takes it by hand.
type instruction struct {
	what     string
	commands []string
}

// instructions numbers the steps from the last run's state to this one's. Neighbours with the same heading share a number.
func (p *planner) instructions() string {
	r := p.newRollout(p.last.assumedSite(p.next), Wishes{})
	r.leaving = lists.Filter(r.leaving, func(process Process) bool { return p.last.runs(process) })
	var merged []instruction
	for _, step := range r.steps() {
		switch next := p.byHand(step); {
		case len(next.commands) == 0:
		case len(merged) > 0 && merged[len(merged)-1].what == next.what:
			merged[len(merged)-1].commands = append(merged[len(merged)-1].commands, next.commands...)
		default:
			merged = append(merged, next)
		}
	}
	var texts []string
	for i, m := range merged {
		texts = append(texts, fmt.Sprintf("%d. %s:\n     %s", i+1, m.what, strings.Join(m.commands, "\n     ")))
	}
	return strings.Join(texts, "\n")
}

// byHand has no commands for what init has done itself, what the operator has vouched for, or what the cluster does in time.
func (p *planner) byHand(s Step) instruction {
	switch s.Kind {
	case Copy:
		return instruction{"Copy each folder to its machine, which must have the package installed", lists.Map(s.Hosts, p.copyCommand)}
	case PreviewRestore:
		return instruction{"Check the recovery point", []string{ssh(s.Hosts[0], PreviewRestoreCommand)}}
	case Start:
		return p.startByHand(s.Processes)
	case Join:
		c := s.Processes[0]
		join := fmt.Sprintf("chancery controllerd join --admin %s --keystore %s --truststore %s", c.AdminAddress(), p.shown(AdminKeyStore), p.shown(CAFile))
		return instruction{"Start the new controller, and make it a voter", append(systemctl("enable --now", s.Processes), ssh(c.Host, "'"+awaitPage(c, "/livez")+"'"), join)}
	case RemoveVoter:
		remove := fmt.Sprintf("chancery nodes remove-controller %d --execute --command-config %s", s.Processes[0].ID, p.shown(ClientFile))
		return instruction{"Remove the voter", []string{remove}}
	case Restart:
		return instruction{"Restart these one at a time. Each command returns when the next may begin", []string{p.restartCommand(s.Processes)}}
	case Reload:
		install := "'cat > /etc/haproxy/haproxy.cfg && systemctl reload-or-restart haproxy' < " + p.shown(p.next.Cluster.entranceOf(s.Pool).file())
		commands := lists.Map(s.Hosts, func(host string) string { return ssh(host, install) })
		return instruction{"Replace HAProxy's file, or give your own load balancer the same ports and gateways", commands}
	case Spread:
		return instruction{"Let the clients reconnect, because HAProxy no longer checks the gateways of older connections", lists.Map(s.Processes, p.spreadCommand)}
	case Remove:
		return instruction{"Stop the removed services, and then delete their files and data", systemctl("disable --now", s.Processes)}
	case Discard:
		commands := lists.Map(s.Hosts, func(host string) string {
			return ssh(host, "rm -f "+InstallDir+strings.Join(s.Paths[host], " "+InstallDir))
		})
		return instruction{"Delete the credentials that have left the folder", commands}
	case Verify:
		return p.verifyByHand()
	default:
		return instruction{}
	}
}

// restartCommand is for the processes of one step. The node's unit comes first, so a gateway that is separated finds its ports free.
func (p *planner) restartCommand(processes []Process) string {
	var commands []string
	for _, process := range processes {
		if process.Joined && !p.last.joins(process.Host) {
			commands = append(commands, "systemctl disable --now "+process.OwnUnit())
		}
	}
	for _, unit := range UnitsOf(processes) {
		commands = append(commands, "systemctl restart "+unit)
	}
	for _, process := range processes {
		if p.last.place(process).Joined && !process.Joined {
			commands = append(commands, "systemctl enable "+process.OwnUnit())
		}
		commands = append(commands, awaitPage(process, "/readyz/replicas"))
	}
	return ssh(processes[0].Host, "'"+strings.Join(commands, " && ")+"'")
}

func ssh(host, command string) string { return "ssh root@" + host + " " + command }

func awaitPage(p Process, page string) string {
	return "until curl -fs " + p.AdminAddress() + page + "; do sleep 1; done"
}

// copyCommand uses tar, because cp and scp would leave secrets with the mode of the packaged files, which everybody can read. It keeps
// what it replaces, which may be the last copy of another folder's keys.
func (p *planner) copyCommand(host string) string {
	pack := "tar -C " + p.shown(host) + " --owner=chancery --group=chancery -cf - ."
	return pack + " | " + ssh(host, "tar -C "+InstallDir+" --backup=numbered -xf -")
}

func (p *planner) spreadCommand(g Process) string {
	return fmt.Sprintf("curl -X POST --cacert %s --cert %s https://%s%s && sleep %.0f", p.shown(CAFile), p.shown(AdminKeyStore), g.AdminAddress(), report.SpreadPath, report.SpreadTime.Seconds())
}

// systemctl returns a command for each machine.
func systemctl(verb string, processes []Process) (commands []string) {
	byHost := lists.Group(processes, func(p Process) string { return p.Host })
	for _, host := range sortedKeys(byHost) {
		commands = append(commands, ssh(host, "systemctl "+verb+" "+strings.Join(UnitsOf(byHost[host]), " ")))
	}
	return commands
}

func (p *planner) startByHand(processes []Process) instruction {
	if slices.ContainsFunc(processes, Process.IsController) {
		return instruction{"Start the new controllers", systemctl("enable --now", processes)}
	}
	verb := "enable --now"
	if p.next.Cluster.isRestored() { // The first machine is ready only when the last one's storage node has its records.
		verb += " --no-block"
	}
	return instruction{"Start the new services", systemctl(verb, processes)}
}

func (p *planner) verifyByHand() instruction {
	what := "Check the cluster"
	if c := p.next.Cluster; !c.hasBucket() || c.Machines[0].Zone == "" {
		what += ". This warns until it has both zones and a bucket"
	}
	return instruction{what, []string{"chancery diagnose --production --command-config " + p.shown(ClientFile)}}
}
