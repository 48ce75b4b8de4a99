package console

import (
	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/units"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// topicDefaults are the values that a new topic gets for the fields of its form that stay empty, by the field's name.
type topicDefaults map[string]string

// Of returns the text of an empty field.
func (d topicDefaults) Of(field string) string {
	if d[field] == "" {
		return "The default"
	}
	return "Default: " + d[field]
}

// topicDefaults leaves out what the user may not see. It reads settings, because a dry run would need a name that the ACLs and policies allow.
func (r *request) topicDefaults() topicDefaults {
	nodes, err := r.admin.LiveNodes(r.Context())
	if err != nil || len(nodes) == 0 {
		return nil
	}
	byNode, err := r.admin.ConfigsOf(r.Context(), kafkaadmin.NodeResource, nodes[:1])
	if err != nil {
		return nil
	}
	cluster := kafkaadmin.Values(byNode[nodes[0]])
	defaults := topicDefaults{
		"partitions":     cluster["num.partitions"],
		"replicas":       cluster["default.replication.factor"],
		"cleanup.policy": cluster["log.cleanup.policy"],
	}
	if r.tenant != "" { // Its defaults for retention and tiering may differ from the cluster's, and it cannot read them.
		return defaults
	}
	defaults["remote.storage.enable"] = "off"
	if cluster[tenant.TieredKey] == "true" {
		defaults["remote.storage.enable"] = "on"
	}
	layers := configdef.Layers{ClusterDefault: cluster}
	inherited := []string{"retention.ms", "retention.bytes", "local.retention.ms"}
	for _, e := range layers.Describe(configdef.TopicResource, inherited) {
		switch value := valueOf(e.Value); {
		case e.Name == "retention.bytes" && value == "-1":
			defaults[e.Name] = "no limit"
		case e.Name == "local.retention.ms" && value == "-2":
			defaults[e.Name] = "the retention time"
		default:
			defaults[e.Name] = units.Readable(e.Name, value)
		}
	}
	return defaults
}
