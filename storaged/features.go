package storaged

import (
	"chancery.example/chancery.git/services/kafka/feature"
	"chancery.example/chancery.git/services/lib/metadata"
)

// supportedFeatures returns the feature levels that a node registers with.
func supportedFeatures() map[string]metadata.VersionRange {
	ranges := map[string]metadata.VersionRange{}
	for _, f := range feature.All() {
		ranges[f.Name] = metadata.VersionRange{Min: f.Min, Max: f.Max}
	}
	return ranges
}
