// Package clientconfig turns the properties of Java and librdkafka clients into TLS settings and logins, for the commands and for
// links to other clusters. It must never put a secret into an error.
package clientconfig

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Properties are a client's settings by Kafka's names. Keys that only matter to applications are ignored.
type Properties map[string]string

// ProtocolKey is the property that turns on TLS and logins.
const ProtocolKey = "security.protocol"

// Get returns the first of the keys that has a value, without the surrounding blanks that Kafka ignores too.
func (p Properties) Get(keys ...string) string {
	for _, key := range keys {
		if value := strings.TrimSpace(p[key]); value != "" {
			return value
		}
	}
	return ""
}

// Below returns the properties that start with a prefix, without it.
func (p Properties) Below(prefix string) Properties {
	sub := Properties{}
	for key, value := range p {
		if rest, ok := strings.CutPrefix(key, prefix); ok {
			sub[rest] = value
		}
	}
	return sub
}

// Protocol returns the security protocol.
func (p Properties) Protocol() string {
	return strings.ToUpper(cmp.Or(p.Get(ProtocolKey), "PLAINTEXT"))
}

// Encrypts reports whether the protocol has TLS.
func (p Properties) Encrypts() bool { return strings.HasSuffix(p.Protocol(), "SSL") }

// LogsIn reports whether the protocol has SASL.
func (p Properties) LogsIn() bool { return strings.HasPrefix(p.Protocol(), "SASL") }

// CheckProtocol refuses a protocol that is unknown, or missing although other settings need one.
func (p Properties) CheckProtocol() error {
	const protocols = "PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL"
	if !slices.Contains([]string{"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}, p.Protocol()) {
		return fmt.Errorf("%s is %.40q: expected %s", ProtocolKey, p.Get(ProtocolKey), protocols)
	}
	// A guess could send a password in the clear.
	if p.Get(ProtocolKey) == "" && p.Get("sasl.jaas.config", "sasl.username", "sasl.oauthbearer.token.endpoint.url",
		"ssl.truststore.location", "ssl.truststore.certificates", "ssl.keystore.location", "ssl.ca.location") != "" {
		return fmt.Errorf("there are sasl or ssl settings, but no %s: expected %s", ProtocolKey, protocols)
	}
	return nil
}
