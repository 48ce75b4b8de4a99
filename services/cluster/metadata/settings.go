package metadata

import (
	"maps"
	"strconv"

	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

// SettingLines is the resource of the type ResourceSettings that has the configdef.Line of each cluster-wide setting.
const SettingLines = "lines"

// Configs returns what a process applies: the dynamic configs of all brokers, then the cluster's settings, then its own file.
func Configs(image Reader, own *configdef.Node) *configdef.Node {
	n := configs(image, own) // This function is small enough to be inlined, so that requests allocate nothing for it.
	return &n
}

func configs(image Reader, own *configdef.Node) configdef.Node {
	return *own.InCluster(image.Config(ResourceSettings, SettingLines), image.Config(ResourceBroker, ""), nil)
}

// BrokerConfigs is Configs with the dynamic configs of one broker on top.
func BrokerConfigs(image Reader, own *configdef.Node, id int32) *configdef.Node {
	return Configs(image, own).WithDynamic(image.Config(ResourceBroker, ""), image.Config(ResourceBroker, strconv.Itoa(int(id))))
}

// IsDefaults reports whether Configs depends on the resource.
func (r ConfigResource) IsDefaults() bool {
	return r == ConfigResource{ResourceBroker, ""} || r == ConfigResource{ResourceSettings, SettingLines}
}

// ConfigsAfter is Configs as it will be once some records apply. It ignores the records of other resources than those of IsDefaults.
func ConfigsAfter(image Reader, own *configdef.Node, records []*metarecord.ConfigRecord) *configdef.Node {
	after := func(resource ConfigResource) map[string]string {
		configs := maps.Collect(maps.All(image.Config(resource.Type, resource.Name)))
		for _, r := range records {
			switch {
			case ResourceOf(r) != resource:
			case r.Value == nil:
				delete(configs, r.Name)
			default:
				configs[r.Name] = *r.Value
			}
		}
		return configs
	}
	return own.InCluster(after(ConfigResource{ResourceSettings, SettingLines}), after(ConfigResource{ResourceBroker, ""}), nil)
}

// SameDefaults reports whether Configs returns the same for two images.
func SameDefaults(a, b Reader) bool {
	return maps.Equal(a.Config(ResourceBroker, ""), b.Config(ResourceBroker, "")) &&
		maps.Equal(a.Config(ResourceSettings, SettingLines), b.Config(ResourceSettings, SettingLines))
}
