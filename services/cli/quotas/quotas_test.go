package quotas

import (
	"slices"
	"testing"

	"chancery.example/chancery.git/services/extensions/report"
)

func TestQuotaTotals(t *testing.T) {
	const (
		connections = "connection_creation_rate applies at each of the 3 gateways, so the total is 150."
		bytes       = "producer_byte_rate applies at each of the 3 gateways, so the total is 30MiB/s. With quota.scope=cluster they would share one quota."
	)
	values := map[string]*float64{
		"producer_byte_rate": new(float64(10 << 20)), "connection_creation_rate": new(50.0), "controller_mutation_rate": new(5.0),
	}
	for scope, want := range map[report.Scope][]string{
		{Gateways: 1}:                nil,
		{Gateways: 3}:                {connections, bytes},
		{Gateways: 3, Cluster: true}: {connections},
	} {
		if got := quotaTotals(scope, values); !slices.Equal(got, want) {
			t.Errorf("%+v: got %q, want %q", scope, got, want)
		}
	}
}
