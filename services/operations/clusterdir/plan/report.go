package plan

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/shell"
	"chancery.example/chancery.git/services/base/units"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// This file writes what 'chancery init' prints: the changes since the last run, the steps that bring them to the machines, and notes on
// what the operator must know or do besides. A note only warns, and never stops a run.

func (p *planner) report() string {
	changes := summarize(sortedKeys(p.last.Sums, p.next.Sums), p.changesOf)
	deploy := fmt.Sprintf("'chancery deploy --dir %s'", p.shown(""))
	var parts []string
	notes := p.settingNotes(p.last.contents)
	switch {
	case p.last.isNew():
		parts = []string{
			fmt.Sprintf("The folder %s has the files of a new cluster. To change them, edit %s.\n%s brings them to the machines. By hand, the steps are these:",
				p.shown(""), p.shown(ClusterFile), deploy),
			p.instructions(),
		}
		notes = []string{p.consoleNote()}
	case len(changes) == 0:
		parts = []string{"Nothing differs from the last run. If its steps are not done, they are still needed, and " + deploy + " shows those that the machines lack."}
	default:
		parts = []string{
			"Changes since the last run:\n  " + strings.Join(changes, "\n  "),
			"If the steps of an earlier run are not done, they are still needed before these. " + deploy + " shows all that the machines lack.",
			p.instructions(),
		}
	}
	notes = slices.Concat(notes, p.poolNotes(), p.loginNotes(), p.zoneNotes(), p.directoryNotes(), p.addressNotes(), p.portNotes(), p.protocolNotes(), p.keyNotes())
	return strings.Join(without(append(parts, strings.Join(notes, "\n")), []string{""}), "\n\n") + "\n"
}

// shown returns a path of the folder as the operator would type it.
func (p *planner) shown(name string) string { return shell.Word(path.Join(p.Dir, name)) }

func (p *planner) differs(path string) bool { return p.last.Sums[path] != p.next.Sums[path] }

// summarize has a line for each change, with all machines that it applies to.
func summarize(files []string, changesOf func(file, name string) []string) (lines []string) {
	places := map[string][]string{}
	for _, file := range files {
		place, name, inFolder := strings.Cut(file, "/")
		if !inFolder || place == secretsDir {
			place = ""
			name = file
		}
		for _, change := range changesOf(file, name) {
			places[change] = append(places[change], place)
		}
	}
	for _, change := range sortedKeys(places) {
		if hosts := strings.Join(slices.Compact(places[change]), ", "); hosts != "" {
			change += " (" + hosts + ")"
		}
		lines = append(lines, change)
	}
	return lines
}

func (p *planner) changesOf(file, name string) []string {
	switch {
	case p.differs(file):
		return differences(p.last.contents, p.next.contents, file, name)
	case !p.folder.has(file):
		return []string{"restore " + name}
	}
	return nil
}

// differences describes the change of one file.
func differences(from, to contents, file, name string) (changes []string) {
	before := from.Settings[file]
	after := to.Settings[file]
	switch {
	case from.Sums[file] == "", before == nil && after != nil:
		return []string{"add " + name}
	case to.Sums[file] == "":
		return []string{"remove " + name}
	case maps.Equal(before, after):
		return []string{"replace " + name}
	}
	for _, key := range sortedKeys(before, after) {
		old, was := before[key]
		value, is := after[key]
		switch {
		case was == is && old == value:
		case !is:
			changes = append(changes, "unset "+key)
		case isSecret(key):
			changes = append(changes, "set "+key+", which is not shown")
		case was:
			changes = append(changes, fmt.Sprintf("set %s=%s, from %s", key, value, old))
		default:
			changes = append(changes, fmt.Sprintf("set %s=%s", key, value))
		}
	}
	return changes
}

// isSecret includes URLs and headers, which can have passwords.
func isSecret(key string) bool {
	d := configdef.Lookup(configdef.BrokerResource, key)
	return (d != nil && d.Sensitive()) || configdef.Matches("*.key *.token *secret* *password* *jaas* *.url *.headers", key)
}

// settingNotes say where the cluster will not simply follow the files, and where it will delete.
func (p *planner) settingNotes(from contents) (notes []string) {
	if len(from.Settings) == 0 {
		return nil
	}
	// Each process's file has all cluster-wide lines.
	before := clusterWide(from.Settings[sortedKeys(from.Settings)[0]])
	after := clusterWide(p.next.Settings[p.next.members()[0].File()])
	for _, s := range configdef.ClusterSettings() {
		from := s.LineOf(before)
		to := s.LineOf(after)
		switch {
		case s.Same(from, to):
		case s.Weakens(from, to) && to == "":
			notes = append(notes, fmt.Sprintf("A removed line never deletes sooner, so the cluster keeps %s. For the default, write '%s: %s'.", from, s.Name, s.Text(to)))
		case s.Weakens(from, to):
			notes = append(notes, fmt.Sprintf("Warning: after the restarts, %s deletes data that is kept now.", to))
		case s.Name == "min.insync.replicas":
			notes = append(notes, fmt.Sprintf("Files set %s only at the cluster's first start. After that, run 'chancery configs set cluster %s'.", s.Name, to))
		}
	}
	return notes
}

func clusterWide(settings Settings) *configdef.Node {
	plain := Settings{}
	for key, value := range settings {
		plain[key], _ = units.Plain(key, value) // The check of the files refuses a wrong value.
	}
	return configdef.NewNode(plain)
}

