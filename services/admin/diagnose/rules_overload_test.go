package diagnose

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/extensions/report"
)

func TestOverloadSaysWhatToScale(t *testing.T) {
	lasting := func(resource report.Resource, instance string) report.Saturation {
		return report.Saturation{Resource: resource, Instance: instance, Seconds: 60, Evidence: []string{"figures"}, HeaviestTenant: "acme", HeaviestShare: 0.9}
	}
	for want, s := range map[string]report.Saturation{
		`^warning .*CPU of gateway a.* acme, with 90% .*1m0s figures. Add gateways`: lasting(report.GatewayCPU, "gateway a"),

		`memory of gateway a.* Add gateways`:           lasting(report.GatewayMemory, "gateway a"),
		`link to node 1.* Add storage nodes`:           lasting(report.StorageLink, "node 1"),
		`disk of node 1.* Add storage nodes`:           lasting(report.StorageDisk, "node 1"),
		`replication from node 1.* Add storage nodes`:  lasting(report.Followers, "node 1"),
		`for the object store.* Scale the object`:      lasting(report.RemoteReads, ""),
		`for something-new.* newer release`:            lasting("something-new", ""),
		`^info .*of a storage node.* ask the operator`: {Resource: report.StorageDisk, Seconds: 50},
	} {
		found := judge(&facts{saturations: []report.Saturation{s}})
		if len(found) != 1 {
			t.Fatalf("%+v: got %+v, want one finding", s, found)
		}
		f := found[0]
		if got := fmt.Sprintln(f.Severity, f.Cause, f.Proof, f.Next); !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestANodesHeaviestTenantIsSaidToBeThatOfRecords(t *testing.T) {
	for resource, want := range map[report.Resource]bool{report.Followers: true, report.GatewayCPU: false} {
		got := DescribeSaturation(report.Saturation{Resource: resource, HeaviestTenant: "acme", HeaviestShare: 1})
		if strings.Contains(got, "counts only records") != want {
			t.Errorf("got %q, want the reservation: %t", got, want)
		}
	}
}
