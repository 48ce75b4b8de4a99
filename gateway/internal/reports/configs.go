package reports

import (
	"context"
	"maps"
	"slices"

	"chancery.example/chancery.git/services/kafka/configcheck"
	"chancery.example/chancery.git/services/kafka/report"
	"chancery.example/chancery.git/services/lib/metadata"
)

func ignoredConfigs(_ context.Context, r request) (out report.Result[report.IgnoredConfig], _ error) {
	image := r.from.Image()
	for _, node := range image.ConfigResources(metadata.ResourceBroker) {
		for _, name := range slices.Sorted(maps.Keys(image.Config(metadata.ResourceBroker, node))) {
			if reason := configcheck.Broker(name, node != ""); reason != "" {
				out.Rows = append(out.Rows, report.IgnoredConfig{Node: node, Name: name, Reason: reason})
			}
		}
	}
	return out, nil
}
