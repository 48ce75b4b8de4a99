package playground

import (
	"maps"
	"os"
	"strings"
)

// withEndedAuthorizer returns the user's properties, and an empty authorizer if only an earlier start has had one. A playground follows
// its command line, but a cluster keeps its authorizer until the empty value is written out. It also keeps a longer retention, and
// that is left so, because a flag that is merely absent must delete nothing.
func withEndedAuthorizer(properties map[string]string, p processPlan) map[string]string {
	_, hadLine := p.formerProperties()[authorizerKey] // An empty one counts, because that start may have failed.
	if _, hasLine := p.properties[authorizerKey]; hasLine || !hadLine {
		return properties
	}
	ended := map[string]string{authorizerKey: ""}
	maps.Copy(ended, properties)
	return ended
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
