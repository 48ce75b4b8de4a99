// Package clustersettings makes one value of what the properties files of a cluster's processes say, and finds where they differ.
//
// Each process declares its File to the active controller, which stores it in the metadata and derives the cluster's values. The
// package is pure. It also knows the processes' releases. A file must never stop a process, nor put a secret into the metadata.
package clustersettings

import (
	"encoding/json"
	"maps"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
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

// declaration is a file as it is stored. It counts for one run of its process, since the next may have another file or release.
type declaration struct {
	Incarnation string `json:"incarnation"`
	File
}

// Cluster is the settings of an image: each registered process with the file that it has declared, and each cluster-wide setting with its
// stored line. A line is the key=value from a file that gives the setting its value, and is empty for the default.
type Cluster struct {
	image     metadata.Reader
	processes processes
}

// Read parses the declarations of an image. If one process runs all services, its file stands for all members.
func Read(image metadata.Reader) *Cluster {
	c := &Cluster{image: image, processes: declared(image)}
	var d declaration
	if json.Unmarshal([]byte(c.stored(filesResource)[wholeKey]), &d) == nil {
		c.processes = whole(d.File)
	}
	return c
}

// declared returns the registered members with their files.
func declared(image metadata.Reader) processes {
	all := registered(image)
	for i, p := range all {
		var d declaration
		err := json.Unmarshal([]byte(image.Config(metadata.ResourceSettings, filesResource)[p.key()]), &d)
		if err == nil && d.Incarnation == p.incarnation.String() {
			all[i].File = &d.File
		}
	}
	return all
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
