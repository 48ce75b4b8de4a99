package clustersettings

import (
	"fmt"
	"slices"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/uuid"
)

var services = map[metadata.ServiceKind]configdef.Services{
	metadata.Gateway: configdef.Gateway, metadata.Storage: configdef.Storaged, metadata.Voter: configdef.Controllerd,
	metadata.Coordinator: configdef.Coordinatord, metadata.Tiering: configdef.Tiering, metadata.Mirroring: configdef.Mirroring,
}

// Presence is what the active controller knows of a registered process.
type Presence int

// The states of a process.
const (
	Answering Presence = iota
	// Silent means that it may only be restarting, so it still counts as running.
	Silent
	// Down means that it has been silent for longer. Its file then only holds back what deletes or opens something.
	Down
)

// process is a registered member, fenced or not.
type process struct {
	metadata.Member
	// File is nil until the process has declared it.
	*File
	incarnation uuid.UUID
	fenced      bool
	// isWhole means that it runs all services, and stands for all members.
	isWhole bool
	// presence is known only to Decide.
	presence Presence
}

// String names the process for people.
func (p process) String() string {
	if p.File == nil || p.Place == "" {
		return p.name()
	}
	return fmt.Sprintf("%s (%s)", p.Member, p.Place)
}

func (p process) name() string {
	if p.isWhole {
		return wholeName
	}
	return p.Member.String()
}

// identity returns a name for the process that a restart does not change: its place if it may get another id, and otherwise its kind and
// id.
func (p process) identity() string {
	if p.Place == "" {
		return p.name()
	}
	return p.Place
}

func (p process) runs(s configdef.Services) bool { return p.isWhole || s.Has(services[p.Kind]) }

func (p process) key() string {
	if p.isWhole {
		return wholeKey
	}
	return fmt.Sprintf("%d/%d", p.Kind, p.ID)
}

// processes is a list with filters, from which the rules of this package are put together. For example, ps.of(s.Files).naming(s) has the
// processes of the service whose files give the setting s its value, as far as they have a line for it.
type processes []process

// where may return the same slice.
func (ps processes) where(keep func(process) bool) (kept processes) {
	if !slices.ContainsFunc(ps, func(p process) bool { return !keep(p) }) {
		return ps
	}
	for _, p := range ps {
		if keep(p) {
			kept = append(kept, p)
		}
	}
	return kept
}

func (ps processes) of(s configdef.Services) processes {
	return ps.where(func(p process) bool { return p.runs(s) })
}

// declared returns the processes whose files are known.
func (ps processes) declared() processes {
	return ps.where(func(p process) bool { return p.File != nil })
}

func (ps processes) running() processes {
	return ps.where(func(p process) bool { return p.presence != Down })
}

func (ps processes) answering() processes {
	return ps.where(func(p process) bool { return p.File != nil && p.presence == Answering })
}

func (ps processes) index(identity string) int {
	return slices.IndexFunc(ps, func(p process) bool { return p.identity() == identity })
}

func (ps processes) has(identity string) bool { return ps.index(identity) >= 0 }

func (ps processes) allDeclared() bool { return len(ps.declared()) == len(ps) }

// naming returns the processes whose files have a line for a setting.
func (ps processes) naming(s configdef.ClusterSetting) processes {
	return ps.where(func(p process) bool { return p.File != nil && p.Lines[s.Name] != "" })
}

// giving returns those whose files give a setting the value of a line, counting defaults.
func (ps processes) giving(s configdef.ClusterSetting, line configdef.Line) processes {
	return ps.where(func(p process) bool { return p.File != nil && s.Same(p.Lines[s.Name], line) })
}

// agreeOn reports whether there are processes, and all their files give a setting the same value. All files must be known.
func (ps processes) agreeOn(s configdef.ClusterSetting) bool {
	return len(ps) > 0 && len(ps.giving(s, ps[0].Lines[s.Name])) == len(ps)
}

// Members lists the processes whose files can count.
func Members(image metadata.Reader) (all []metadata.Member) {
	for _, p := range registered(image) {
		all = append(all, p.Member)
	}
	return all
}

func registered(image metadata.Reader) (all processes) {
	add := func(kind metadata.ServiceKind, id int32, incarnation uuid.UUID, fenced bool) {
		all = append(all, process{Member: metadata.Member{Kind: kind, ID: id}, incarnation: incarnation, fenced: fenced})
	}
	for _, c := range image.Controllers() {
		add(metadata.Voter, c.ID, c.IncarnationID, false)
	}
	for _, b := range image.Brokers() {
		add(metadata.Storage, b.ID, b.IncarnationID, b.Fenced)
	}
	for _, kind := range metadata.ServiceKinds() {
		for _, s := range image.Services(kind) {
			add(kind, s.ID, s.IncarnationID, s.Fenced)
		}
	}
	return all
}
