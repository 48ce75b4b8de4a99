package manifest

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/base/units"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

func configResource(kind Kind) configdef.Resource {
	return map[Kind]configdef.Resource{
		Cluster: configdef.BrokerResource, Node: configdef.BrokerResource, Topic: configdef.TopicResource, Group: configdef.GroupResource,
		ClientMetrics: configdef.ClientMetricsResource, Link: configdef.TopicResource,
	}[kind]
}

// definition is nil for a config that Chancery does not know, which another broker may.
func definition(kind Kind, key string) *configdef.Def {
	return configdef.Lookup(configResource(kind), key)
}

// isSensitive goes by the name too, for the settings of listeners and plugins.
func isSensitive(kind Kind, key string) bool {
	if d := definition(kind, key); d != nil {
		return d.Sensitive()
	}
	return slices.ContainsFunc([]string{".password", ".jaas.config", ".secret", ".secret.key", ".keystore.key"}, func(end string) bool {
		return strings.HasSuffix(key, end)
	})
}

// canonical returns the one spelling of a config's value, so that 0.50 and 0.5, or 1d and 86400000, are no difference. With an
// error it returns the text as it is.
func canonical(kind Kind, key, text string) (string, error) {
	plain, err := units.Plain(key, text)
	if err != nil {
		return text, err
	}
	d := definition(kind, key)
	if d == nil {
		return plain, nil
	}
	// Only the type is checked here. What a value may be is for the cluster to say, which may be of another version.
	typeOnly := configdef.Def{Name: d.Name, Type: d.Type}
	parsed, err := typeOnly.Parse(plain)
	if err != nil {
		return text, errors.New(errcode.Text(err))
	}
	if formatted := typeOnly.Format(parsed); formatted != nil {
		return *formatted, nil
	}
	return plain, nil
}

// setByTools reports whether a config is set by the cluster, during a reassignment or in an emergency, so that files need not mention it.
func setByTools(kind Kind, key string) bool {
	return strings.Contains(key, ".replication.throttled.") || kind == Cluster && key == "min.insync.replicas" ||
		kind == Tenant && (key == tenant.SuspendedKey || key == tenant.ClosedKey || tenant.IsPoolKey(key)) ||
		kind == Cluster && key == string(configdef.InternalTopicsPool)
}

// isShape reports whether a setting is one that every topic has beside its configs.
func isShape(kind Kind, key string) bool {
	return kind == Topic && (key == partitionsKey || key == replicasKey)
}

func formatQuota(limit float64) string { return strconv.FormatFloat(limit, 'f', -1, 64) }
