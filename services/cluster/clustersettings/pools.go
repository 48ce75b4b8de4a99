package clustersettings

import (
	"slices"
	"strings"

	"chancery.example/chancery.git/services/kafka/configdef"
)

// TenantListeners returns the names in the gateways' tenant.listener.names, in upper case and sorted.
func (c *Cluster) TenantListeners() (names []string) {
	for _, p := range c.processes.of(configdef.Gateway).declared() {
		for key, value := range p.Compared {
			if name, ok := strings.CutPrefix(key, onListener(string(configdef.TenantListenerNames), "")); ok && value == "true" {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
