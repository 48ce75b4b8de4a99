package tenantusage

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// This file keeps the bill: each tenant's traffic and peak of stored bytes for each day. Processes send their traffic in numbered
// batches, and send a batch again if they get no answer. The bill remembers each process's last number, so that no batch counts twice.

// A day of the bill is a metadata.ResourceBill. It maps each tenant's prefix to a report.BillLine in JSON, and cursorKey plus a process's
// incarnation to the sequence of its last batch.
const cursorKey = "batch."

func dayOf(t time.Time) string { return t.UTC().Format(time.DateOnly) }

func readLine(image metadata.Reader, day, prefix string) (report.BillLine, error) {
	line := report.BillLine{Day: day, Prefix: prefix}
	if text, ok := image.Config(metadata.ResourceBill, day)[prefix]; ok {
		if err := json.Unmarshal([]byte(text), &line); err != nil {
			return line, fmt.Errorf("read the usage report of %s for %s: %w", prefix, day, err)
		}
	}
	return line, nil
}

func lineRecord(l report.BillLine) metarecord.Record {
	text, _ := json.Marshal(l) // Strings and integers always encode.
	return billRecord(l.Day, l.Prefix, new(string(text)))
}

func billRecord(day, key string, value *string) metarecord.Record {
	return &metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceBill), ResourceName: day, Name: key, Value: value}
}

// readBill returns the lines of the tenants that a query selects, on all days, sorted by day and tenant. It decodes only those: a
// thousand tenants have 100,000 lines.
func readBill(image metadata.Reader, q report.BillQuery) ([]report.BillLine, error) {
	var named string
	if q.TenantName != "" {
		named = `"tenant":` + strconv.Quote(q.TenantName)
	}
	lines := []report.BillLine{}
	for _, day := range image.ConfigResources(metadata.ResourceBill) {
		for key, text := range image.Config(metadata.ResourceBill, day) {
			if tenant.PrefixOf(key) == "" || !q.Tenant.Owns(key) || !strings.Contains(text, named) {
				continue
			}
			line, err := readLine(image, day, key)
			if err != nil {
				return nil, err
			}
			lines = append(lines, line)
		}
	}
	slices.SortFunc(lines, func(a, b report.BillLine) int {
		return cmp.Or(cmp.Compare(a.Day, b.Day), cmp.Compare(a.Tenant, b.Tenant), cmp.Compare(a.Prefix, b.Prefix))
	})
	return lines, nil
}

// BillTraffic returns the records that add a batch to the bill, to be written atomically; none if it has been added before.
func BillTraffic(image metadata.Reader, incarnation string, batch *controllerv1.TrafficBatch) ([]metarecord.Record, error) {
	day := dayOf(time.UnixMilli(batch.GetTimestampMs()))
	cursor := cursorKey + incarnation
	if last, err := strconv.ParseInt(image.Config(metadata.ResourceBill, day)[cursor], 10, 64); err == nil && last >= batch.GetSequence() {
		return nil, nil
	}
	records := append(expire(image), billRecord(day, cursor, new(strconv.FormatInt(batch.GetSequence(), 10))))
	for prefix, used := range batch.GetTraffic() {
		line, err := readLine(image, day, prefix)
		if err != nil {
			return nil, err
		}
		line.Tenant = cmp.Or(line.Tenant, used.GetName())
		line.BytesIn += used.GetBytesIn()
		line.BytesOut += used.GetBytesOut()
		line.ColdReadBytes += used.GetColdReadBytes()
		line.Requests += used.GetRequests()
		line.CrossZoneBytes.Add(used.GetCrossZoneBytes())
		records = append(records, lineRecord(line))
	}
	return records, nil
}

// BillStorage returns the records that raise the day's peaks.
func BillStorage(image metadata.Reader, now time.Time, sustained map[string]tenant.Amounts) ([]metarecord.Record, error) {
	records := expire(image)
	for _, t := range image.Tenants().All() {
		line, err := readLine(image, dayOf(now), string(t.Prefix))
		if err != nil {
			return nil, err
		}
		if held := sustained[line.Prefix]; held[tenant.LocalBytes] > line.StoredLocalBytes || held[tenant.RemoteBytes] > line.StoredRemoteBytes {
			line.Tenant = t.Name
			line.StoredLocalBytes = max(line.StoredLocalBytes, held[tenant.LocalBytes])
			line.StoredRemoteBytes = max(line.StoredRemoteBytes, held[tenant.RemoteBytes])
			records = append(records, lineRecord(line))
		}
	}
	return records, nil
}

// expire removes the oldest day if there are too many.
func expire(image metadata.Reader) (records []metarecord.Record) {
	if days := image.ConfigResources(metadata.ResourceBill); len(days) > report.BillDays {
		for key := range image.Config(metadata.ResourceBill, days[0]) {
			records = append(records, billRecord(days[0], key, nil))
		}
	}
	return records
}
