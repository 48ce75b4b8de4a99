package diagnose

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"chancery.example/chancery.git/services/extensions/report"
)

func TestFindingsAboutCompactionInTheStore(t *testing.T) {
	type state = report.RemoteCompaction
	now := time.UnixMilli(7_200_000)
	unsuited := []report.Store{{}, {ColdClass: "GLACIER_IR", LockDays: 30}}
	for name, c := range map[string]struct {
		state   state
		deleted bool
		asked   []string
		stores  []report.Store
		want    string
		proof   string
	}{
		"clean":            {state: state{Enabled: true}, asked: []string{"t"}},
		"an ordinary wait": {state: state{Enabled: true, WaitsFor: report.WaitsForDirtyRatio}},
		"a named topic":    {state: state{Enabled: true, WaitsFor: report.WaitsForDirtyRatio}, asked: []string{"t"}, want: "info compaction-waits"},
		"overdue": {
			state: state{Enabled: true, WaitsFor: report.WaitsForSlot, OverdueMs: 90_000, DirtyBytes: 3 << 20, LastRoundMs: 3_600_000},
			want:  "warning compaction-overdue", proof: "t:0: overdue by 1m30s, 3 MiB dirty, last round 1h0m0s ago",
		},
		"overdue and stuck":  {state: state{Enabled: true, WaitsFor: report.WaitsForRetry, OverdueMs: 1}, want: "warning compaction-overdue"},
		"a newer wait":       {state: state{Enabled: true, WaitsFor: "more", OverdueMs: 1}, want: "warning compaction-overdue"},
		"a failure":          {state: state{Enabled: true, WaitsFor: report.WaitsForRetry, Detail: "disk full"}, want: "warning compaction-stuck", proof: "no round yet; disk full"},
		"a lost segment":     {state: state{Enabled: true, WaitsFor: report.WaitsForRepair}, want: "warning compaction-stuck"},
		"a silent replica":   {state: state{Enabled: true, WaitsFor: report.WaitsForReplica}, want: "warning compaction-stuck"},
		"keyless":            {state: state{Enabled: true, KeylessRecords: 2}, want: "info keyless-records", proof: "2 records"},
		"an unsuited bucket": {state: state{Enabled: true}, stores: unsuited, want: "warning compaction-cold-class warning compaction-locked", proof: "GLACIER_IR"},
		"kept versions":      {state: state{Enabled: true, KeptVersions: "denied"}, want: "warning compaction-keeps-versions", proof: "denied"},
		"not compacted":      {stores: unsuited},
		"deleted":            {state: state{Enabled: true, OverdueMs: 1}, deleted: true, stores: unsuited},
	} {
		tier := report.TierState{TopicPartition: topicPartition{Topic: "t"}, RemoteSegments: 1, Deleted: c.deleted, Compaction: c.state}
		var got []string
		proof := ""
		for _, finding := range judge(&facts{Options: Options{Topics: c.asked}, now: now, tiers: []report.TierState{tier}, stores: c.stores}) {
			got = append(got, fmt.Sprint(finding.Severity, " ", finding.Check))
			proof += strings.Join(finding.Proof, "\n")
			if finding.Next == "" {
				t.Errorf("%s: got %+v, want a next step", name, finding)
			}
		}
		if strings.Join(got, " ") != c.want || !strings.Contains(proof, c.proof) {
			t.Errorf("%s: got %q with the proof %q, want %q with %q", name, got, proof, c.want, c.proof)
		}
	}
}

func TestEachWaitOfCompactionHasANextStep(t *testing.T) {
	source, err := os.ReadFile("../../extensions/report/compaction.go")
	if err != nil {
		t.Fatal(err)
	}
	waits := regexp.MustCompile(`CompactionWait = "(.*)"`).FindAllStringSubmatch(string(source), -1)
	if len(waits) == 0 {
		t.Fatal("got no waits, want the constants of report.CompactionWait")
	}
	for _, wait := range waits {
		if compactionSteps[report.CompactionWait(wait[1])] == "" {
			t.Errorf("got no step for %q, want one in compactionSteps", wait[1])
		}
	}
}
