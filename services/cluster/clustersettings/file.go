package clustersettings

import (
	"crypto/pbkdf2"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configcheck"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// PointKeyFile is compared by the id of its first key, which the process adds to its File.
const PointKeyFile = "recovery.points.key.file"

// File is what a process says of its properties file. Fields may only be added.
type File struct {
	// Place is the host and the address of a process that may get another id at each start; empty for the others.
	Place string `json:"place,omitempty"`
	// Lines are those that name cluster-wide settings, by the settings' names.
	Lines map[string]configdef.Line `json:"lines,omitempty"`
	// Compared has the values that the process applies, defaults included. A listener's are under "KEY on LISTENER".
	Compared map[string]string `json:"compared,omitempty"`
	// Keys are the names of its other keys that only some services read.
	Keys []string `json:"keys,omitempty"`
	// PointKeys are the ids of all of a controller's keys for recovery points.
	PointKeys []string `json:"point_keys,omitempty"`
	// OpenListeners are the addresses at which a gateway admits clients without a login. It is nil only in what release 1.0 or
	// an earlier one has stored.
	OpenListeners []string `json:"open_listeners,omitzero"`
	// Setup is nil before release 1.0.
	Setup *report.Setup `json:"setup,omitempty"`
}

// linesOf returns a File with the lines and the keys of a node.
func linesOf(node *configdef.Node) File {
	f := File{Lines: map[string]configdef.Line{}, Compared: map[string]string{}}
	for _, s := range configdef.ClusterSettings() {
		if line := s.LineOf(node); line != "" {
			f.Lines[s.Name] = line
		}
	}
	for _, key := range slices.Sorted(maps.Keys(node.Layers(nil).Static)) {
		scope := configdef.ScopeOf(key)
		if scope.Kind != "" && scope.Kind != configdef.ClusterScope && scope.ReadBy != configdef.AllServices {
			f.Keys = append(f.Keys, key)
		}
	}
	return f
}

// FileOf returns what a process declares. Secrets become digests, which depend on the cluster's id.
func FileOf(p configcheck.Process, clusterID string) File {
	f := linesOf(p.Node)
	if p.Service == "controllerd" && configdef.ControllerListenerNames.IsSet(p.Node) { // These are for its own listener.
		delete(f.Lines, authorizerClass)
		delete(f.Lines, allowEveryone)
	}
	f.OpenListeners = []string{} // See CheckController.
	if p.Service == "gateway" {
		f.OpenListeners = openListeners(p.Node)
	}
	for key, files := range comparedKeys() {
		if files.Has(configdef.ServicesOf(p.Service)) {
			f.addCompared(p, key, clusterID)
		}
	}
	return f
}

// comparedKeys has the services among whose files each such key is compared. The result must not be changed.
var comparedKeys = sync.OnceValue(func() map[string]configdef.Services {
	keys := map[string]configdef.Services{}
	for _, key := range append(configdef.BrokerNamePatterns(), "rsm.config.bucket", "rsm.config.prefix") {
		scope := configdef.ScopeOf(key)
		if scope.Kind == configdef.ComparedScope && key != PointKeyFile {
			keys[key] = scope.Files
		}
	}
	return keys
})

// addCompared leaves out what does not apply to the process, so that gateways may have different listeners.
func (f File) addCompared(p configcheck.Process, key, clusterID string) {
	switch {
	case key == "tenant.listener.names":
		ofTenants := configdef.SplitList(strings.ToLower(p.Node.Static(key)))
		for listener := range p.Protocols {
			f.Compared[onListener(key, listener)] = strconv.FormatBool(slices.Contains(ofTenants, listener))
		}
	case configdef.Matches("sasl.* ssl.*", key):
		for listener := range p.Protocols {
			if p.WhyNoEffect(configdef.ListenerKey(listener, "", key)) == "" {
				f.Compared[onListener(key, listener)] = comparedValue(p.Node.ForListener(listener, "OAUTHBEARER"), key, clusterID)
			}
		}
	case p.WhyNoEffect(key) == "":
		f.Compared[key] = comparedValue(p.Node, key, clusterID)
	}
}

func onListener(key, listener string) string { return key + " on " + strings.ToUpper(listener) }

// comparedValue returns a key's value in one spelling.
func comparedValue(node *configdef.Node, key, clusterID string) string {
	if key == "super.users" {
		return sortedList(strings.Split(node.Static(key), ";"), ";")
	}
	if name, ok := strings.CutPrefix(key, "rsm.config."); ok {
		return strings.Trim(node.Static(configdef.RemoteLogStorageManagerImplPrefix.Of(node)+name), "/ ")
	}
	d := configdef.Lookup(configdef.BrokerResource, key)
	v, err := d.Parse(node.Static(key))
	if err != nil || !node.Sets(key) {
		v = d.DefaultValue()
	}
	switch {
	case v.Null:
		return ""
	case d.Sensitive() && v.Text != "":
		return digest(v.Text, clusterID+key)
	case d.Type == configdef.List:
		return sortedList(v.List, ",")
	}
	return *d.Format(v)
}

func sortedList(items []string, separator string) string {
	set := map[string]bool{}
	for _, item := range items {
		set[strings.TrimSpace(item)] = true
	}
	delete(set, "")
	return strings.Join(slices.Sorted(maps.Keys(set)), separator)
}

// digest tells two secrets apart. It is slow and short, so that it is of little use for guessing one.
func digest(secret, salt string) string {
	const iterations, length = 20_000, 3
	sum, _ := pbkdf2.Key(sha256.New, secret, []byte(salt), iterations, length) // The length is valid.
	return fmt.Sprintf("a secret with the digest %x", sum)
}
