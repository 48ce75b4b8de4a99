package connect

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/access/clientconfig"
)

// ownKeys are the properties that commands read, beside those for TLS and authentication.
var ownKeys = append(clientconfig.TLSKeys("schema.registry."), bootstrapKey, "metadata.broker.list", "client.id", "max.request.size",
	"schema.registry.url", "schema.registry.basic.auth.user.info", "basic.auth.user.info", "basic.auth.credentials.source", "bearer.auth.token")

var (
	// serverKey matches what people and frameworks call the bootstrap servers, once dots separate its words.
	serverKey = regexp.MustCompile(`(bootstrap(\.?(server|controller|url)s?)?|broker\.?list)$|` +
		`(kafka(\.api)?|rpk|redpanda)\.(broker|server|host|url)s?$|` +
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
		namesServer := serverKey.MatchString(dotted(key)) || serverValue.MatchString(p.Get(key))
		if namesServer && !notServerKey.MatchString(dotted(key)) && bare(p.Get(key)) != defaultServers {
			return fmt.Errorf("%+q seems to name a cluster, but does not select it: use %s or -b, or remove the key", key, bootstrapKey)
		}
	}
	return nil
}

// CheckServer refuses a context that would lead to another cluster than one of its properties names. Change is what was just set.
func (t Target) CheckServer(change Context) error {
	if change.BootstrapServers != "" {
		return nil
	}
	if err := checkServerKey(t.Properties, DefaultServer); err != nil {
		return err
	}
	return checkServerKey(change.Properties, cmp.Or(bootstrap(t.Properties), DefaultServer))
}

// Unused returns a warning about those of the given properties that have no effect on the target, or nil.
// It leaves out the variables of an application that are not about Kafka.
func (t Target) Unused(given Properties) error {
	properties := Properties{}
	var unused []string
	for _, key := range slices.Sorted(maps.Keys(given)) {
		switch variable := variableOf(key); {
		case variable == "":
			properties[key] = given[key]
		case strings.HasPrefix(variable, "KAFKA_"), propertyOf(variable) != "":
			unused = append(unused, variable)
		}
	}
	unused = append(unused, t.Properties.Unused(properties, ownKeys...)...)
	if len(unused) == 0 {
		return nil
	}
	return fmt.Errorf("these client properties have no effect on chancery's commands: %s", strings.Join(unused, ", "))
}
