package reports

import (
	"fmt"
	"testing"

	"chancery.example/chancery.git/gateway/internal/load"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
)

func TestTenantsLearnNothingOfEachOthersLoad(t *testing.T) {
	var causes []load.Cause
	for _, node := range []string{"node 1", "node 2"} {
		causes = append(causes, load.Cause{
			Saturation: report.Saturation{Resource: report.StorageDisk, Instance: node, Seconds: 40, Evidence: []string{"figures"}},
			Usage:      load.Usage{"heavy": 3, "light": 1},
		})
	}
	for viewer, want := range map[tenant.Prefix]string{
		"":          "[{storage-disk node 1 40 [figures] heavy 0.75} {storage-disk node 2 40 [figures] heavy 0.75}]",
		"heavy":     "[{storage-disk  40 [] heavy 0}]",
		"light":     "[{storage-disk  40 []  0}]",
		"elsewhere": "[]",
	} {
		got := Viewer{Tenant: viewer}.revealCauses(causes, func(p tenant.Prefix) string { return string(p) })
		if fmt.Sprint(got) != want {
			t.Errorf("tenant %q: got %v, want %s", viewer, got, want)
		}
	}
}
