package diagnose

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"chancery.example/chancery.git/services/extensions/report"
)

func TestFaultsOfObjectsAreExplained(t *testing.T) {
	type (
		tier  = report.TierState
		fault = report.RemoteFault
	)
	for name, tt := range map[string]struct {
		change     func(*tier, *fault)
		want, says string
	}{
		"in the middle": {func(*tier, *fault) {}, "critical remote-lost", "orders:0: offsets 10-29 from 1970-01-01T00:00:01Z until 1970-01-01T00:00:09Z"},
		"the oldest":    {func(_ *tier, f *fault) { f.Oldest = true }, "critical remote-lost", "A lifecycle rule"},
		"all": {func(_ *tier, f *fault) {
			f.Oldest = true
			f.Segments = 9
		}, "critical remote-lost", "emptied or replaced"},
		"damaged":      {func(_ *tier, f *fault) { f.Kind = report.ObjectDamaged }, "critical remote-lost", "--forget-damaged"},
		"archived":     {func(_ *tier, f *fault) { f.Kind = report.ObjectArchived }, "warning remote-unreadable", "archive"},
		"refused":      {func(_ *tier, f *fault) { f.Kind = report.ObjectUnreadable }, "warning remote-unreadable", "revoked"},
		"on a replica": {func(_ *tier, f *fault) { f.Local = true }, "warning remote-repairing", "ended at 1970-01-01T00:15:00Z"},
		"lost again": {func(t *tier, f *fault) {
			f.Local = true
			t.Check.LostAgain = true
		}, "warning remote-repairing", "Repairs pause"},
		"an index": {func(t *tier, f *fault) {
			f.Index = true
			t.Check.RepairFailure = "it lacks some"
		}, "critical remote-lost", "it lacks some"},
		"of points":     {func(_ *tier, f *fault) { f.PointsOnly = true }, "warning restore-blocked", "earlier recovery points"},
		"met by a read": {func(t *tier, _ *fault) { t.UnreadableSegments = 1 }, "warning remote-unreadable", "Reads from the object store fail"},
		"given up": {func(t *tier, _ *fault) {
			t.Check.Faults = nil
			t.LostOffsets = 20
		}, "warning remote-gap", "20 offsets"},
		"repaired":   {func(t *tier, _ *fault) { t.Check = report.RemoteCheck{Repaired: 2} }, "info remote-repaired", "2 objects"},
		"overdue":    {func(t *tier, _ *fault) { t.Check = report.RemoteCheck{Overdue: true, Unchecked: "timeout"} }, "warning remote-unchecked", "timeout"},
		"two ranges": {func(t *tier, f *fault) { t.Check.Faults = append(t.Check.Faults, *f) }, "critical remote-lost", "1 partition with"},
	} {
		f := busy()
		f.tiers = []tier{{TopicPartition: orders0, RemoteSegments: 9, Check: report.RemoteCheck{Ended: time.Unix(900, 0), Faults: []fault{
			{Kind: report.ObjectMissing, Segments: 2, FirstOffset: 10, LastOffset: 29, AfterMs: 1000, UntilMs: 9000},
		}}}}
		tt.change(&f.tiers[0], &f.tiers[0].Check.Faults[0])
		if got := fmt.Sprint(judge(f)); !strings.Contains(got, "{"+tt.want) || !strings.Contains(got, tt.says) {
			t.Errorf("%s: got %s, want %s with %q", name, got, tt.want, tt.says)
		}
	}
}

func TestAStoreThatDoesNotAnswerIsUncheckedAndNoLoss(t *testing.T) {
	f := busy()
	f.tiers[0].Check.Unchecked = "timeout"
	if found, got := judge(f), fmt.Sprint(uncheckedObjects(f)); len(found) > 0 || got != "[remote segments of 1 partition: timeout]" {
		t.Errorf("got the findings %v and %s as unchecked, want only the timeout as unchecked", found, got)
	}
}