// loginNotes warn of settings that replace what the operator's own login needs.
func (p *planner) loginNotes() (notes []string) {
	needed := Settings{"super.users": "User:" + superUser, "sasl.enabled.mechanisms": "SCRAM-SHA-512"}
	for _, key := range sortedKeys(needed) {
		value, isSet := p.next.Cluster.Settings[key]
		if isSet && !slices.Contains(configdef.SplitList(strings.ReplaceAll(value, ";", ",")), needed[key]) {
			notes = append(notes, fmt.Sprintf("Warning: %s lacks %s, which %s needs. Add it, unless you have another way in.", key, needed[key], ClientFile))
		}
	}
	return notes
}

func (p *planner) zoneNotes() []string {
	controllers := lists.Filter(p.next.Cluster.Machines, func(m Machine) bool { return m.runs(controllerd) })
	inZone := map[string]int{}
	for _, c := range controllers {
		inZone[c.Zone]++
		if c.Zone != "" && 2*inZone[c.Zone] > len(controllers) {
			return []string{fmt.Sprintf("Warning: zone %s has most of the controllers, so the cluster does not survive its loss. That takes three zones.", c.Zone)}
		}
	}
	return nil
}

// directoryNotes name the new data directories that the package does not create.
func (p *planner) directoryNotes() []string {
	dirs := map[string]bool{}
	for _, process := range p.next.members() {
		for _, dir := range without(process.Dirs, dataDirs(process.Service, p.last.Settings[process.File()])) {
			if !strings.HasPrefix(dir, workingDir+"/") {
				dirs[dir] = true
			}
		}
	}
	if len(dirs) == 0 {
		return nil
	}
	return []string{"The user chancery must own " + strings.Join(sortedKeys(dirs), " and ") + " before the start. The services cannot use /home or ~."}
}

func (p *planner) addressNotes() (notes []string) {
	for _, e := range p.next.Cluster.entrances() {
		if slices.Contains(p.next.Cluster.hostsOf(gateway), e.Address) {
			notes = append(notes, fmt.Sprintf("Warning: the gateway on %s has the ports that a load balancer there would need, and all clients%s depend on it.",
				e.Address, ofPool(e.pool)))
		}
		if before := p.last.Cluster.entranceOf(e.pool).Address; before != "" && before != e.Address {
			notes = append(notes, fmt.Sprintf("Keep %s working until no client has it in bootstrap.servers.", before))
		}
	}
	return notes
}

func (p *planner) portNotes() []string {
	if p.next.BrokerPorts == p.last.brokerPortsFor(Cluster{}) {
		return nil
	}
	ranges := eachListener(func(l listener) string { return l.brokerPorts(p.next.BrokerPorts) })
	return []string{fmt.Sprintf("For more than %d storage nodes, %s is %s. Open those ports in your firewalls.", usualBrokerPorts, brokerPortsKey, ranges)}
}

func (p *planner) consoleNote() string {
	address := hostPort(p.next.Cluster.Address, operators.consolePort)
	return fmt.Sprintf("The console will be at https://%s, for the user %s with the password in %s.", address, superUser, p.shown(PasswordFile))
}

func (p *planner) protocolNotes() []string {
	if p.last.isNew() || (p.last.Cluster.Settings[proxySourcesKey] == "") == (p.next.Cluster.Settings[proxySourcesKey] == "") {
		return nil
	}
	return []string{"Warning: a gateway is unreachable while it and HAProxy disagree on " + proxySourcesKey +
		". To avoid an outage, use 'chancery deploy', or change one machine's settings at a time."}
}

func (p *planner) keyNotes() (notes []string) {
	if len(p.created) > 0 || !maps.Equal(p.last.IDs, p.next.IDs) || p.last.RecoveryKeySum != p.next.RecoveryKeySum {
		notes = append(notes, fmt.Sprintf("Back up the folder %s away from these machines, and keep it secret. No machine has %s, which renews the certificates.", p.shown(""), caKeyFile))
		if p.next.Cluster.hasBucket() {
			notes = append(notes, "Without "+recoveryKeyFile+", no cluster can be restored from the bucket.")
		}
	}
	notes = append(notes, p.restoreNotes()...)
	if p.changesCA {
		notes = append(notes, "Warning: before you copy the folders, every client must trust the new CA in "+CAFile+". The tenants' files have only the former one.")
	}
	if p.next.Adopted {
		notes = append(notes, "The machines keep the lost folder's certificates. Let every client trust "+CAFile+", and then renew them with --renew.")
	}
	if end := p.keys.ca.Leaf.NotAfter; end.Before(p.expiry) {
		return append(notes, fmt.Sprintf("Warning: the CA, and with it every certificate, is valid only until %s. Change it (%s#change-the-ca).", end.Format(time.DateOnly), initPage))
	}
	return append(notes, fmt.Sprintf("The certificates are valid until %s. Renew them with --renew.", p.expiry.Format(time.DateOnly)))
}

// restoreNotes are no refusals, because the keys may be lost with the cluster, and only the recovery key is indispensable.
func (p *planner) restoreNotes() (notes []string) {
	if !p.next.Cluster.isRestored() {
		return nil
	}
	for _, w := range p.created {
		switch w.Path {
		case PasswordFile:
			notes = append(notes, fmt.Sprintf("Warning: %s is new, but the restored user %s has its former password. "+
				"Put that into the file, or set the new one once the controllers run (docs/runbooks/lost-password.md).", PasswordFile, superUser))
		case caKeyFile:
			notes = append(notes, "Warning: the CA in "+CAFile+" is new, so the lost cluster's clients must be told to trust it.")
		}
	}
	return notes
}
