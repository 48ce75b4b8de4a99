package console

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/extensions/report"
)

func reported[T any](row T) *panel[report.Result[T]] {
	return &panel[report.Result[T]]{Value: report.Result[T]{Rows: []T{row}}}
}

// TestRareRows renders the rows that the tests with a cluster do not produce; the compiler does not check templates.
func TestRareRows(t *testing.T) {
	templates, err := parseTemplates()
	if err != nil {
		t.Fatal(err)
	}
	req, _ := http.NewRequest(http.MethodGet, "/", nil)
	r := &request{Request: req}
	listing := func(group string) fields {
		result := reported(report.GroupLag{Group: group}).Value
		return fields{"Result": result, "Table": paginate(r, result.Rows, nil)}
	}
	now := time.Now()
	tiers := func(partitions ...report.TierState) fields {
		return fields{"Table": paginate(r, []tierRow{sumTiers(partitions, now)}, nil)}
	}
	daysOld := func(days time.Duration) report.TierState {
		return report.TierState{RemoteSegments: 1, OldestMs: now.Add(-days * 24 * time.Hour).UnixMilli()}
	}
	restoring := func(state string) fields {
		return fields{"Table": paginate(r, []report.RestorableTopic{{State: state, Percent: 40}}, nil), "Orphans": map[string]bool{}}
	}
	throttled := tenantRows([]report.Tenant{{Name: "a"}}, nil,
		[]report.Throttle{{Entity: "tenant=a", Quota: "fetch.byte.rate", Limit: 1024, LastThrottled: now}, {Entity: "tenant=a", Quota: "request.rate"}}, now)
	fetching := func(rate int64) fields {
		usage := []report.Usage{{Tenant: "a", Key: "max.users", Used: 999, Limit: 1000}, {Tenant: "b", Used: 1, Limit: 1}}
		usage = append(usage, report.Usage{Tenant: "a", Key: "fetch.byte.rate", Used: rate, Limit: 1024})
		return fields{"Table": paginate(r, tenantRows([]report.Tenant{{Name: "a"}}, usage, nil, now), nil)}
	}
	outage := tiers(report.TierState{StoreUnavailable: true, Failure: "refused"})
	outage["Topic"] = "t"
	outage["Failures"] = []string{"refused"}
	overdue := report.TierState{Compaction: report.RemoteCompaction{
		Enabled: true, DirtyBytes: 3072, LastRoundMs: now.Add(-72 * time.Hour).UnixMilli(), OverdueMs: 1, WaitsFor: report.WaitsForReplica, Detail: "node 2",
	}}
	compacted := tiers(overdue)
	compacted["Topic"] = "t"
	compacted["Compacted"] = []report.TierState{overdue}
	for _, c := range []struct {
		template, want string
		data           fields
	}{
		{"nodes", "3 KiB", fields{"Moves": fields{"Value": paginate(r, []kafkaadmin.Move{{From: []int32{1}, BytesLeft: new(int64(3072))}}, nil)}}},
		{"nodes", "out of sync", fields{"Lagging": reported(report.ReplicaLag{})}},
		{"nodes", "hear from it.\">down", fields{"Quorum": fields{"Value": []kafkaadmin.QuorumMember{{Role: "follower"}}}, "Processes": fields{"Value": kafkaadmin.Processes{}}}},
		{"zones", "<dt>Remote reads</dt>", fields{
			"Total": 1.0, "Purposes": []report.ZoneFlow{{Purpose: report.ZoneColdRead}}, "Table": paginate(r, []report.ZoneFlow{{}}, nil),
		}},
		{"tiering", "<small>1 segment to delete", tiers(report.TierState{DeleteLagSegments: 5, FailedCopies: 4})},
		{"tiering", "≥ 3 KiB", tiers(report.TierState{RemoteBytes: 3072}, report.TierState{RemoteBytes: -1})},
		{"nodes", "offline", fields{"Disks": fields{"Value": []kafkaadmin.LogDir{{Error: "I/O error"}}}}},
		{"tenant", "3 KiB", fields{"Row": tenantRow{}, "Bill": reported(report.BillLine{BytesIn: 3072})}},
		{"transactions", "/0/7\">Abort", fields{"Open": reported(kafkaadmin.Blocker{OpenTransaction: report.OpenTransaction{StartOffset: 7, Late: true}})}},
		{"groups", "<mark>␣</mark>a b<mark>\\n</mark><mark>␣</mark></a>", listing(" a b\n ")},
		{"groups", "é…" + strings.Repeat("é", 17) + "7</a>", listing(strings.Repeat("é", 100) + "7")},
		{"groups", "cannot be listed", fields{"Result": report.Result[report.GroupLag]{Gaps: report.Gaps{Missing: []string{"down"}}}, "Table": paginate[report.GroupLag](r, nil, nil)}},
		{"tenant", "5 KiB", fields{"Row": tenantRow{}, "Bill": reported(report.BillLine{CrossZoneBytes: report.ZoneBytes{2048, 3072}})}},
		{"zones", "<td>Uploads</td><td>a</td><td>&lt;b&gt;</td>", fields{
			"Total": 1.0, "Purposes": []report.ZoneFlow{{Purpose: report.ZoneCopy}},
			"Table": paginate(r, []report.ZoneFlow{{Topic: "t", Purpose: report.ZoneCopy, Zone: "a", PeerZone: "<b>", BytesPerSecond: 1}}, nil),
		}},
		{"tiering", "failed 2 times", tiers(report.TierState{}, report.TierState{Failures: 2}, report.TierState{CopyLagSegments: 1})},
		{"tiering", "3 lost offsets", tiers(report.TierState{Failures: 2}, report.TierState{LostOffsets: 3})},
		{"tiering", "365 days", tiers(daysOld(3), daysOld(365), report.TierState{})},
		{"tiering", "except 1 partition", tiers(daysOld(3), report.TierState{RemoteSegments: 1, Check: report.RemoteCheck{Ended: now}})},
		{"tiering", "store unavailable</span> <small></small>", outage},
		{"tiered-partitions", "The object store fails: refused", outage},
		{"tiering", "compaction overdue</span> <small>waits for a replica to answer: node 2", compacted},
		{"tiering", "compaction stuck", tiers(report.TierState{Compaction: report.RemoteCompaction{Enabled: true, WaitsFor: report.WaitsForRetry}})},
		{"tiering", "6 KiB dirty", tiers(overdue, overdue)},
		{"tiered-partitions", "3 days ago", compacted},
		{"tenants", "Users</small> 99%", fetching(0)},
		{"tenants", "Fetch byte rate</small> 100%", fetching(1024)},
		{"tenants", "Fetch byte rate</small> 175%", fetching(1792)},
		{"tenants", `<rect width="100.0%"`, fetching(1792)},
		{"tenants", `"badge warning" title="fetch.byte.rate"`, fields{"Table": paginate(r, throttled, nil)}},
		{"tenant", "by fetch.byte.rate of 1 KiB/s", fields{"Row": throttled[0]}},
		{"recovery", "No recovery point", fields{"State": &report.RecoveryState{Failure: "full", Copying: &report.PointProgress{}}}},
		{"recovery", "newest point cannot be restored", fields{"State": &report.RecoveryState{Newest: now, Unrestorable: "a pack is missing"}}},
		{"recovery", "may lack records", fields{"State": &report.RecoveryState{Newest: now}, "Faulty": 1}},
		{"recovery", "verdict critical", fields{"State": &report.RecoveryState{Newest: now, IntervalMs: 1000, AgeSeconds: 60}}},
		{"recovery", "restoring 40%", restoring(report.TopicRestoring)},
		{"recovery", "purging", restoring(report.TopicPurging)},
	} {
		var out strings.Builder
		err := templates.ExecuteTemplate(&out, c.template, &view{page: &page{Data: c.data}, Writable: true, request: r})
		if err != nil || !strings.Contains(out.String(), c.want) {
			t.Errorf("%s: want %q, got %v and:\n%s", c.template, c.want, err, &out)
		}
	}
}
