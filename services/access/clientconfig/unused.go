package clientconfig

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/base/spelling"
)

// The properties that this package reads. A store's type is found from its content, which comes to the same.
var (
	tlsKeys = strings.Fields(`ssl.keystore.location ssl.keystore.password ssl.keystore.type ssl.keystore.key ssl.keystore.certificate.chain
		ssl.truststore.location ssl.truststore.password ssl.truststore.type ssl.truststore.certificates ssl.key.password
		ssl.ca.location ssl.ca.pem ssl.certificate.location ssl.certificate.pem ssl.key.location ssl.key.pem
		ssl.endpoint.identification.algorithm enable.ssl.certificate.verification`)
	saslKeys = strings.Fields(`sasl.mechanism sasl.mechanisms sasl.jaas.config sasl.username sasl.password
		sasl.oauthbearer.token.endpoint.url sasl.oauthbearer.client.id sasl.oauthbearer.client.secret sasl.oauthbearer.scope
		sasl.oauthbearer.client.credentials.client.id sasl.oauthbearer.client.credentials.client.secret
		sasl.oauthbearer.header.urlencode sasl.oauthbearer.extensions`)
)

// printableKey matches the keys that a message may quote. If a secret spans several lines and one lacks its backslash, the next line is
// parsed as a key, and must not be printed.
var printableKey = regexp.MustCompile(`^([a-z][a-z0-9]*([._-][a-z0-9]+)+|[a-z]{1,12})$`)

// TLSKeys returns the keys that TLS reads, each with a prefix.
func TLSKeys(prefix string) (keys []string) {
	for _, key := range tlsKeys {
		keys = append(keys, prefix+key)
	}
	return keys
}

// Unused describes those of the given properties that have no effect as a part of p. The caller reads ownKeys itself.
func (p Properties) Unused(given Properties, ownKeys ...string) []string {
	read := slices.Concat(ownKeys, []string{ProtocolKey, "config.providers"}, tlsKeys, saslKeys)
	var unused []string
	for _, key := range slices.Sorted(maps.Keys(given)) {
		switch {
		case slices.Contains(tlsKeys, key) && !p.Encrypts():
			unused = append(unused, key+" (security.protocol has no SSL)")
		case slices.Contains(saslKeys, key) && !p.LogsIn():
			unused = append(unused, key+" (security.protocol has no SASL)")
		case slices.Contains(read, key), strings.HasPrefix(key, "config.providers."):
		case !printableKey.MatchString(key) || given.Get(key) == "":
			unused = append(unused, "a key that is malformed or has no value")
		default:
			unused = append(unused, withSuggestion(key, read))
		}
	}
	return slices.Compact(unused)
}

func withSuggestion(key string, known []string) string {
	if near := spelling.Nearest(key, known); near != "" {
		return key + " (did you mean " + near + "?)"
	}
	return key
}
