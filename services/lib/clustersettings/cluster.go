// Package clustersettings makes one value of what the properties files of a cluster's processes say, and finds where they differ.
//
// Each process declares its File to the active controller, which stores it in the metadata and derives the cluster's values. The
// package is pure. It must never stop a process, nor put a secret into the metadata.
package clustersettings

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/lib/metadata"
)

// The resources of the type metadata.ResourceSettings, besides metadata.SettingLines.
const (
	// filesResource has each member's declaration.
	filesResource = "files"
	// originsResource has each setting's origin.
	originsResource = "origins"
	// formerKeysResource has the times at which keys for recovery points were replaced, by their ids.
	formerKeysResource = "former-keys"
	stateResource      = "state"

	// foundedKey is set in a cluster that has stored its settings from its first start.
	foundedKey = "founded"
	// epochKey has the last controller epoch in which the settings were decided.
	epochKey = "epoch"
	// pointKeyKey has the id of the key that encrypts recovery points.
	pointKeyKey = "recovery.points.key"
)

var services = map[metadata.ServiceKind]configdef.Services{
	metadata.Gateway: configdef.Gateway, metadata.Storage: configdef.Storaged, metadata.Voter: configdef.Controllerd,
	metadata.Coordinator: configdef.Coordinatord, metadata.Tiering: configdef.Tiering, metadata.Mirroring: configdef.Mirroring,
}

// declaration is a file as it is stored. It counts for one run of its process, since the next may have another file or release.
type declaration struct {
	Incarnation string `json:"incarnation"`
	File
}

// process is a registered member, fenced or not.
type process struct {
	metadata.Member
	// File is nil until the process has declared it, which releases before 0.9 never do.
	*File
	incarnation uuid.UUID
	fenced      bool
}

// String names the process for people.
func (p process) String() string {
	if p.File == nil || p.Place == "" {
		return p.Member.String()
	}
	return fmt.Sprintf("%s (%s)", p.Member, p.Place)
}

// identity is what a restart does not change.
func (p process) identity() string {
	if p.Place == "" {
		return p.Member.String()
	}
	return p.Place
}

func (p process) runs(s configdef.Services) bool { return s.Has(services[p.Kind]) }

func (p process) key() string { return fmt.Sprintf("%d/%d", p.Kind, p.ID) }

type processes []process

func (ps processes) where(keep func(process) bool) processes {
	return slices.DeleteFunc(slices.Clone(ps), func(p process) bool { return !keep(p) })
}

func (ps processes) of(s configdef.Services) processes {
	return ps.where(func(p process) bool { return p.runs(s) })
}

func (ps processes) declared() processes {
	return ps.where(func(p process) bool { return p.File != nil })
}

func (ps processes) allDeclared() bool { return len(ps.declared()) == len(ps) }

func (ps processes) naming(s configdef.ClusterSetting) processes {
	return ps.where(func(p process) bool { return p.File != nil && p.Lines[s.Name] != "" })
}

// giving returns those whose files give a setting the value of a line, counting defaults.
func (ps processes) giving(s configdef.ClusterSetting, line configdef.Line) processes {
	value := s.Text(line)
	return ps.where(func(p process) bool { return p.File != nil && s.Text(p.Lines[s.Name]) == value })
}

func (ps processes) agreeOn(s configdef.ClusterSetting) bool {
	return len(ps) > 0 && len(ps.giving(s, ps[0].Lines[s.Name])) == len(ps)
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

// Cluster is the settings of an image.
type Cluster struct {
	image     metadata.Reader
	processes processes
}

// Read parses the declarations of an image.
func Read(image metadata.Reader) *Cluster {
	c := &Cluster{image: image, processes: registered(image)}
	for i, p := range c.processes {
		var d declaration
		err := json.Unmarshal([]byte(c.stored(filesResource)[p.key()]), &d)
		if err == nil && d.Incarnation == p.incarnation.String() {
			c.processes[i].File = &d.File
		}
	}
	return c
}

func (c *Cluster) stored(resource string) map[string]string {
	return c.image.Config(metadata.ResourceSettings, resource)
}

// line returns the cluster's line for a setting. While there is none, each process follows its own file.
func (c *Cluster) line(s configdef.ClusterSetting) (configdef.Line, bool) {
	line, ok := c.stored(metadata.SettingLines)[s.Name]
	return configdef.Line(line), ok
}

func (c *Cluster) origin(s configdef.ClusterSetting) (o origin) {
	_ = json.Unmarshal([]byte(c.stored(originsResource)[s.Name]), &o) // A setting without a line has none.
	return o
}

// configs returns what a process with an empty file applies.
func (c *Cluster) configs() *configdef.Node { return metadata.Configs(c.image, configdef.NewNode(nil)) }

func (c *Cluster) founded() bool { return c.stored(stateResource)[foundedKey] != "" }

func record(resource, key string, value *string) metarecord.Record {
	return &metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceSettings), ResourceName: resource, Name: key, Value: value}
}

// Founded returns the record that marks a new cluster.
func Founded() metarecord.Record { return record(stateResource, foundedKey, new("true")) }

// Standing returns a member's registration, which is zero if it has none, and whether the image has this file for it.
func Standing(image metadata.Reader, m metadata.Member, f File) (incarnation uuid.UUID, declared bool) {
	for _, p := range registered(image) {
		if p.Member == m {
			return p.incarnation, image.Config(metadata.ResourceSettings, filesResource)[p.key()] == encode(p.incarnation, f)
		}
	}
	return uuid.Zero, false
}

func encode(incarnation uuid.UUID, f File) string {
	text, _ := json.Marshal(declaration{incarnation.String(), f}) // It has only strings.
	return string(text)
}

// Same reports whether two images have the same settings and files.
func Same(a, b metadata.Reader) bool {
	return metadata.SameDefaults(a, b) && maps.Equal(a.Config(metadata.ResourceSettings, filesResource), b.Config(metadata.ResourceSettings, filesResource))
}
