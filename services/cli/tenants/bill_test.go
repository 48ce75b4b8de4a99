package tenants

import (
	"strings"
	"testing"
	"time"

	"chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/quota/tenantusage"
)

func TestBillAsCSV(t *testing.T) {
	image := metadata.Empty("cluster")
	for day, name := range []string{"acme", "1e5", "=A1,B1"} {
		records, _ := tenantusage.BillTraffic(image, "gateway", &controllerv1.TrafficBatch{
			TimestampMs: time.Date(2026, 1, 1+day, 0, 0, 0, 0, time.UTC).UnixMilli(),
			Traffic:     map[string]*controllerv1.TenantTraffic{"_t4k3x9q-": {Name: name, BytesIn: 1, BytesOut: 2, ColdReadBytes: 3, Requests: 4}},
		})
		delta, err := image.Apply(image.Offset()+int64(len(records)), 1, records...)
		if err != nil {
			t.Fatal(err)
		}
		image = delta.Image()
	}
	const header = "day,tenant,prefix,bytes_in,bytes_out,cold_read_bytes,requests,stored_local_bytes,stored_remote_bytes\n"
	const rest = ",_t4k3x9q-,1,2,3,4,0,0\n"
	for filter, want := range map[struct{ Tenant, From, To string }]string{
		{Tenant: "acme"}:                       header + "2026-01-01,acme" + rest,
		{From: "2026-01-02", To: "2026-01-02"}: header + "2026-01-02,'1e5" + rest,
		{From: "2026-01-03"}:                   header + `2026-01-03,"'=A1,B1"` + rest,
		{Tenant: "acme", To: "2025-12-31"}:     header,
		{Tenant: "acne"}:                       `there is no tenant "acne", and none in the usage report`,
		{To: "2026-02-30"}:                     `invalid day "2026-02-30": expected YYYY-MM-DD, such as 2026-01-31`,
		{From: "2026-01-02", To: "2026-01-01"}: "the first day 2026-01-02 is after the last day 2026-01-01",
	} {
		var got strings.Builder
		if lines, err := tenantusage.BillFor(image, report.BillQuery{TenantName: filter.Tenant, From: filter.From, To: filter.To}); err != nil {
			got.WriteString(errcode.Text(err))
		} else {
			writeBillCSV(&got, lines, false)
		}
		if got.String() != want {
			t.Errorf("%+v: got %q, want %q", filter, got.String(), want)
		}
	}
}

func TestBillCSVWithZones(t *testing.T) {
	line := report.BillLine{Day: "2026-01-01", Tenant: "acme", Prefix: "p"}
	line.CrossZoneBytes.Add(map[string]int64{"produce": 1, "cold_read": 20})
	var got strings.Builder
	writeBillCSV(&got, []report.BillLine{line}, true)
	const want = ",stored_remote_bytes,cross_zone_bytes,cross_zone_produce,cross_zone_replication,cross_zone_consume,cross_zone_share," +
		"cross_zone_client,cross_zone_copy,cross_zone_cold_read\n2026-01-01,acme,p,0,0,0,0,0,0,21,1,0,0,0,0,0,20\n"
	if !strings.HasSuffix(got.String(), want) {
		t.Errorf("got %q, want it to end with %q", got.String(), want)
	}
}
