package clientquota

import (
	"slices"
	"testing"
	"time"

	"chancery.example/chancery.git/services/extensions/report"
)

func TestDryRunAddsGatewaysOnlyInClusterScope(t *testing.T) {
	for cluster, want := range map[bool][]Throttled{
		false: nil,
		true:  {{Clients: "busy", Gateway: "all", PeakRate: 200, OverSeconds: 30, LagSeconds: 15, LastOver: time.Unix(100, 0)}},
	} {
		rates := map[string]map[int64]float64{"busy": {0: 75, 10: 100, 100: 75}, "calm": {0: 50}}
		v := Judge([]report.History{{Gateway: 1, ClusterScope: cluster, Rates: rates}, {Gateway: 2, ClusterScope: cluster, Rates: rates}}, 100)
		if !slices.Equal(v.Throttled, want) || v.Covered != 2 {
			t.Errorf("cluster scope %v: got %+v of %d, want %+v of 2", cluster, v.Throttled, v.Covered, want)
		}
	}
}
