package connect

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/kafka/spelling"
)

// The properties that commands read. A store's type is found from its content, which comes to the same.
var (
	generalKeys = strings.Fields(`bootstrap.servers metadata.broker.list security.protocol client.id max.request.size config.providers
		schema.registry.url schema.registry.basic.auth.user.info basic.auth.user.info basic.auth.credentials.source bearer.auth.token`)
	tlsKeys = strings.Fields(`ssl.keystore.location ssl.keystore.password ssl.keystore.type ssl.keystore.key ssl.keystore.certificate.chain
		ssl.truststore.location ssl.truststore.password ssl.truststore.type ssl.truststore.certificates ssl.key.password
		ssl.ca.location ssl.ca.pem ssl.certificate.location ssl.certificate.pem ssl.key.location ssl.key.pem
		ssl.endpoint.identification.algorithm enable.ssl.certificate.verification`)
	saslKeys = strings.Fields(`sasl.mechanism sasl.mechanisms sasl.jaas.config sasl.username sasl.password
		sasl.oauthbearer.token.endpoint.url sasl.oauthbearer.client.id sasl.oauthbearer.client.secret sasl.oauthbearer.scope
		sasl.oauthbearer.client.credentials.client.id sasl.oauthbearer.client.credentials.client.secret
		sasl.oauthbearer.header.urlencode sasl.oauthbearer.extensions`)
)

var (
	// printableKey leaves out the pieces of a secret that become keys when a continued line lacks its backslash.
	printableKey = regexp.MustCompile(`^([a-z][a-z0-9]*([._-][a-z0-9]+)+|[a-z]{1,12})$`)
	// serverKey matches what people and frameworks call the bootstrap servers, once dots separate its words.
	serverKey = regexp.MustCompile(`(bootstrap(\.?(server|controller|url)s?)?|broker\.?list|kafka\.(broker|server|host|url)s?)$|` +
		`^((kafka|bootstrap|broker|server|seed|host|addr|address|addresse|url|endpoint|zookeeper|connect)s?\.?)+$`)
	serverValue = regexp.MustCompile(`^(?i)((\w*(ssl|plaintext|kafka)://)?[\w.:\[\]-]+:\d{4,5}[, ]*)+$`)
	// notServerKey matches the properties of Kafka's clients whose values may look like an address.
	notServerKey = regexp.MustCompile(`^(ssl|sasl|schema\.registry|basic\.auth|bearer\.auth)\.|\.(id|rack)$|^application\.server$|proxy`)
)

// checkServerKey refuses properties that try to name a cluster and do not, since the command would act on the default one.
// Naming that same one is harmless.
func checkServerKey(p Properties, defaultServers string) error {
	if bootstrap(p) != "" {
		return nil
	}
	for _, key := range slices.Sorted(maps.Keys(p)) {
		if key == bootstrapKey || key == "metadata.broker.list" {
			return fmt.Errorf("%s is empty: name the cluster there, or remove the key", key)
		}
		dotted := strings.NewReplacer("-", ".", "_", ".").Replace(strings.ToLower(key))
		namesServer := serverKey.MatchString(dotted) || serverValue.MatchString(p.Get(key))
		if namesServer && !notServerKey.MatchString(dotted) && p.Get(key) != defaultServers {
			return fmt.Errorf("%+q seems to name a cluster, but does not select it: use %s, -b or --context, or remove the key", key, bootstrapKey)
		}
	}
	return nil
}

// Unused returns a warning about those of the given properties that have no effect on the target, or nil.
func (t Target) Unused(given Properties) error {
	var unused []string
	for _, key := range slices.Sorted(maps.Keys(given)) {
		switch {
		case slices.Contains(tlsKeys, key) && !t.Encrypts():
			unused = append(unused, key+" (security.protocol has no SSL)")
		case slices.Contains(saslKeys, key) && !t.LogsIn():
			unused = append(unused, key+" (security.protocol has no SASL)")
		case isRead(key):
		case !printableKey.MatchString(key) || given.Get(key) == "":
			unused = append(unused, "a key that is malformed or has no value")
		default:
			unused = append(unused, withSuggestion(key))
		}
	}
	if len(unused) == 0 {
		return nil
	}
	return fmt.Errorf("these client properties have no effect on chancery's commands: %s", strings.Join(slices.Compact(unused), ", "))
}

func isRead(key string) bool {
	return slices.Contains(generalKeys, key) || slices.Contains(saslKeys, key) ||
		slices.Contains(tlsKeys, strings.TrimPrefix(key, "schema.registry.")) || strings.HasPrefix(key, "config.providers.")
}

func withSuggestion(key string) string {
	if near := spelling.Nearest(key, slices.Concat(generalKeys, tlsKeys, saslKeys)); near != "" {
		return key + " (did you mean " + near + "?)"
	}
	return key
}
