package diagnose

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/extensions/report"
)

func TestSharedAddresses(t *testing.T) {
	monitor := report.AffectedClient{
		Identity: report.Identity{ClientID: "monitor", Host: "10.0.0.7", SoftwareName: "sarama", SoftwareVersion: "1.45"}, Effect: report.MergedAnswers,
	}
	tool := report.AffectedClient{Identity: report.Identity{ClientID: "tool", Host: "10.0.0.8"}, Effect: report.FewerBrokers}
	for name, c := range map[string]struct {
		row  report.SharedAddress
		want []string
	}{
		"nobody can tell": {report.SharedAddress{Nodes: []int32{1, 2, 3}}, nil},
		"too few ports":   {report.SharedAddress{Nodes: []int32{2, 3}, WantsOwn: true}, []string{"node-without-address [L: node 2, node 3]"}},
		"tools": {report.SharedAddress{Nodes: []int32{1, 2, 3}, Clients: []report.AffectedClient{monitor, tool}}, []string{
			`shared-address ["tool" (unnamed software) from 10.0.0.8 on listener L]`,
			`shared-address ["monitor" (sarama 1.45) from 10.0.0.7 on listener L]`,
		}},
	} {
		f := busy()
		for gateway := range int32(2) {
			c.row.Gateway = gateway
			c.row.Listener = "L"
			f.addresses = append(f.addresses, c.row)
		}
		var got []string
		for _, x := range judge(f) {
			if x.Runbook == "docs/reference/addresses.md" && x.Severity == Info {
				got = append(got, fmt.Sprint(x.Check, " ", x.Proof))
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestAFencedNodeIsNotSaidToRun(t *testing.T) {
	f := &facts{nodes: []kafkaadmin.Node{{ID: 1}, {ID: 4, Fenced: true}}, paths: []report.Path{{From: "node 1", To: "node 4", State: report.PathDown}}}
	if got := judge(f); len(got) != 2 || got[0].Check != "node-down" || got[1].Check != "link-down" || !strings.Contains(got[1].Cause, "fenced") {
		t.Errorf("got %+v, want the fenced node as the cause", got)
	}
}
