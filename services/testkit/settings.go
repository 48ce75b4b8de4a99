package testkit

import (
	"maps"
	"slices"
)

// quickGroups makes a group of one member ready at once instead of after three seconds.
var quickGroups = map[string]string{"group.initial.rebalance.delay.ms": "0"}

// mergedSettings returns properties as key=value; later layers override earlier ones.
func mergedSettings(layers ...map[string]string) (settings []string) {
	merged := map[string]string{}
	for _, l := range layers {
		maps.Copy(merged, l)
	}
	for _, k := range slices.Sorted(maps.Keys(merged)) {
		settings = append(settings, k+"="+merged[k])
	}
	return settings
}

// IgnoringDiskUsage adds the settings with which the balancer does not care how full this machine's disk is. They are no default of
// all tests, because early releases refuse the keys.
func IgnoringDiskUsage(properties map[string]string) map[string]string {
	all := map[string]string{"balancer.disk.high.percent": "100", "balancer.disk.low.percent": "100", "balancer.disk.forecast.ms": "0"}
	maps.Copy(all, properties)
	return all
}
