package plan

import (
	"errors"
	"fmt"
	"slices"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/shell"
	"chancery.example/chancery.git/services/base/units"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// A dynamic config comes before the files, so a line of ClusterFile can reach every machine and still have no effect.

// Override is a dynamic config.
type Override struct {
	// Node is the id of a storage node, or 0 for the whole cluster.
	Node       int
	Key, Value string
}

func (o Override) resource() string {
	if o.Node == 0 {
		return "cluster"
	}
	return fmt.Sprint("node ", o.Node)
}

func (o Override) line() configdef.Line { return configdef.Line(o.Key + "=" + o.Value) }

// holdsFor reports whether a process follows the config. A storage node's own comes before the cluster's.
func (o Override) holdsFor(p Process, all []Override) bool {
	isOwn := func(other Override) bool { return p.IsNode() && other.Node == p.ID && other.Key == o.Key }
	return isOwn(o) || o.Node == 0 && !slices.ContainsFunc(all, isOwn)
}

func (o Override) deleteCommand() string {
	return fmt.Sprintf("chancery configs delete %s %s", o.resource(), o.Key)
}

// overridden is a line of the operator's to which a dynamic config gives another value.
type overridden struct {
	Override
	setting configdef.ClusterSetting
	key     string
	own     configdef.Line
	// remedy is the command that lets the line hold, and changes nothing for other machines.
	remedy string
	// isChanged means that this run changes the line.
	isChanged bool
}

func plainLine(key, value string) configdef.Line {
	plain, _ := units.Plain(key, value) // The check of the files refuses a wrong value.
	return configdef.Line(key + "=" + plain)
}

func (r *rollout) overridden(overrides []Override) (all []overridden) {
	ownKeys := r.ownKeys()
	for _, o := range overrides {
		d := configdef.Lookup(configdef.BrokerResource, configdef.SettingName(o.Key))
		if d == nil || d.Effect() != configdef.AtOnce || d.Sensitive() {
			continue
		}
		s := configdef.ClusterSetting{Def: d}
		keys := lists.Filter(ownKeys, func(key string) bool { return configdef.SettingName(key) == d.Name })
		for _, p := range lists.Filter(r.wanted, func(p Process) bool { return o.holdsFor(p, overrides) }) {
			before := r.site.Settings[p.File()]
			for _, key := range keys {
				value, isSet := r.final.Settings[p.File()][key]
				own := plainLine(key, value)
				if !isSet || s.Same(own, o.line()) {
					continue
				}
				was, wasSet := before[key]
				isChanged := before != nil && (!wasSet || !s.Same(own, plainLine(key, was)))
				all = append(all, overridden{o, s, key, own, r.remedy(o, p, key, s.Name+"="+s.Text(own)), isChanged})
			}
		}
	}
	return all
}

func (o overridden) String() string {
	return fmt.Sprintf("%s in %s has no effect, because the %s has the dynamic config %s", o.key, ClusterFile, o.resource(), o.line())
}

// cost continues the advice to let the operator's line hold.
func (o overridden) cost() string {
	switch {
	case o.setting.Weakens(o.line(), o.own):
		return ", which deletes data that is kept now"
	case o.setting.IsRetention():
		return ", which deletes nothing"
	}
	return ""
}

func (r *rollout) remedy(o Override, p Process, key, assignment string) string {
	m, _ := lists.Find(r.next.Cluster.Machines, func(m Machine) bool { return m.Host == p.Host })
	if _, isMachines := m.Settings[key]; isMachines {
		if !p.IsNode() { // No other process has dynamic configs of its own.
			return o.deleteCommand()
		}
		o.Node = p.ID
	}
	return fmt.Sprintf("chancery configs set %s %s", o.resource(), shell.Word(assignment))
}

// RefuseOverridden names the lines that the run changes, and that would have no effect. It does not advise to delete a dynamic retention: the
// machines' former line would hold until the restarts, and may keep less than either.
func (d *Deployment) RefuseOverridden(overrides []Override) error {
	reasons := lists.Pick(d.rollout.overridden(overrides), func(o overridden) (string, bool) {
		return fmt.Sprintf("%s: undo the edit, or first run \"%s\"%s", o, o.remedy, o.cost()), o.isChanged
	})
	return errors.Join(lists.Map(lists.Distinct(reasons), errors.New)...)
}

// overrideNotes name the lines that were overridden before this run.
func (r *rollout) overrideNotes() []string {
	older := slices.DeleteFunc(r.overridden(r.site.Overrides), func(o overridden) bool { return o.isChanged })
	return lists.Distinct(lists.Map(older, func(o overridden) string {
		command := o.deleteCommand()
		if o.Key == "min.insync.replicas" && o.Node == 0 { // The cluster always has this one.
			command = o.remedy
		}
		return fmt.Sprintf("Warning: %s. To let the line hold, run \"%s\"%s.", o, command, o.cost())
	}))
}
