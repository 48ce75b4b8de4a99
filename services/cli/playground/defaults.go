package playground

import (
	"maps"
	"os"
	"strings"

	"chancery.example/chancery.git/services/kafka/configdef"
)

// withRestoredDefaults returns the user's properties, and the defaults of the settings that only an earlier start has named.
// A playground follows its command line, but a cluster keeps its authorizer and a longer retention until the default is written out.
func withRestoredDefaults(properties map[string]string, p processPlan) map[string]string {
	restored := map[string]string{}
	before := configdef.NewNode(p.formerProperties())
	now := configdef.NewNode(p.properties)
	for _, s := range configdef.ClusterSettings() {
		former := s.LineOf(before)
		wasRestored := string(former) == s.Name+"="+s.Text("") // That start may have failed.
		if s.LineOf(now) == "" && (s.Weakens(former, "") || wasRestored) {
			restored[s.Name] = s.Text("")
		}
	}
	maps.Copy(restored, properties)
	return restored
}

// formerProperties returns those of the process's last start, with their escapes.
func (p processPlan) formerProperties() map[string]string {
	properties := map[string]string{}
	text, _ := os.ReadFile(p.configPath()) // A new playground has none, and the start reports any other error.
	for line := range strings.SplitSeq(string(text), "\n") {
		if key, value, ok := strings.Cut(line, "="); ok {
			properties[key] = value
		}
	}
	return properties
}
