package reports

import (
	"testing"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
)

func TestUsageIsKnownOnlyAsLongAsEveryGatewayKnowsIt(t *testing.T) {
	part := func(known, read float64) report.TopicUsage {
		last := report.LastUse{Read: &read}
		return report.TopicUsage{Topic: "a", KnownSeconds: known, LastUse: last, Clients: []report.TopicClient{{ClientID: "app", LastUse: last}}}
	}
	for name, test := range map[string]struct {
		missing []string
		fenced  bool
		want    float64
	}{
		"all answer":    {want: 60},
		"one is old":    {missing: []string{"gateway 3 cannot provide this report until the cluster is upgraded"}},
		"one is fenced": {fenced: true},
	} {
		parts := report.Result[report.TopicUsage]{Rows: []report.TopicUsage{part(900, 500), part(60, 7)}, Gaps: report.Gaps{Missing: test.missing}}
		got := joinUsages(parts, []*metadata.Service{{ID: 3, Fenced: test.fenced}}).Rows[0]
		if got.KnownSeconds != test.want || *got.Read != 7 || len(got.Clients) != 1 || *got.Clients[0].Read != 7 {
			t.Errorf("%s: got %+v, want %v known seconds, and one client that read 7 s ago", name, got, test.want)
		}
	}
}
