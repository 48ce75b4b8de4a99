// Package configcheck says why a valid setting has no effect: by its definition, or because of the settings beside it.
//
// It must never refuse a setting, nor put a value into a reason, since that may be a secret.
package configcheck

import (
	"chancery.example/chancery.git/services/kafka/configdef"
)

// Outcome is what becomes of a setting.
type Outcome string

// The outcomes.
const (
	Applied  Outcome = "applied"
	NoEffect Outcome = "no effect"
	Refused  Outcome = "refused"
)

// Verdict is the outcome of one setting of a process.
type Verdict struct {
	// Key is empty if the verdict is about a whole line, or about the settings together.
	Key     string  `json:"key"`
	Where   string  `json:"where"`
	Outcome Outcome `json:"verdict"`
	// Effect says when a change of an applied setting takes effect.
	Effect configdef.Effect `json:"takes_effect,omitempty"`
	Reason string           `json:"reason,omitempty"`
}

// perListener are the configs that are read with a listener's prefix.
const perListener = "ssl.* sasl.* principal.builder.class java.security.auth.login.config connections.max.reauth.ms " +
	"connection.authentication.timeout.ms connection.failed.authentication.delay.ms proxy.protocol.sources " +
	"socket.send.buffer.bytes socket.receive.buffer.bytes max.connections max.connection.creation.rate"

// byDefinition says why a key has no effect wherever it is set.
func byDefinition(d *configdef.Def, key string) string {
	if d.Unused == "" && key != d.Name && !configdef.Matches(perListener, d.Name) {
		return "It cannot be set for one listener. Use " + d.Name + "."
	}
	return d.Unused
}

func unknown(r configdef.Resource, key string) string {
	if near := configdef.Nearest(r, key); near != "" {
		return "There is no such key. Did you mean " + near + "?"
	}
	return "There is no such key."
}
